/* SPDX-License-Identifier: Apache-2.0 */
/* A load is defined by the text of its values, but printing and parsing would take most of its time.
 *
 * Invariant: what this file stores is what the text would be parsed to, and parsing would report nothing. It
 * never rounds or judges. At the first doubt it gives up, and the converter decides from the text.
 *
 * Values of fixed width are converted in tiles. Each tile first becomes a plain array in which a NULL is zero,
 * so that the loops need not know about dictionaries, bitmaps or NULLs. */
#include "formats/arrow/arrow_column.h"

#include <float.h>
#include <math.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/calendar.h"
#include "common/base/utf8.h"
#include "common/base/wide_loops.h"
#include "common/types/real_digits.h"
#include "common/types/time_zone.h"
#include "common/types/type_fast.h"
#include "common/types/type_widen.h"
#include "formats/arrow/arrow_layout.h"

enum { TILE_ROWS = 256, VALUE_BYTES_MAX = 32, COPY_SHORT = 16 /* the slack of a vector */ };

struct tile {
    const struct arrow_type *from_type;
    const uint8_t *from;
    struct column_type to_type;
    uint8_t *to;
    size_t to_width;
    uint32_t rows;
    const struct time_zone *zone;
};

/* Converts a tile. Returns false if a value needs its text. */
typedef bool tile_converter(const struct tile *t);

/* ---- Integers ---- */

/* The greatest magnitude of a value of a BOOLEAN, an integer or a DECIMAL, without its point. */
static __int128 largest_of(struct column_type type)
{
    if (type.kind == TYPE_BOOLEAN)
        return 1;
    if (type.kind != TYPE_DECIMAL)
        return (__int128)(((unsigned __int128)1 << (8 * type_width(type) - 1)) - 1);
    return (__int128)TYPE_POW10[type.precision / 2] * TYPE_POW10[(type.precision + 1) / 2] - 1;
}

static __int128 smallest_of(struct column_type type)
{
    return type.kind == TYPE_BOOLEAN ? 0 : -largest_of(type) - (type.kind != TYPE_DECIMAL);
}

/* Returns false for a decimal of 256 bits that needs over 128. */
FAST_INLINE bool load_wide(const uint8_t *from, size_t width, bool is_unsigned, __int128 *value)
{
    if (width <= sizeof(int64_t)) {
        const struct arrow_type type = {.width = (uint32_t)width, .is_unsigned = is_unsigned};
        const int64_t narrow = load_integer(&type, from);

        *value = is_unsigned ? (__int128)(uint64_t)narrow : narrow;
        return true;
    }
    memcpy(value, from, sizeof *value);
    const uint64_t sign = *value < 0 ? UINT64_MAX : 0;

    return !(is_unsigned && sign != 0) &&
           (width == sizeof *value ||
            (load_u64le(from + 16) == sign && load_u64le(from + 24) == sign));
}

/* Inlined, so that the widths are constants. */
FAST_INLINE bool resize_sized(const struct tile *t, size_t from_width, size_t to_width)
{
    const __int128 smallest = smallest_of(t->to_type), largest = largest_of(t->to_type);
    const struct tile tile = *t;
    const bool is_unsigned = t->from_type->is_unsigned;
    bool fits = true;

    for (uint32_t i = 0; i < tile.rows; i++) {
        __int128 value;

        fits &= load_wide(tile.from + i * from_width, from_width, is_unsigned, &value);
        fits &= value >= smallest && value <= largest;
        memcpy(tile.to + i * to_width, &value, to_width);
    }
    return fits;
}

FAST_INLINE bool resize_from(const struct tile *t, size_t from_width)
{
    switch (t->to_width) {
    case 1:
        return resize_sized(t, from_width, 1);
    case 2:
        return resize_sized(t, from_width, 2);
    case 4:
        return resize_sized(t, from_width, 4);
    case 8:
        return resize_sized(t, from_width, 8);
    default:
        return resize_sized(t, from_width, 16);
    }
}

