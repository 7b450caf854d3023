/* SPDX-License-Identifier: Apache-2.0 */
/* Formats fixed-width values as text that type_parse reads back. Scans spend most of their time
 * here, so each type has its own function, and no branch depends on the length of a short number. */
#include "common/types/type_print.h"

#include <arpa/inet.h>
#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/endian.h"
#include "common/types/real_digits.h"
#include "common/types/type_fast.h"

/* ---- digits ---- */

/* The four digits of each number below 10,000, the first in the lowest byte. */
/* clang-format off */
#define ONES(x) (x), (x) + 0x1000000, (x) + 0x2000000, (x) + 0x3000000, (x) + 0x4000000, \
    (x) + 0x5000000, (x) + 0x6000000, (x) + 0x7000000, (x) + 0x8000000, (x) + 0x9000000
#define TENS(x) ONES(x), ONES((x) + 0x10000), ONES((x) + 0x20000), ONES((x) + 0x30000), \
    ONES((x) + 0x40000), ONES((x) + 0x50000), ONES((x) + 0x60000), ONES((x) + 0x70000), \
    ONES((x) + 0x80000), ONES((x) + 0x90000)
#define HUNDREDS(x) TENS(x), TENS((x) + 0x100), TENS((x) + 0x200), TENS((x) + 0x300), \
    TENS((x) + 0x400), TENS((x) + 0x500), TENS((x) + 0x600), TENS((x) + 0x700), \
    TENS((x) + 0x800), TENS((x) + 0x900)
static const uint32_t DIGITS[10000] = {
    HUNDREDS(0x30303030), HUNDREDS(0x30303031), HUNDREDS(0x30303032), HUNDREDS(0x30303033),
    HUNDREDS(0x30303034), HUNDREDS(0x30303035), HUNDREDS(0x30303036), HUNDREDS(0x30303037),
    HUNDREDS(0x30303038), HUNDREDS(0x30303039)};
/* clang-format on */

static inline void put_pair(char *to, uint32_t value)
{
    store_u16le(to, (uint16_t)(DIGITS[value] >> 16));
}

static inline uint64_t eight_digits(uint32_t value)
{
    return DIGITS[value / 10000] | (uint64_t)DIGITS[value % 10000] << 32;
}

/* A number below 10^8, with leading zeros. */
static inline void put_eight(char *to, uint32_t value)
{
    store_u64le(to, eight_digits(value));
}

/* The same without them. Overwrites eight bytes. */
static inline char *put_short(char *to, uint32_t value)
{
    uint64_t digits = eight_digits(value);
    /* The last digit always differs from the NUL that it is compared with. */
    unsigned zeros = (unsigned)__builtin_ctzll(digits ^ UINT64_C(0x30303030303030)) / 8;

    store_u64le(to, digits >> 8 * zeros);
    return to + 8 - zeros;
}

/* A number below 10^digits, with leading zeros. */
static inline void put_digits(char *to, uint64_t value, unsigned digits)
{
    while (digits >= 8 && value >= 100000000) {
        put_eight(to + (digits -= 8), (uint32_t)(value % 100000000));
        value /= 100000000;
    }
    uint32_t rest = (uint32_t)value;
    while (digits >= 2) {
        put_pair(to + (digits -= 2), rest % 100);
        rest /= 100;
    }
    if (digits == 1)
        *to = (char)('0' + rest % 10);
}

static char *put_long(char *to, uint64_t value)
{
    uint64_t high = value / 100000000;

    to = high < 100000000 ? put_short(to, (uint32_t)high) : put_long(to, high);
    put_eight(to, (uint32_t)(value % 100000000));
    return to + 8;
}

static inline char *put_u64(char *to, uint64_t value)
{
    return value < 100000000 ? put_short(to, (uint32_t)value) : put_long(to, value);
}

