/* SPDX-License-Identifier: Apache-2.0 */
/* Exact arithmetic on unscaled 128-bit integers. On overflow, functions return false and leave *out
 * unchanged. */
#ifndef TG_SQL_EXPR_DECIMAL_H
#define TG_SQL_EXPR_DECIMAL_H

#include "common/types/types.h"

extern const __int128 DECIMAL_POWERS[DECIMAL_PRECISION_MAX + 1];

static inline __int128 decimal_power(int digits)
{
    return DECIMAL_POWERS[digits];
}

/* a * b / divisor, rounded half away from zero. The product may exceed 128 bits. divisor != 0. */
bool decimal_multiply_divide(__int128 a, __int128 b, __int128 divisor, __int128 *out);

static inline bool decimal_multiply(__int128 a, __int128 b, __int128 *out)
{
    if (a != (int64_t)a || b != (int64_t)b)
        return decimal_multiply_divide(a, b, 1, out);
    *out = a * b;
    return true;
}

/* value * 10^digits, rounded half away from zero; |digits| <= 38. */
static inline bool decimal_shift(__int128 value, int digits, __int128 *out)
{
    return digits >= 0 ? decimal_multiply(value, decimal_power(digits), out)
                       : decimal_multiply_divide(value, 1, decimal_power(-digits), out);
}

/* A number of any length: 0.DIGITS * 10^exponent. All zero is the number 0. */
struct decimal_text {
    bool is_negative;
    int exponent;
    struct slice digits; /* from the first to the last that is not 0; may include the point */
};
/* Reads text such as -1.50e3, of at most 1 GB, which *out borrows. False if it is something else, or
 * if its exponent has more than nine digits. */
bool decimal_scan(struct slice text, struct decimal_text *out);

/* Writes a number such as 1e2 without its exponent, which no integer type reads, into `scratch`.
 * Returns any other text as it is. */
struct slice decimal_expand(struct slice text, char scratch[TYPE_TEXT_MAX]);

/* -1, 0 or 1. */
int decimal_compare(__int128 a, int a_scale, __int128 b, int b_scale);
/* The digits before the point of a boolean, integer or decimal type. */
int decimal_whole_digits(struct column_type type);
/* A DECIMAL type. If the digits do not fit, the scale is kept. */
struct column_type decimal_type(int whole_digits, int scale);

#endif