/* For booleans, integers and decimals that have the scale of the column. */
static bool resize(const struct tile *t)
{
    switch (value_width(t->from_type)) {
    case 1:
        return resize_from(t, 1);
    case 2:
        return resize_from(t, 2);
    case 4:
        return resize_from(t, 4);
    case 8:
        return resize_from(t, 8);
    case 16:
        return resize_from(t, 16);
    default:
        return resize_from(t, VALUE_BYTES_MAX);
    }
}

static bool copy_bits(const struct tile *t)
{
    memcpy(t->to, t->from, t->rows * t->to_width);
    return true;
}

/* ---- Floats ---- */

/* The text of a NaN has no sign or payload, so neither has the stored value. */
static bool copy_floats(const struct tile *t)
{
    float *to = (float *)t->to;

    copy_bits(t);
    for (uint32_t i = 0, rows = t->rows; i < rows; i++)
        if (isnan(to[i]))
            to[i] = NAN;
    return true;
}

WIDE_LOOPS static bool copy_doubles(const struct tile *t)
{
    double *to = (double *)t->to;

    copy_bits(t);
    for (size_t i = 0, rows = t->rows; i < rows; i++)
        to[i] = isnan(to[i]) ? (double)NAN : to[i];
    return true;
}

/* ---- Numbers that change their scale or their kind ---- */

/* digits / 10^scale: the number that a value's text would have. */
struct number {
    __int128 digits;
    int scale;
};

/* Those that a double holds exactly. */
static const double POWERS[] = {1e0,  1e1,  1e2,  1e3,  1e4,  1e5,  1e6,  1e7,
                                1e8,  1e9,  1e10, 1e11, 1e12, 1e13, 1e14, 1e15,
                                1e16, 1e17, 1e18, 1e19, 1e20, 1e21, 1e22};
enum { POWER_MAX = sizeof POWERS / sizeof *POWERS - 1, FLOAT_POWER_MAX = 10 /* likewise */ };

static double load_real(const struct arrow_type *type, const uint8_t *from)
{
    float narrow;
    double wide;

    if (type->width == sizeof wide) {
        memcpy(&wide, from, sizeof wide);
        return wide;
    }
    memcpy(&narrow, from, sizeof narrow);
    return (double)narrow;
}

/* A float stands for its shortest digits, so the FLOAT 0.1 becomes the DOUBLE 0.1. */
static bool number_of_real(double real, bool is_double, struct number *number)
{
    struct real_digits shortest;
    int64_t digits = 0;

    if (!(fabs(real) < 0x1p63))
        return false;
    *number = (struct number){.digits = (int64_t)real};
    if ((double)(int64_t)real == real)
        return true;
    /* Most doubles were typed with a few decimals. No two numbers of DBL_DIG digits are the same double. */
    for (int scale = 1; is_double && scale <= 6 && fabs(real) * POWERS[scale] < 1e14; scale++) {
        digits = (int64_t)(real * POWERS[scale] + copysign(0.5, real));
        *number = (struct number){digits, scale};
        if ((double)digits / POWERS[scale] == real)
            return true;
    }
    if (!(is_double ? real_digits_of_double(fabs(real), &shortest)
                    : real_digits_of_float((float)fabs(real), &shortest)))
        return false;
    digits = 0;
    for (int i = 0; i < shortest.count; i++)
        digits = 10 * digits + (shortest.digits[i] - '0');
    *number = (struct number){real < 0 ? -digits : digits, shortest.count - 1 - shortest.exponent};
    return number->scale > 0;
}

static bool load_number(const struct arrow_type *type, const uint8_t *from, struct number *number)
{
    if (type->kind == ARROW_FLOAT)
        return number_of_real(load_real(type, from), type->width == sizeof(double), number);
    number->scale = type->scale;
    return load_wide(from, value_width(type), type->is_unsigned, &number->digits);
}

/* Returns false if that would lose digits. */
static bool rescale(struct number *number, int scale)
{
    while (number->scale != scale) {
        const int step = MIN(abs(scale - number->scale), DECIMAL_PRECISION_64_MAX);
        const __int128 power = TYPE_POW10[step];

        if (number->scale < scale) {
            number->scale += step;
            if (__builtin_mul_overflow(number->digits, power, &number->digits))
                return false;
        } else {
            const __int128 whole = number->digits;

            number->scale -= step;
            number->digits /= power;
            if (number->digits * power != whole)
                return false;
        }
    }
    return true;
}

