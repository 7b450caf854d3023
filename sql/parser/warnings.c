/* SPDX-License-Identifier: Apache-2.0 */
/* An entry is a byte that says whether it is an error, its code, and its message with a NUL. */
#include "sql/parser/warnings.h"

#include <string.h>

#include "common/base/check.h"
#include "common/base/endian.h"

enum { HEADER_BYTES = 3 };

void warnings_add(struct warnings *warnings, bool is_error, uint16_t code, const char *message)
{
    if (warnings->count >= WARNINGS_MAX + is_error)
        return;
    buf_append_u8(&warnings->entries, is_error);
    buf_append_u16le(&warnings->entries, code);
    buf_append(&warnings->entries, message, strlen(message) + 1);
    TG_CHECK_MEMORY(warnings->entries.err == 0);
    warnings->count++;
    warnings->error_count += is_error;
}

void warnings_clear(struct warnings *warnings)
{
    buf_close(&warnings->entries);
    warnings->count = warnings->error_count = 0;
}

void warnings_show(const struct warnings *warnings, bool only_errors, bool only_count,
                   struct result *out)
{
    static const struct result_heading columns[] = {
        {"Level", RESULT_TEXT}, {"Code", RESULT_NUMBER}, {"Message", RESULT_TEXT}};

    if (only_count) {
        const struct result_heading column = {
            only_errors ? "@@session.error_count" : "@@session.warning_count", RESULT_NUMBER};

        result_begin(out, &column, 1);
        result_uint(out, only_errors ? warnings->error_count : warnings->count);
        return;
    }
    result_begin(out, RESULT_COLUMNS(columns));
    for (size_t at = 0; at < warnings->entries.len;) {
        const uint8_t *entry = warnings->entries.data + at;
        const char *message = (const char *)entry + HEADER_BYTES;

        at += HEADER_BYTES + strlen(message) + 1;
        if (only_errors && !entry[0])
            continue;
        result_text(out, entry[0] ? "Error" : "Warning");
        result_uint(out, load_u16le(entry + 1));
        result_text(out, message);
    }
}
