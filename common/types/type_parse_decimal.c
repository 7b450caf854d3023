/* SPDX-License-Identifier: Apache-2.0 */
/* Parses DECIMAL with any number of digits and an optional exponent. Rounds half away from zero. */
#include "common/types/type_fast.h"
#include "common/types/type_internal.h"

/* Iterates over digits, skipping the decimal point. */
struct digit_reader {
    const char *text;
    size_t len;
    size_t at;
};

/* The next digit, or 0 past the end. */
static unsigned next_digit(struct digit_reader *reader)
{
    if (reader->at < reader->len && reader->text[reader->at] == '.')
        reader->at++;
    if (reader->at >= reader->len)
        return 0;
    return (unsigned)(reader->text[reader->at++] - '0');
}

/* For the value 0.d1d2d3… × 10^point with d1 ≠ 0, computes the unscaled integer: the first point +
 * scale digits, rounded by the next one. Returns false on overflow. */
static bool round_to_scale(struct digit_reader digits, int64_t point, unsigned precision,
                           unsigned scale, unsigned __int128 *magnitude, bool *inexact)
{
    int64_t keep = point + (int64_t)scale;
    *magnitude = 0;
    if (keep < 0) {
        *inexact = true;
        return true;
    }
    if (keep > (int64_t)precision)
        return false;
    for (int64_t i = 0; i < keep; i++)
        *magnitude = *magnitude * 10 + next_digit(&digits);
    for (struct digit_reader rest = digits; rest.at < rest.len;)
        *inexact |= next_digit(&rest) != 0;
    if (next_digit(&digits) >= 5)
        *magnitude += 1;
    unsigned __int128 limit = 1;
    for (unsigned i = 0; i < precision; i++)
        limit *= 10;
    return *magnitude < limit;
}

bool type_parse_decimal(const char *text, size_t len, unsigned precision, unsigned scale,
                        __int128 *value, bool *inexact)
{
    type_trim(&text, &len);
    bool negative = type_take_sign(&text, &len);
    size_t i = 0;
    size_t first = 0; /* index of the first nonzero digit */
    bool dot = false, any = false, significant = false;
    /* Significant digits before the dot; if negative, the number of leading zeros after it. */
    int64_t point = 0;
    for (; i < len; i++) {
        if (text[i] == '.' && !dot) {
            dot = true;
            continue;
        }
        if (!type_is_digit(text[i]))
            break;
        any = true;
        if (!significant && text[i] != '0') {
            significant = true;
            first = i;
        }
        if (significant && !dot)
            point++;
        if (!significant && dot)
            point--;
    }
    int64_t exponent = 0;
    if (!any || (i < len && ((text[i] | 0x20) != 'e' ||
                             !type_parse_exponent(text + i + 1, len - i - 1, &exponent))))
        return false;
    unsigned __int128 magnitude = 0;
    struct digit_reader digits = {text + first, i - first, 0};
    if (significant &&
        !round_to_scale(digits, point + exponent, precision, scale, &magnitude, inexact))
        return false;
    *value = negative ? -(__int128)magnitude : (__int128)magnitude;
    return true;
}