static bool convert_to_exact(const struct tile *t)
{
    const __int128 smallest = smallest_of(t->to_type), largest = largest_of(t->to_type);
    const size_t from_width = value_width(t->from_type);

    for (uint32_t i = 0; i < t->rows; i++) {
        struct number number;

        if (!load_number(t->from_type, t->from + i * from_width, &number) ||
            !rescale(&number, t->to_type.scale) || number.digits < smallest ||
            number.digits > largest)
            return false;
        memcpy(t->to + i * t->to_width, &number.digits, t->to_width);
    }
    return true;
}

/* Sets *real to the nearest value of the type, if that has all of the number's digits. Both operands of the
 * division are exact, so it rounds as parsing does. */
static bool real_of_number(struct number number, bool is_double, double *real)
{
    const int64_t integers_end = INT64_C(1) << (is_double ? DBL_MANT_DIG : FLT_MANT_DIG);
    const int64_t fractions_end = (int64_t)TYPE_POW10[is_double ? DBL_DIG : FLT_DIG];
    const int scale_max = is_double ? POWER_MAX : FLOAT_POWER_MAX;

    for (;; number.digits /= 10, number.scale--) {
        const int64_t end = number.scale == 0 ? integers_end + 1 : fractions_end;

        if (number.digits > -end && number.digits < end && number.scale <= scale_max)
            break;
        if (number.scale == 0 || number.digits % 10 != 0)
            return false;
    }
    const int64_t digits = (int64_t)number.digits;

    *real = is_double ? (double)digits / POWERS[number.scale]
                      : (double)((float)digits / (float)POWERS[number.scale]);
    return true;
}

static bool convert_to_real(const struct tile *t)
{
    const size_t from_width = value_width(t->from_type);
    const bool is_double = t->to_type.kind == TYPE_DOUBLE;

    for (uint32_t i = 0; i < t->rows; i++) {
        const uint8_t *from = t->from + i * from_width;
        const bool is_real = t->from_type->kind == ARROW_FLOAT;
        double real = is_real ? load_real(t->from_type, from) : 0;
        struct number number;

        if (isnan(real))
            real = (double)NAN;
        else if ((!is_real || (real != 0 && !isinf(real))) &&
                 !(load_number(t->from_type, from, &number) &&
                   real_of_number(number, is_double, &real)))
            return false;
        if (is_double)
            ((double *)t->to)[i] = real;
        else
            ((float *)t->to)[i] = (float)real;
    }
    return true;
}

/* ---- Dates and times ---- */

#define SECOND_US INT64_C(1000000)
#define DAY_US    (SECONDS_PER_DAY * SECOND_US)

/* 0000-01-01 and 9999-12-31, in days since 1970. */
enum { FIRST_DAY = -719528, LAST_DAY = 2932896 };

/* Earlier values of other calendars are rebased as text. */
static int64_t first_day_of(const struct arrow_type *type)
{
    return type->is_julian || type->first_day != 0 ? ARROW_1900_DAY : FIRST_DAY;
}

/* Neighbors often have the same day. */
struct last_day {
    int64_t day;
    uint32_t date;
};

FAST_INLINE uint32_t date_of(int64_t day, struct last_day *last)
{
    if (day != last->day) {
        const struct calendar_date date = calendar_date_of(day);

        *last = (struct last_day){day, type_pack_date((uint32_t)date.year, date.month, date.day)};
    }
    return last->date;
}

FAST_INLINE void store_time(const struct tile *t, uint32_t row, uint32_t date, int64_t us_of_day)
{
    if (t->to_type.kind == TYPE_DATE)
        ((uint32_t *)t->to)[row] = date;
    else
        ((int64_t *)t->to)[row] = type_pack_datetime(date, (uint64_t)us_of_day);
}