static char *put_u128(char *to, unsigned __int128 value)
{
    if (value <= UINT64_MAX)
        return put_u64(to, (uint64_t)value);
    /* 18 digits at a time keep all but a few divisions in 64 bits. */
    const uint64_t piece = TYPE_POW10[18];
    to = put_u128(to, value / piece);
    put_digits(to, (uint64_t)(value % piece), 18);
    return to + 18;
}

static inline char *put_integer(char *to, int64_t value)
{
    if ((uint64_t)value < 100000000)
        return put_short(to, (uint32_t)value);
    *to = '-';
    to += value < 0;
    return put_u64(to, value < 0 ? 0 - (uint64_t)value : (uint64_t)value);
}

/* Writes the integer part, the dot and `scale` digits. */
static inline char *put_decimal(char *to, int64_t value, unsigned scale)
{
    *to = '-';
    to += value < 0;
    uint64_t magnitude = value < 0 ? 0 - (uint64_t)value : (uint64_t)value;
    if (scale == 0)
        return put_u64(to, magnitude);
    uint64_t whole = magnitude / TYPE_POW10[scale];
    to = put_u64(to, whole);
    *to++ = '.';
    put_digits(to, magnitude - whole * TYPE_POW10[scale], scale);
    return to + scale;
}

/* Scale 2 is common for money. Usually the digits are computed once, and the last two moved. */
static inline char *put_decimal_2(char *to, int64_t value)
{
    if ((uint64_t)value >= 100000000)
        return put_decimal(to, value, 2);
    uint64_t digits = eight_digits((uint32_t)value);
    unsigned zeros = (unsigned)__builtin_ctzll(digits ^ UINT64_C(0x3030303030)) / 8;

    store_u64le(to, digits >> 8 * zeros);
    to += 6 - zeros;
    store_u32le(to, '.' | (uint32_t)(digits >> 48) << 8);
    return to + 3;
}

static char *put_decimal_wide(char *to, __int128 value, unsigned scale)
{
    char digits[TYPE_TEXT_MAX];
    unsigned __int128 magnitude =
        value < 0 ? 0 - (unsigned __int128)value : (unsigned __int128)value;
    size_t len = (size_t)(put_u128(digits, magnitude) - digits);
    if (value < 0)
        *to++ = '-';
    /* At least one digit before the dot. */
    size_t whole = len > scale ? len - scale : 0;
    if (whole == 0)
        *to++ = '0';
    memcpy(to, digits, whole);
    to += whole;
    if (scale == 0)
        return to;
    *to++ = '.';
    for (size_t zeros = len < scale ? scale - len : 0; zeros > 0; zeros--)
        *to++ = '0';
    memcpy(to, digits + whole, len - whole);
    return to + (len - whole);
}

/* ---- printers by type ---- */

static char *print_boolean(const void *value, unsigned scale, char *to)
{
    (void)scale;
    *to = *(const int8_t *)value != 0 ? '1' : '0';
    return to + 1;
}

#define PRINT_INTEGER(name, c_type)                                       \
    static inline char *name(const void *value, unsigned scale, char *to) \
    {                                                                     \
        c_type v;                                                         \
        (void)scale;                                                      \
        memcpy(&v, value, sizeof v);                                      \
        return put_integer(to, v);                                        \
    }

PRINT_INTEGER(print_tinyint, int8_t)
PRINT_INTEGER(print_smallint, int16_t)
PRINT_INTEGER(print_int, int32_t)
PRINT_INTEGER(print_bigint, int64_t)

static char *print_largeint(const void *value, unsigned scale, char *to)
{
    __int128 v;
    (void)scale;
    memcpy(&v, value, sizeof v);
    return put_decimal_wide(to, v, 0);
}

static inline char *print_decimal64(const void *value, unsigned scale, char *to)
{
    int64_t v;
    memcpy(&v, value, sizeof v);
    return scale == 2 ? put_decimal_2(to, v) : put_decimal(to, v, scale);
}

static char *print_decimal128(const void *value, unsigned scale, char *to)
{
    __int128 v;
    memcpy(&v, value, sizeof v);
    return put_decimal_wide(to, v, scale);
}

