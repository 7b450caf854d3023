/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes value and timestamp parsing. Parsed values must round-trip through text, and bulk
 * conversion must agree with type_parse. */
#include <stdint.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/time_text.h"
#include "common/catalog/row_key.h"
#include "common/types/time_zone.h"
#include "common/types/type_convert.h"
#include "common/types/types.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { HEAD_BYTES = 4, TEXT_MAX = 2000 };

/* Printing and parsing must round-trip. */
static void check_print(struct column_type type, const union type_value *value)
{
    char text[TYPE_TEXT_MAX];
    union type_value again;
    size_t len = type_print(type, value, text);
    TG_CHECK(len < sizeof text);
    memset(&again, 0, sizeof again);
    TG_CHECK(type_parse(type, text, len, 0, &again) == TYPE_PARSED);
    TG_CHECK(type_compare(type, value, &again) == 0);
}

/* Converts the text as a one-row column. */
static void check_column(struct column_type type, const char *text, size_t len,
                         const struct type_rules *rules, enum type_parse_result result,
                         const union type_value *value)
{
    struct vector column;
    uint32_t begin = 0;
    uint32_t end = (uint32_t)len;
    uint8_t bad = 0;
    vector_init(&column, type);
    uint64_t flags = type_convert_column(type, text, &begin, &end, 1, 1, rules, &column, &bad);
    TG_CHECK((flags & (CONVERT_NOMEM | CONVERT_LIMIT)) == 0);
    bool is_null_mark = len == 2 && text[0] == '\\' && text[1] == 'N';
    if (!is_null_mark && !type_is_bytes(type) && len > 0) {
        TG_CHECK((bad == CONVERT_BAD_VALUE) == (result == TYPE_BAD));
        if (result == TYPE_PARSED)
            TG_CHECK(type_compare(type, vector_fixed(&column, 0), value) == 0);
    }
    vector_close(&column);
}

static void check_times(const char *text)
{
    struct tg_errmsg msg;
    uint64_t us, again = 0;
    char printed[TIME_TEXT_SIZE];
    if (time_text_parse(text, &us, &msg) != 0)
        return;
    time_text_print(us, printed);
    TG_CHECK(time_text_parse(printed, &again, &msg) == 0 && again == us);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < HEAD_BYTES || size > TEXT_MAX)
        return 0;
    struct column_type type = {.kind = (uint8_t)(1 + data[0] % TYPE_IPV6)};
    if (type.kind == TYPE_DECIMAL) {
        type.precision = (uint8_t)(1 + data[1] % DECIMAL_PRECISION_MAX);
        type.scale = (uint8_t)(data[2] % (type.precision + 1));
    } else if (type.kind == TYPE_DATETIME) {
        type.scale = (uint8_t)(data[2] % (DATETIME_SCALE_MAX + 1));
    } else if (type.kind == TYPE_CHAR || type.kind == TYPE_VARCHAR) {
        type.length = 1u + data[1] % CHAR_LENGTH_MAX;
    }
    const struct time_zone zone = {.offset = (data[3] - 128) * 225};
    const struct type_rules rules = {.zone = &zone, .strict = data[3] & 1, .exact = data[3] & 2};
    char text[TEXT_MAX + 1];
    size_t len = size - HEAD_BYTES;
    memcpy(text, data + HEAD_BYTES, len);
    text[len] = '\0';
    union type_value value;
    enum type_parse_result result = TYPE_BAD;
    memset(&value, 0, sizeof value);
    if (type_is_bytes(type)) {
        result = type_check_bytes(type, text, len);
        TG_CHECK(type_truncated_len(type, text, len) <= len);
    } else {
        result = type_parse(type, text, len, &rules, &value);
        if (result == TYPE_PARSED)
            check_print(type, &value);
    }
    check_column(type, text, len, &rules, result, &value);
    check_times(text);
    char key[ROW_KEY_TEXT_MAX];
    if (row_key_print_first(type, slice_of(data + HEAD_BYTES, len), key))
        TG_CHECK(strlen(key) < sizeof key);
    return 0;
}