/* calendar_date_of as a packed date, for the years 0 to 9999, in unsigned 32-bit steps that vectorize. The day
 * is raised by one era to keep it positive. In quarters of a day, the centuries of an era have one length, and
 * so do their years, which start in March. */
static inline uint32_t packed_date_of(uint32_t day)
{
    const uint32_t quarters = 4 * (day + CALENDAR_EPOCH_DAY + CALENDAR_ERA_DAYS) + 3;
    const uint32_t of_century = quarters % CALENDAR_ERA_DAYS | 3,
                   day_of_year = of_century % 1461 / 4;
    const uint32_t year = quarters / CALENDAR_ERA_DAYS * 100 + of_century / 1461 - 400;
    const uint32_t month = (535 * day_of_year + 333) / 16384 + 3, is_early = month > 12;

    return type_pack_date(year + is_early, month - 12 * is_early,
                          day_of_year - (979 * month - 2919) / 32 + 1);
}

/* From date32 to DATE, which is the usual case. */
WIDE_LOOPS static bool convert_days(const struct tile *t)
{
    const uint32_t first_day = (uint32_t)first_day_of(t->from_type);
    const uint8_t *from = t->from;
    uint32_t *restrict to = (uint32_t *)t->to, outside = 0;

    for (size_t i = 0, rows = t->rows; i < rows; i++) {
        const uint32_t day = load_u32le(from + i * sizeof day);

        outside |= day - first_day > LAST_DAY - first_day;
        to[i] = packed_date_of(day);
    }
    return outside == 0;
}

static bool convert_dates(const struct tile *t)
{
    if (t->from_type->width == 4 && t->to_type.kind == TYPE_DATE)
        return convert_days(t);
    const struct tile tile = *t;
    const struct arrow_type type = *t->from_type;
    const int64_t first_day = first_day_of(&type);
    struct last_day last = {.day = INT64_MIN};

    for (uint32_t i = 0; i < tile.rows; i++) {
        const int64_t value = load_integer(&type, tile.from + (size_t)i * type.width);
        const int64_t day = type.width == 4 ? value : calendar_floor_div(value, DAY_US / 1000);

        if (day < first_day || day > LAST_DAY)
            return false;
        store_time(&tile, i, date_of(day, &last), 0);
    }
    return true;
}

/* Returns false for a fraction of a microsecond, or on overflow. */
FAST_INLINE bool to_microseconds(int64_t time, int32_t scale, int64_t *us)
{
    if (scale <= DATETIME_SCALE_MAX)
        return !__builtin_mul_overflow(time, (int64_t)TYPE_POW10[DATETIME_SCALE_MAX - scale], us);
    *us = time / 1000;
    return time % 1000 == 0;
}

static bool convert_timestamps(const struct tile *t)
{
    const struct tile tile = *t;
    const struct arrow_type type = *t->from_type;
    const struct time_zone *zone = type.is_utc ? t->zone : type.zone;
    const bool is_fixed = time_zone_is_fixed(zone);
    const int64_t fixed_us = time_zone_offset(zone, 0) * SECOND_US;
    const int64_t first_us = first_day_of(&type) * DAY_US, end_us = (LAST_DAY + 1) * DAY_US;
    const int64_t unit = t->to_type.kind == TYPE_DATE
                             ? DAY_US
                             : (int64_t)TYPE_POW10[DATETIME_SCALE_MAX - t->to_type.scale];
    const bool may_be_finer =
        unit > 1 && (t->to_type.kind == TYPE_DATE || type.scale > t->to_type.scale);
    struct last_day last = {.day = INT64_MIN};

    for (uint32_t i = 0; i < tile.rows; i++) {
        const int64_t time = (int64_t)load_u64le(tile.from + i * sizeof time);
        int64_t us;

        if (!to_microseconds(time, type.scale, &us) || us < first_us || us >= end_us)
            return false;
        if (is_fixed) {
            us += fixed_us;
        } else {
            const int64_t second = calendar_floor_div(us, SECOND_US);

            if (type.is_utc && time_zone_repeats(zone, second)) /* that is a loss */
                return false;
            us += time_zone_offset(zone, second) * SECOND_US;
        }
        if (us < first_us || us >= end_us || (may_be_finer && us % unit != 0))
            return false;
        const int64_t day = calendar_floor_div(us, DAY_US);

        store_time(&tile, i, date_of(day, &last), us - day * DAY_US);
    }
    return true;
}

