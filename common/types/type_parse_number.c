/* SPDX-License-Identifier: Apache-2.0 */
/* Parses BOOLEAN, integers, FLOAT and DOUBLE. */
#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/ascii.h"
#include "common/types/type_fast.h"
#include "common/types/type_internal.h"

const uint64_t TYPE_POW10[FAST_POW10_MAX + 1] = {
    UINT64_C(1),
    UINT64_C(10),
    UINT64_C(100),
    UINT64_C(1000),
    UINT64_C(10000),
    UINT64_C(100000),
    UINT64_C(1000000),
    UINT64_C(10000000),
    UINT64_C(100000000),
    UINT64_C(1000000000),
    UINT64_C(10000000000),
    UINT64_C(100000000000),
    UINT64_C(1000000000000),
    UINT64_C(10000000000000),
    UINT64_C(100000000000000),
    UINT64_C(1000000000000000),
    UINT64_C(10000000000000000),
    UINT64_C(100000000000000000),
    UINT64_C(1000000000000000000),
    UINT64_C(10000000000000000000),
};

bool type_parse_boolean(const char *text, size_t len, int8_t *value)
{
    /* PostgreSQL's spellings, as pairs of false and true. */
    static const char *const WORDS[] = {"false", "true", "f", "t", "0",   "1",
                                        "no",    "yes",  "n", "y", "off", "on"};

    type_trim(&text, &len);
    for (size_t i = 0; i < sizeof WORDS / sizeof WORDS[0]; i++) {
        if (ascii_equal_nocase(slice_of(text, len), WORDS[i])) {
            *value = (int8_t)(i % 2);
            return true;
        }
    }
    return false;
}

bool type_parse_exponent(const char *text, size_t len, int64_t *exponent)
{
    size_t at = len > 0 && (text[0] == '-' || text[0] == '+');
    if (at >= len)
        return false;
    int64_t value = 0;
    for (size_t i = at; i < len; i++) {
        if (!type_is_digit(text[i]))
            return false;
        if (value < TYPE_EXPONENT_CAP)
            value = value * 10 + (text[i] - '0');
    }
    if (value > TYPE_EXPONENT_CAP)
        value = TYPE_EXPONENT_CAP;
    *exponent = text[0] == '-' ? -value : value;
    return true;
}

/* Whether the text is "." and optional digits. Doris truncates this suffix of an integer. */
static bool is_fraction(const char *text, size_t len, bool *inexact)
{
    if (len == 0 || text[0] != '.')
        return false;
    for (size_t i = 1; i < len; i++) {
        if (!type_is_digit(text[i]))
            return false;
        *inexact |= text[i] != '0';
    }
    return true;
}

bool type_parse_integer(const char *text, size_t len, unsigned bits, __int128 *value, bool *inexact)
{
    type_trim(&text, &len);
    bool negative = type_take_sign(&text, &len);
    unsigned __int128 limit = ((unsigned __int128)1 << (bits - 1)) - (negative ? 0 : 1);
    unsigned __int128 magnitude = 0;
    size_t i = 0;
    for (; i < len && type_is_digit(text[i]); i++) {
        unsigned digit = (unsigned)(text[i] - '0');
        if (magnitude > limit / 10 || magnitude * 10 > limit - digit)
            return false;
        magnitude = magnitude * 10 + digit;
    }
    if (i == 0 || (i < len && !is_fraction(text + i, len - i, inexact)))
        return false;
    *value = (__int128)(negative ? 0 - magnitude : magnitude);
    return true;
}

/* A parsed floating-point literal: digits × 10^exponent. */
enum { REAL_DIGITS_MAX = 800, REAL_EXACT_DIGITS = 19 };

struct real_text {
    bool negative;
    bool special; /* inf or nan, in `value` */
    double value;
    const char *digits; /* with at most one dot */
    size_t digits_len;
    int64_t exponent;  /* as written */
    uint64_t mantissa; /* of the first REAL_EXACT_DIGITS significant digits */
    uint32_t significant;
    bool has_more; /* a digit after those is not 0 */
    int64_t scale; /* mantissa × 10^scale is the number, if significant ≤ REAL_EXACT_DIGITS */
};

static bool real_special(const char *text, size_t len, struct real_text *real)
{
    real->special = true;
    if (ascii_equal_nocase(slice_of(text, len), "inf") ||
        ascii_equal_nocase(slice_of(text, len), "infinity"))
        real->value = real->negative ? -(double)INFINITY : (double)INFINITY;
    else if (ascii_equal_nocase(slice_of(text, len), "nan"))
        real->value = (double)NAN;
    else
        return false;
    return true;
}

static bool real_read(const char *text, size_t len, struct real_text *real)
{
    memset(real, 0, sizeof *real);
    type_trim(&text, &len);
    real->negative = type_take_sign(&text, &len);
    bool dot = false, any = false;
    size_t i = 0;
    for (; i < len; i++) {
        if (text[i] == '.' && !dot) {
            dot = true;
            continue;
        }
        if (!type_is_digit(text[i]))
            break;
        any = true;
        real->scale -= dot;
        if (real->significant == 0 && text[i] == '0')
            continue;
        if (real->significant < REAL_EXACT_DIGITS)
            real->mantissa = real->mantissa * 10 + (uint64_t)(text[i] - '0');
        else
            real->has_more |= text[i] != '0';
        real->significant++;
    }
    if (!any)
        return i == 0 && real_special(text, len, real);
    real->digits = text;
    real->digits_len = i;
    if (i < len && ((text[i] | 0x20) != 'e' ||
                    !type_parse_exponent(text + i + 1, len - i - 1, &real->exponent)))
        return false;
    real->scale += real->exponent;
    return true;
}

