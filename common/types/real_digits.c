/* SPDX-License-Identifier: Apache-2.0 */
/* yyjson prints the shortest digits of a double. The oldest version that we accept cannot do that for
 * a float, whose digits are found with the spare precision of a double instead. */
#include "common/types/real_digits.h"

#include <float.h>
#include <math.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <yyjson.h>

#include "common/base/check.h"

static void remove_trailing_zeros(struct real_digits *real)
{
    while (real->count > 1 && real->digits[real->count - 1] == '0')
        real->count--;
}

/* ---- FLOAT ---- */

/* From the lowest exponent of a float to the highest that nine digits of the smallest float need. */
enum { POWER_MIN = -45, POWER_MAX = 53 };
static const double POWERS[POWER_MAX - POWER_MIN + 1] = {
    1e-45, 1e-44, 1e-43, 1e-42, 1e-41, 1e-40, 1e-39, 1e-38, 1e-37, 1e-36, 1e-35, 1e-34, 1e-33,
    1e-32, 1e-31, 1e-30, 1e-29, 1e-28, 1e-27, 1e-26, 1e-25, 1e-24, 1e-23, 1e-22, 1e-21, 1e-20,
    1e-19, 1e-18, 1e-17, 1e-16, 1e-15, 1e-14, 1e-13, 1e-12, 1e-11, 1e-10, 1e-9,  1e-8,  1e-7,
    1e-6,  1e-5,  1e-4,  1e-3,  1e-2,  1e-1,  1e0,   1e1,   1e2,   1e3,   1e4,   1e5,   1e6,
    1e7,   1e8,   1e9,   1e10,  1e11,  1e12,  1e13,  1e14,  1e15,  1e16,  1e17,  1e18,  1e19,
    1e20,  1e21,  1e22,  1e23,  1e24,  1e25,  1e26,  1e27,  1e28,  1e29,  1e30,  1e31,  1e32,
    1e33,  1e34,  1e35,  1e36,  1e37,  1e38,  1e39,  1e40,  1e41,  1e42,  1e43,  1e44,  1e45,
    1e46,  1e47,  1e48,  1e49,  1e50,  1e51,  1e52,  1e53};

static double power_of_ten(int exponent)
{
    return POWERS[exponent - POWER_MIN];
}

/* The exponent of the first digit of a positive float. */
static int decimal_exponent(double value)
{
    uint64_t bits;

    memcpy(&bits, &value, sizeof bits);
    const int binary = (int)(bits >> (DBL_MANT_DIG - 1)) - (DBL_MAX_EXP - 1);
    const int lowest = (binary * 1233) >> 12; /* 1233 / 4096 is about log10(2) */

    return lowest + (value >= power_of_ten(lowest + 1));
}

/* Half the distance to the next float, or to the previous one. */
static double half_gap(float value, bool is_upward)
{
    uint32_t bits;
    float neighbor;

    memcpy(&bits, &value, sizeof bits);
    bits = is_upward && value < FLT_MAX ? bits + 1 : bits - 1;
    memcpy(&neighbor, &bits, sizeof neighbor);
    return fabs((double)neighbor - (double)value) / 2;
}

/* The value is scaled to a number below 10^9 and rounded to an integer. Scaling has an error below
 * 10^9 × 2^-52, so a comparison is certain unless its sides are closer than SLACK. Scaling by up to
 * 10^12 is exact, because 5^12 and the float together have at most 53 bits. */
bool real_digits_of_float(float value, struct real_digits *out)
{
    static const double SLACK = 1e-6;
    enum { EXACT_SHIFT_MAX = 12 };

    if (value == 0) {
        *out = (struct real_digits){.digits = "0", .count = 1};
        return true;
    }
    const int exponent = decimal_exponent((double)value);
    const double gaps[] = {half_gap(value, false), half_gap(value, true)};

    for (int count = FLT_DIG; count <= FLT_DECIMAL_DIG; count++) {
        const int shift = count - 1 - exponent;
        const double power = power_of_ten(shift), scaled = (double)value * power;
        const double rounded = rint(scaled), error = fabs(rounded - scaled);
        const double margin = gaps[rounded > scaled] * power - error;
        const bool is_exact = shift >= 0 && shift <= EXACT_SHIFT_MAX;

        if (margin < -SLACK) /* these digits read back as another float */
            continue;
        if (margin < SLACK || (!is_exact && error > 0.5 - SLACK))
            return false;
        uint32_t number = (uint32_t)rounded;
        const bool has_carried = rounded >= power_of_ten(count);

        out->exponent = exponent + has_carried;
        out->count = count + has_carried;
        for (int i = out->count; i-- > 0; number /= 10)
            out->digits[i] = (char)('0' + number % 10);
        remove_trailing_zeros(out);
        return true;
    }
    return false;
}

/* ---- DOUBLE ---- */

/* Reads a positive JSON number, in any of the layouts that versions of yyjson write. */
static void read_digits(const char *text, struct real_digits *out)
{
    const char *end = strchrnul(text, 'e'), *point = memchr(text, '.', (size_t)(end - text));
    const char *first = text;

    while (*first == '0' || *first == '.')
        first++;
    if (point == NULL)
        point = end;
    TG_CHECK(first < end && (size_t)(end - first) <= sizeof out->digits);
    out->count = 0;
    out->exponent = (int)(point - first) - (first < point) + (*end == 'e' ? atoi(end + 1) : 0);
    if (first < point && point < end) {
        out->count = (int)(point - first);
        memcpy(out->digits, first, (size_t)out->count);
        first = point + 1;
    }
    memcpy(out->digits + out->count, first, (size_t)(end - first));
    out->count += (int)(end - first);
    remove_trailing_zeros(out);
}

/* The shortest digits are those of printf, with two exceptions. A subnormal number has fewer than
 * DBL_DIG. The next double below a power of two is nearer than the next above, so the shortest digits of
 * that power need not be the nearest ones. */
bool real_digits_of_double(double value, struct real_digits *out)
{
    _Alignas(max_align_t) char memory[256];
    yyjson_alc allocator;
    yyjson_val number = {0};
    uint64_t bits;

    memcpy(&bits, &value, sizeof bits);
    if (value < DBL_MIN)
        return false;
    yyjson_alc_pool_init(&allocator, memory, sizeof memory);
    yyjson_set_real(&number, value);
    const char *text = yyjson_val_write_opts(&number, 0, &allocator, NULL, NULL);
    if (text == NULL)
        return false;
    read_digits(text, out);
    const bool is_power_of_two = bits << (64 - (DBL_MANT_DIG - 1)) == 0;

    return !is_power_of_two || out->count <= DBL_DIG;
}
