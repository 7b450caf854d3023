/* SPDX-License-Identifier: Apache-2.0 */
/* The decimal digits of a FLOAT or a DOUBLE, without the cost of printf and strtod. Pure.
 *
 * The digits are those of printf at the lowest precision, from FLT_DIG or DBL_DIG on, that reads back
 * as the same value. Older nested values are stored as text, so the digits of a value must never change. */
#ifndef TG_COMMON_TYPES_REAL_DIGITS_H
#define TG_COMMON_TYPES_REAL_DIGITS_H

#include <stdbool.h>

/* The number D.DDD × 10^exponent. */
struct real_digits {
    char digits[48]; /* not terminated; the last one is 0 only if the number is */
    int count;
    int exponent;
};

/* Both take a finite number that is not negative. They return false for the few values that need
 * printf: see the reasons in real_digits.c. */
bool real_digits_of_float(float value, struct real_digits *out);
bool real_digits_of_double(double value, struct real_digits *out);

#endif