/* Fast path for v = t / 10^k with t < 10^15 and k ≤ 6, computed as the parser will. Returns NULL
 * for other values. */
static char *put_short_real(char *to, double v)
{
    double magnitude = fabs(v);
    if (magnitude >= 1e15 || (magnitude < 1e-4 && magnitude != 0))
        return NULL;
    for (unsigned k = 0; k <= 6; k++) {
        double power = (double)TYPE_POW10[k];
        double t = nearbyint(magnitude * power);
        if (t < 1e15 && t / power == magnitude) {
            *to = '-';
            return put_decimal(to + (signbit(v) != 0), (int64_t)t, k);
        }
    }
    return NULL;
}

static char *put_special(char *to, double v)
{
    const char *text = isnan(v) ? "nan" : v > 0 ? "inf" : "-inf";
    size_t len = strlen(text);
    memcpy(to, text, len);
    return to + len;
}

/* Writes a number as printf's %.*g does. `precision` is at least the number of its digits. */
static char *put_general(char *to, bool is_negative, const struct real_digits *real, int precision)
{
    const int count = real->count, exponent = real->exponent;
    const bool has_exponent = exponent < -4 || exponent >= precision;
    const int whole = has_exponent ? 1 : exponent + 1; /* digits before the point */

    *to = '-';
    to += is_negative;
    if (whole <= 0) {
        memcpy(to, "0.000", 5);
        return mempcpy(to + 2 - whole, real->digits, (size_t)count);
    }
    if (count <= whole) {
        memset(mempcpy(to, real->digits, (size_t)count), '0', (size_t)(whole - count));
        to += whole;
    } else {
        to = mempcpy(to, real->digits, (size_t)whole);
        *to++ = '.';
        to = mempcpy(to, real->digits + whole, (size_t)(count - whole));
    }
    if (!has_exponent)
        return to;
    const unsigned magnitude = (unsigned)abs(exponent), width = magnitude < 100 ? 2 : 3;

    to[0] = 'e';
    to[1] = exponent < 0 ? '-' : '+';
    put_digits(to + 2, magnitude, width);
    return to + 2 + width;
}

/* Uses the lowest precision from 15 to 17 digits that round-trips. */
static char *print_double(const void *value, unsigned scale, char *to)
{
    struct real_digits real;
    double v;
    (void)scale;
    memcpy(&v, value, sizeof v);
    if (!isfinite(v))
        return put_special(to, v);
    char *end = put_short_real(to, v);
    if (end == NULL && real_digits_of_double(fabs(v), &real))
        return put_general(to, v < 0, &real, MAX(real.count, DBL_DIG));
    for (int digits = DBL_DIG; end == NULL; digits++) {
        int n = snprintf(to, TYPE_TEXT_MAX, "%.*g", digits, v);
        if (digits >= DBL_DECIMAL_DIG || strtod(to, NULL) == v)
            end = to + n;
    }
    return end;
}

/* The same from 6 to 9 digits. */
static char *print_float(const void *value, unsigned scale, char *to)
{
    struct real_digits real;
    float v;
    (void)scale;
    memcpy(&v, value, sizeof v);
    if (!isfinite(v))
        return put_special(to, (double)v);
    if (real_digits_of_float(fabsf(v), &real))
        return put_general(to, signbit(v) != 0, &real, MAX(real.count, FLT_DIG));
    for (int digits = FLT_DIG;; digits++) {
        int n = snprintf(to, TYPE_TEXT_MAX, "%.*g", digits, (double)v);
        if (digits >= FLT_DECIMAL_DIG || strtof(to, NULL) == v)
            return to + n;
    }
}

static inline char *put_date(char *to, uint32_t date)
{
    store_u32le(to, DIGITS[(date >> 9) % 10000]);
    to[4] = '-';
    put_pair(to + 5, date >> 5 & 15);
    to[7] = '-';
    put_pair(to + 8, date & 31);
    return to + 10;
}

