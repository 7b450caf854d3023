/* SPDX-License-Identifier: Apache-2.0 */
/* Exact decimal arithmetic. */
#include "sql/expr/decimal.h"

#include <ctype.h>
#include <string.h>
#include <sys/param.h>

typedef unsigned __int128 uint128;

#define E13 ((__int128)10000000000000)
#define THIRTEEN_POWERS(x)                                                                        \
    1 * (x), 10 * (x), 100 * (x), 1000 * (x), 10000 * (x), 100000 * (x), 1000000 * (x),           \
        10000000 * (x), 100000000 * (x), 1000000000 * (x), 10000000000 * (x), 100000000000 * (x), \
        1000000000000 * (x)

const __int128 DECIMAL_POWERS[] = {THIRTEEN_POWERS(1), THIRTEEN_POWERS(E13),
                                   THIRTEEN_POWERS((E13) * (E13))};

static uint128 magnitude(__int128 value)
{
    return value < 0 ? -(uint128)value : (uint128)value;
}

/* Binary long multiplication; the partial product is a quotient and remainder of d <= 2^127. */
static bool divide_product(uint128 a, uint128 b, uint128 d, uint128 *quotient, uint128 *remainder)
{
    const uint128 a_quotient = a / d, a_remainder = a % d;
    uint128 q = 0, r = 0;

    for (int bit = 127; bit >= 0; bit--) {
        if (q >> 127)
            return false;
        q = 2 * q + (2 * r >= d);
        r = 2 * r >= d ? 2 * r - d : 2 * r;
        if ((b >> bit & 1) == 0)
            continue;
        r += a_remainder;
        if (__builtin_add_overflow(q, a_quotient + (r >= d), &q))
            return false;
        r -= r >= d ? d : 0;
    }
    *quotient = q;
    *remainder = r;
    return true;
}

bool decimal_multiply_divide(__int128 a, __int128 b, __int128 divisor, __int128 *out)
{
    const bool negative = ((a < 0) != (b < 0)) != (divisor < 0);
    const uint128 d = magnitude(divisor);
    uint128 product, quotient, remainder;

    if (!__builtin_mul_overflow(magnitude(a), magnitude(b), &product)) {
        quotient = product / d;
        remainder = product - quotient * d;
    } else if (!divide_product(magnitude(a), magnitude(b), d, &quotient, &remainder)) {
        return false;
    }
    const bool round_up = remainder >= d - remainder;
    if (quotient > ((uint128)1 << 127) - !negative - round_up)
        return false;
    quotient += round_up;
    *out = (__int128)(negative ? -quotient : quotient);
    return true;
}

static bool scan_exponent(const uint8_t *at, const uint8_t *end, int *exponent)
{
    if (tolower(*at++) != 'e' || at == end)
        return false;
    const int sign = *at == '-' ? -1 : 1;
    for (at += *at == '-' || *at == '+'; at < end && isdigit(*at) && *exponent < 100000000; at++)
        *exponent = *exponent * 10 + (*at - '0');
    *exponent *= sign;
    return at == end && isdigit(at[-1]);
}

bool decimal_scan(struct slice text, struct decimal_text *out)
{
    const uint8_t *point = NULL, *first = NULL, *last = NULL;
    bool has_digit = false;
    int exponent = 0;

    *out = (struct decimal_text){0};
    if (text.len == 0)
        return false;
    const uint8_t *at = text.data, *end = at + text.len;
    for (at += *at == '-' || *at == '+'; at < end; at++) {
        if (*at == '.' && point == NULL)
            point = at;
        else if (!isdigit(*at))
            break;
        has_digit |= *at != '.';
        last = *at > '0' ? at : last;
        first = first != NULL ? first : last;
    }
    if (!has_digit || (at < end && !scan_exponent(at, end, &exponent)))
        return false;
    point = point != NULL ? point : at;
    if (first != NULL)
        *out = (struct decimal_text){text.data[0] == '-',
                                     exponent + (int)(point - first) + (first > point),
                                     slice_of(first, (size_t)(last - first) + 1)};
    return true;
}

struct slice decimal_expand(struct slice text, char scratch[TYPE_TEXT_MAX])
{
    struct decimal_text number;
    union type_value value;

    if (!decimal_scan(text, &number) || number.exponent > DECIMAL_PRECISION_MAX ||
        (memchr(text.data, 'e', text.len) == NULL && memchr(text.data, 'E', text.len) == NULL))
        return text;
    const int whole = MAX(number.exponent, 1);
    const struct column_type type = decimal_type(whole, DECIMAL_PRECISION_MAX - whole);
    return type_parse(type, (const char *)text.data, text.len, NULL, &value) == TYPE_PARSED
               ? slice_of(scratch, type_print(type, &value, scratch))
               : text;
}

int decimal_compare(__int128 a, int a_scale, __int128 b, int b_scale)
{
    if (a_scale > b_scale)
        return -decimal_compare(b, b_scale, a, a_scale);
    if (!decimal_shift(a, b_scale - a_scale, &a))
        return a < 0 ? -1 : 1;
    return (a > b) - (a < b);
}

int decimal_whole_digits(struct column_type type)
{
    static const int DIGITS[] = {[TYPE_BOOLEAN] = 1, [TYPE_TINYINT] = 3, [TYPE_SMALLINT] = 5,
                                 [TYPE_INT] = 10,    [TYPE_BIGINT] = 20, [TYPE_LARGEINT] = 38};

    return type.kind == TYPE_DECIMAL ? type.precision - type.scale : DIGITS[type.kind];
}

struct column_type decimal_type(int whole_digits, int scale)
{
    int precision = whole_digits + scale;

    if (precision > DECIMAL_PRECISION_MAX)
        precision = DECIMAL_PRECISION_MAX;
    return (struct column_type){.kind = TYPE_DECIMAL,
                                .precision = (uint8_t)(precision > 0 ? precision : 1),
                                .scale = (uint8_t)scale};
}