/* ---- Tiles ---- */

static tile_converter *choose_for_times(const struct arrow_type *from, struct column_type to)
{
    if (to.kind != TYPE_DATE && to.kind != TYPE_DATETIME)
        return NULL;
    if (from->kind == ARROW_DATE)
        return from->zone == NULL ? convert_dates : NULL;
    /* The day of an instant is the reader's business; see localize_instant(). */
    return from->is_utc && (to.kind == TYPE_DATE || from->zone != NULL) ? NULL : convert_timestamps;
}

static tile_converter *choose_for_numbers(const struct arrow_type *from, struct column_type to)
{
    const bool is_real = from->kind == ARROW_FLOAT;

    if (from->scale < 0) /* its zero is printed as 00, which is a code */
        return NULL;
    if (to.kind == TYPE_FLOAT || to.kind == TYPE_DOUBLE) {
        if (!is_real || from->width != type_width(to))
            return convert_to_real;
        return to.kind == TYPE_FLOAT ? copy_floats : copy_doubles;
    }
    if (to.kind == TYPE_BOOLEAN) /* 1.0 is no boolean */
        return !is_real && from->scale == 0 ? resize : NULL;
    if (!type_is_exact_number(to))
        return NULL;
    if (is_real || from->scale != to.scale)
        return convert_to_exact;
    return to.kind != TYPE_DECIMAL && !from->is_unsigned && value_width(from) == type_width(to)
               ? copy_bits
               : resize;
}

/* NULL if every value needs its text. */
static tile_converter *choose(const struct arrow_type *from, struct column_type to)
{
    switch (from->kind) {
    case ARROW_BOOL:
    case ARROW_NUMBER:
    case ARROW_FLOAT:
        return choose_for_numbers(from, to);
    case ARROW_DATE:
    case ARROW_TIMESTAMP:
        return choose_for_times(from, to);
    default:
        return NULL;
    }
}

/* Zeroes the values whose flag is 1. Scattered NULLs would make a test of each row mispredict, so this
 * visits only the set bits of eight flags at a time. */
static void zero_nulls(uint8_t *values, size_t width, const uint8_t *nulls, uint32_t rows)
{
    uint32_t i = 0;

    for (; rows - i >= 8; i += 8)
        for (uint64_t flags = load_u64le(nulls + i); flags != 0; flags &= flags - 1)
            memset(values + (i + (uint32_t)__builtin_ctzll(flags) / 8) * width, 0, width);
    for (; i < rows; i++)
        if (nulls[i] != 0)
            memset(values + i * width, 0, width);
}

/* Writes one byte for each bit from `first` on: 1 where the bit is `wanted`. */
static void expand_bits(const uint8_t *bits, uint64_t first, uint32_t count, bool wanted,
                        uint8_t *to)
{
    uint32_t i = 0;

    for (; first % 8 == 0 && count - i >= 8; i += 8) {
        const uint8_t byte = bits[(first + i) / 8] ^ (wanted ? 0 : UINT8_MAX);
        const uint64_t own_bits = byte * FAST_ONES & UINT64_C(0x8040201008040201);

        store_u64le(to + i, ((own_bits + ~FAST_HIGH) & FAST_HIGH) >> 7);
    }
    for (; i < count; i++)
        to[i] = bit_at(bits, first + i) == wanted;
}

/* Sets the flags of the NULLs, unless `nulls` is NULL because the field can have none. Returns the values as a
 * plain array, which may be `scratch`, or NULL if the field is damaged. */
