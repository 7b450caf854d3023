/* SPDX-License-Identifier: Apache-2.0 */
#include "client/error_mark.h"

#include <string.h>
#include <sys/param.h>

enum { FIRST_BYTE = 0xff }; /* never in UTF-8, so text is not held back */

void error_mark_init(struct error_mark *mark, struct random_source *random)
{
    *mark = (struct error_mark){.bytes = {FIRST_BYTE}};
    for (size_t i = 1; i < ERROR_MARK_BYTES; i++)
        mark->bytes[i] = (uint8_t)random_below(random, FIRST_BYTE);
}

/* The offset of the mark, or of a start of it that ends the input; else the input's length. */
static size_t find_start(const struct error_mark *mark, struct slice input)
{
    const uint8_t *whole = memmem(input.data, input.len, mark->bytes, ERROR_MARK_BYTES);
    size_t at = input.len - MIN(input.len, ERROR_MARK_BYTES - 1);

    if (whole != NULL)
        return (size_t)(whole - input.data);
    while (at < input.len && memcmp(input.data + at, mark->bytes, input.len - at) != 0)
        at++;
    return at;
}

struct marked_input error_mark_split(struct error_mark *mark, struct slice input)
{
    struct marked_input parts = {0};

    if (input.len == 0)
        return parts;
    if (memcmp(input.data, mark->bytes + mark->matched,
               MIN(input.len, ERROR_MARK_BYTES - mark->matched)) != 0) {
        parts.held = error_mark_rest(mark);
        parts.rows = slice_of(input.data, find_start(mark, input));
        mark->matched = 0;
    }
    const size_t taken = MIN(input.len - parts.rows.len, ERROR_MARK_BYTES - mark->matched);
    const size_t end = parts.rows.len + taken;

    mark->matched += taken;
    parts.error = slice_of(input.data + end, input.len - end);
    return parts;
}

bool error_mark_is_found(const struct error_mark *mark)
{
    return mark->matched == ERROR_MARK_BYTES;
}

struct slice error_mark_rest(const struct error_mark *mark)
{
    return slice_of(mark->bytes, error_mark_is_found(mark) ? 0 : mark->matched);
}