static const long double LONG_POWERS[] = {1e0L,  1e1L,  1e2L,  1e3L,  1e4L,  1e5L,  1e6L,
                                          1e7L,  1e8L,  1e9L,  1e10L, 1e11L, 1e12L, 1e13L,
                                          1e14L, 1e15L, 1e16L, 1e17L, 1e18L, 1e19L, 1e20L,
                                          1e21L, 1e22L, 1e23L, 1e24L, 1e25L, 1e26L, 1e27L};

/* Clinger's fast path: exact operands and a single rounding. Returns false if the result might not
 * be correctly rounded. */
static bool real_fast(const struct real_text *real, double *value)
{
    static const double POWERS[] = {1e0,  1e1,  1e2,  1e3,  1e4,  1e5,  1e6,  1e7,
                                    1e8,  1e9,  1e10, 1e11, 1e12, 1e13, 1e14, 1e15,
                                    1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22};
    int64_t scale = real->scale;
    if (real->significant > REAL_EXACT_DIGITS)
        return false;
    if (real->mantissa <= UINT64_C(1) << 53 && scale >= -22 && scale <= 22) {
        double m = (double)real->mantissa;
        *value = scale < 0 ? m / POWERS[-scale] : m * POWERS[scale];
        return true;
    }
    /* x86's 80-bit format holds any 64-bit integer and 10^27; its one rounding is to 64 bits. Only
     * a result that lies half-way between two doubles could then be rounded to the wrong side. */
    if (LDBL_MANT_DIG != 64 || scale < -27 || scale > 27)
        return false;
    long double m = (long double)real->mantissa;
    long double x = scale < 0 ? m / LONG_POWERS[-scale] : m * LONG_POWERS[scale];
    uint64_t bits;
    memcpy(&bits, &x, sizeof bits);
    *value = (double)x;
    return (bits & 0x7FF) != 0x400;
}

/* Formats the number as an integer and an exponent, so that strtod ignores the locale. Digits
 * beyond REAL_DIGITS_MAX only break ties and are replaced by one sticky digit. */
static void real_normalize(const struct real_text *real, char out[REAL_DIGITS_MAX + 32])
{
    size_t n = 0;
    int64_t exponent = real->exponent;
    bool dot = false, more = false;
    for (size_t i = 0; i < real->digits_len; i++) {
        char c = real->digits[i];
        if (c == '.') {
            dot = true;
            continue;
        }
        exponent -= dot;
        if (n == 0 && c == '0')
            continue;
        if (n < REAL_DIGITS_MAX) {
            out[n++] = c;
        } else {
            more = more || c != '0';
            exponent++;
        }
    }
    if (more) {
        out[n++] = '1';
        exponent--;
    }
    if (n == 0)
        out[n++] = '0';
    snprintf(out + n, 32, "e%lld", (long long)exponent);
}

/* Whether `magnitude`, rounded to as many digits as the text has, is another number. Thus 0.1 loses
 * nothing, nor does any number that was printed from the same type. */
static bool real_loses_digits(const struct real_text *real, double magnitude)
{
    uint64_t mantissa = real->mantissa;
    int64_t scale = real->scale;

    if (real->has_more || magnitude == 0)
        return mantissa != 0;
    if (real->significant > REAL_EXACT_DIGITS)
        scale += real->significant - REAL_EXACT_DIGITS;
    for (; mantissa % 10 == 0; mantissa /= 10)
        scale++;
    const long long places = llabs(scale);
    const long double power = places <= 27 ? LONG_POWERS[places] : powl(10, (long double)places);
    const long double wide = (long double)magnitude, digits = (long double)mantissa;
    const long double error = fabsl((scale < 0 ? wide * power : wide / power) - digits);
    return error > 0.5L + digits * 2 * LDBL_EPSILON;
}

bool type_parse_double(const char *text, size_t len, double *value, bool *inexact)
{
    struct real_text real;
    if (!real_read(text, len, &real))
        return false;
    if (real.special) {
        *value = real.value;
        return true;
    }
    double magnitude;
    if (!real_fast(&real, &magnitude)) {
        char digits[REAL_DIGITS_MAX + 32];
        real_normalize(&real, digits);
        magnitude = strtod(digits, NULL);
    }
    if (inexact != NULL && (real.significant > DBL_DIG || magnitude < DBL_MIN))
        *inexact |= real_loses_digits(&real, magnitude);
    *value = real.negative ? -magnitude : magnitude;
    return isfinite(magnitude);
}

bool type_parse_float(const char *text, size_t len, float *value, bool *inexact)
{
    struct real_text real;
    if (!real_read(text, len, &real))
        return false;
    if (real.special) {
        *value = (float)real.value;
        return true;
    }
    /* Rounding through double is correct except for ties between two floats and for subnormals. */
    double wide;
    uint64_t bits = 0;
    bool exact = real_fast(&real, &wide);
    if (exact)
        memcpy(&bits, &wide, sizeof bits);
    float magnitude;
    if (exact &&
        (real.mantissa == 0 || (wide >= (double)FLT_MIN && (bits & 0x1FFFFFFF) != 0x10000000))) {
        magnitude = (float)wide;
    } else {
        char digits[REAL_DIGITS_MAX + 32];
        real_normalize(&real, digits);
        magnitude = strtof(digits, NULL);
    }
    if (inexact != NULL && (real.significant > FLT_DIG || magnitude < FLT_MIN))
        *inexact |= real_loses_digits(&real, (double)magnitude);
    *value = real.negative ? -magnitude : magnitude;
    return isfinite(magnitude);
}