static const uint8_t *flatten(const struct arrow_field *f, uint64_t row, uint32_t rows,
                              uint8_t *nulls, uint8_t *scratch)
{
    const size_t width = value_width(&f->value_type);

    if (f->has_dictionary || f->is_range) {
        for (uint32_t i = 0; i < rows; i++) {
            uint64_t computed;
            struct slice value;
            const int result = arrow_field_find(f, row + i, &computed, &value);

            if (result < 0)
                return NULL;
            if (nulls != NULL)
                nulls[i] = result == ARROW_IS_NULL;
            if (result == 0)
                memcpy(scratch + i * width, value.data, width);
        }
    } else {
        if (f->type.kind == ARROW_BOOL)
            expand_bits(f->values, row, rows, true, scratch);
        else if (nulls == NULL)
            return f->values + row * width;
        else
            memcpy(scratch, f->values + row * width, rows * width);
        if (nulls != NULL)
            expand_bits(f->validity, row, rows, false, nulls);
    }
    if (nulls != NULL)
        zero_nulls(scratch, width, nulls, rows);
    return scratch;
}

static bool copy_fixed(const struct arrow_field *f, uint64_t row, uint32_t count,
                       const struct time_zone *zone, struct vector *out)
{
    tile_converter *const convert = choose(&f->value_type, out->type);
    const bool may_have_nulls =
        f->validity != NULL || (f->has_dictionary && f->dictionary.has_nulls);
    uint8_t scratch[TILE_ROWS * VALUE_BYTES_MAX];

    if (convert == NULL || (may_have_nulls && vector_use_nulls(out) != 0))
        return false;
    for (uint32_t at = 0; at < count; at += TILE_ROWS) {
        const uint32_t rows = MIN(count - at, TILE_ROWS);
        uint8_t *nulls = may_have_nulls ? out->nulls + at : NULL;
        const struct tile tile = {.from_type = &f->value_type,
                                  .from = flatten(f, row + at, rows, nulls, scratch),
                                  .to_type = out->type,
                                  .to = out->fixed + (size_t)at * out->width,
                                  .to_width = out->width,
                                  .rows = rows,
                                  .zone = zone};

        if (tile.from == NULL || !convert(&tile))
            return false;
        if (nulls != NULL && !type_is_number(out->type)) /* day 0 is not the zero DATE */
            zero_nulls(tile.to, out->width, nulls, rows);
    }
    out->rows = count;
    out->has_nulls = may_have_nulls && memchr(out->nulls, 1, count) != NULL;
    return true;
}

/* ---- Strings ---- */

struct strings {
    const struct arrow_field *field;
    uint64_t row;
    uint32_t count;
    size_t limit; /* of one value */
    size_t *bytes_left;
    struct vector *out;
};

/* Strings with offsets are adjacent, as in a vector, unless a NULL has bytes. Returns false, and leaves
 * `out` without rows, if these are not or do not fit. */
FAST_INLINE bool copy_adjacent(const struct strings *s, uint32_t width)
{
    const struct arrow_field *f = s->field;
    const struct arrow_type type = {.width = width};
    const uint8_t *offsets = f->values + s->row * width;
    const uint64_t first = (uint64_t)load_integer(&type, offsets), limit = s->limit;
    const uint8_t *nulls = s->out->has_nulls ? s->out->nulls : NULL;
    uint32_t *ends = s->out->ends;
    uint64_t end = first;
    bool fits = true;

    for (uint32_t i = 0, count = s->count; i < count; i++) {
        const uint64_t begin = end;

        end = (uint64_t)load_integer(&type, offsets + ((size_t)i + 1) * width);
        fits &= end - begin <= (nulls != NULL && nulls[i] != 0 ? 0 : limit);
        ends[i] = (uint32_t)(end - first);
    }
    const size_t len = end - first;
    if (!fits || first > end || end > f->data.len || len > *s->bytes_left ||
        vector_reserve(s->out, s->count, len) != 0)
        return false;
    if (len > 0)
        memcpy(s->out->bytes, f->data.data + first, len);
    s->out->bytes_len = len;
    *s->bytes_left -= len;
    return true;
}

static enum arrow_copy copy_scattered(const struct strings *s)
{
    const struct arrow_field *f = s->field;
    struct vector *out = s->out;
    const bool spells_uuids = f->value_type.is_uuid && out->type.kind != TYPE_VARBINARY;
    char uuid[ARROW_UUID_TEXT_BYTES];