static inline char *print_date(const void *value, unsigned scale, char *to)
{
    uint32_t date;
    (void)scale;
    memcpy(&date, value, sizeof date);
    return put_date(to, date);
}

static char *print_datetime(const void *value, unsigned scale, char *to)
{
    int64_t datetime;
    memcpy(&datetime, value, sizeof datetime);
    uint64_t us = type_datetime_us(datetime);
    uint32_t seconds = (uint32_t)(us / 1000000);
    uint32_t fraction = (uint32_t)(us % 1000000);
    to = put_date(to, type_datetime_date(datetime));
    to[0] = ' ';
    put_pair(to + 1, seconds / 3600 % 100);
    to[3] = ':';
    put_pair(to + 4, seconds / 60 % 60);
    to[6] = ':';
    put_pair(to + 7, seconds % 60);
    if (scale == 0)
        return to + 9;
    to[9] = '.';
    put_pair(to + 10, fraction / 10000);
    put_pair(to + 12, fraction / 100 % 100);
    put_pair(to + 14, fraction % 100);
    return to + 10 + (scale < DATETIME_SCALE_MAX ? scale : DATETIME_SCALE_MAX);
}

static char *put_address(char *to, const uint8_t *value, unsigned width)
{
    uint8_t address[16] = {0};
    for (unsigned i = 0; i < width; i++)
        address[i] = value[width - 1 - i];
    address[0] ^= 0x80;
    inet_ntop(width == 4 ? AF_INET : AF_INET6, address, to, TYPE_TEXT_MAX);
    return to + strlen(to);
}

static char *print_ipv4(const void *value, unsigned scale, char *to)
{
    (void)scale;
    return put_address(to, value, 4);
}

static char *print_ipv6(const void *value, unsigned scale, char *to)
{
    (void)scale;
    return put_address(to, value, 16);
}

/* A loop for each type, into which its printer is inlined. */
#define PRINT_ALL(print, width)                                                                 \
    for (size_t i = 0; i < count; i++) {                                                        \
        uint8_t *end =                                                                          \
            (uint8_t *)print((const uint8_t *)values + i * (width), type.scale, (char *)to[i]); \
        *end = after;                                                                           \
        to[i] = end + 1;                                                                        \
    }

void type_print_column(struct column_type type, const void *values, uint32_t count, uint8_t after,
                       uint8_t **to)
{
    switch (type.kind) {
    case TYPE_BOOLEAN:
        PRINT_ALL(print_boolean, 1);
        break;
    case TYPE_TINYINT:
        PRINT_ALL(print_tinyint, 1);
        break;
    case TYPE_SMALLINT:
        PRINT_ALL(print_smallint, 2);
        break;
    case TYPE_INT:
        PRINT_ALL(print_int, 4);
        break;
    case TYPE_BIGINT:
        PRINT_ALL(print_bigint, 8);
        break;
    case TYPE_LARGEINT:
        PRINT_ALL(print_largeint, 16);
        break;
    case TYPE_FLOAT:
        PRINT_ALL(print_float, 4);
        break;
    case TYPE_DOUBLE:
        PRINT_ALL(print_double, 8);
        break;
    case TYPE_DATE:
        PRINT_ALL(print_date, 4);
        break;
    case TYPE_DATETIME:
        PRINT_ALL(print_datetime, 8);
        break;
    case TYPE_IPV4:
        PRINT_ALL(print_ipv4, 4);
        break;
    case TYPE_IPV6:
        PRINT_ALL(print_ipv6, 16);
        break;
    case TYPE_DECIMAL:
        if (type_width(type) == 8) {
            PRINT_ALL(print_decimal64, 8);
        } else {
            PRINT_ALL(print_decimal128, 16);
        }
        break;
    default:
        TG_NOT_REACHED();
    }
}

size_t type_print(struct column_type type, const void *value, char out[TYPE_TEXT_MAX])
{
    uint8_t *end = (uint8_t *)out;

    type_print_column(type, value, 1, '\0', &end);
    return (size_t)((char *)end - out) - 1;
}