    for (uint32_t i = 0; i < s->count; i++) {
        struct slice value = {0};
        uint64_t computed;
        const int result = f->type.kind == ARROW_VIEW && !vector_is_null(out, i)
                               ? find_view(f, f->values + (s->row + i) * f->type.width, &value)
                               : arrow_field_find(f, s->row + i, &computed, &value);

        if (result == ARROW_IS_NULL) {
            out->nulls[i] = 1;
            out->ends[i] = (uint32_t)out->bytes_len;
            continue;
        }
        if (result == 0 && spells_uuids)
            value = print_uuid(value.data, uuid);
        if (result != 0 || value.len > s->limit)
            return ARROW_NEEDS_TEXT;
        if (value.len > *s->bytes_left)
            return ARROW_TOO_MANY_BYTES;
        *s->bytes_left -= value.len;
        if (out->bytes_len + value.len + COPY_SHORT > out->bytes_capacity &&
            vector_reserve(out, s->count, value.len) != 0)
            return ARROW_NEEDS_TEXT;
        /* Such a value is within its view or a vector, so both sides have the room. */
        if (value.len <= VIEW_INLINE_MAX && (f->type.kind == ARROW_VIEW || f->has_dictionary))
            memcpy(out->bytes + out->bytes_len, value.data, VIEW_INLINE_MAX);
        else if (value.len > 0)
            memcpy(out->bytes + out->bytes_len, value.data, value.len);
        out->bytes_len += value.len;
        out->ends[i] = (uint32_t)out->bytes_len;
    }
    return ARROW_COPIED;
}

static enum arrow_copy copy_strings(const struct strings *s)
{
    const struct arrow_field *f = s->field;
    struct vector *out = s->out;

    if (f->value_type.kind < ARROW_BYTES || f->value_type.kind >= ARROW_LIST ||
        type_is_document(out->type))
        return ARROW_NEEDS_TEXT;
    if (f->validity != NULL || f->has_dictionary) {
        if (vector_use_nulls(out) != 0)
            return ARROW_NEEDS_TEXT;
        if (f->validity != NULL)
            expand_bits(f->validity, s->row, s->count, false, out->nulls);
        else
            memset(out->nulls, 0, s->count);
    }
    const bool is_copied = f->type.kind == ARROW_BYTES &&
                           (f->type.width == 4 ? copy_adjacent(s, 4) : copy_adjacent(s, 8));
    const enum arrow_copy result = is_copied ? ARROW_COPIED : copy_scattered(s);

    if (result != ARROW_COPIED)
        return result;
    out->rows = s->count;
    out->has_nulls = out->has_nulls && memchr(out->nulls, 1, s->count) != NULL;
    return out->type.kind == TYPE_VARBINARY || utf8_valid_parts(out->bytes, 0, out->ends, out->rows)
               ? ARROW_COPIED
               : ARROW_NEEDS_TEXT;
}

/* ---- Columns ---- */

static bool copy_nulls(uint32_t count, struct vector *out)
{
    for (uint32_t i = 0; i < count; i++)
        if (vector_push_null(out) != 0)
            return false;
    return true;
}

enum arrow_copy arrow_column_copy(const struct arrow_field *field, uint64_t row, uint32_t count,
                                  const struct time_zone *zone, size_t *bytes_left,
                                  struct vector *out)
{
    vector_clear(out);
    if (row + count > field->length || vector_reserve(out, count, 0) != 0)
        return ARROW_NEEDS_TEXT;
    if (count == 0 || field->value_type.kind == ARROW_NULL)
        return !field->has_dictionary && copy_nulls(count, out) ? ARROW_COPIED : ARROW_NEEDS_TEXT;
    if (out->width > 0)
        return copy_fixed(field, row, count, zone, out) ? ARROW_COPIED : ARROW_NEEDS_TEXT;
    return copy_strings(&(struct strings){.field = field,
                                          .row = row,
                                          .count = count,
                                          .limit = out->type.kind == TYPE_STRING ? STRING_BYTES_MAX
                                                                                 : out->type.length,
                                          .bytes_left = bytes_left,
                                          .out = out});
}
