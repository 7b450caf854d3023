/* SPDX-License-Identifier: Apache-2.0 */
/* Offsets and indexes are checked as they are used. Buffers may have any alignment. */
#include "formats/arrow/arrow_field.h"

#include <math.h>
#include <stdlib.h>

#include "common/base/ascii.h"
#include "common/base/calendar.h"
#include "common/base/endian.h"
#include "common/base/json.h"
#include "common/base/utf8.h"
#include "common/types/time_zone.h"
#include "common/types/type_binary.h"
#include "common/types/type_fast.h"
#include "common/types/type_nested_element.h"
#include "common/types/type_tree.h"

enum { SCALAR_BYTES = 192 /* a sign, 78 digits and ARROW_SCALE_MAX zeros */, VIEW_INLINE_MAX = 12 };

/* For widths up to 8. */
static int64_t load_integer(const struct arrow_type *type, const uint8_t *from)
{
    switch (type->width) {
    case 1:
        return type->is_unsigned ? *from : (int8_t)*from;
    case 2:
        return type->is_unsigned ? load_u16le(from) : (int16_t)load_u16le(from);
    case 4:
        return type->is_unsigned ? (int64_t)load_u32le(from) : (int32_t)load_u32le(from);
    default:
        return (int64_t)load_u64le(from);
    }
}

/* ---- Scalars. The print_* functions return the length. ---- */

/* Divides a 256-bit number by 10 and returns the remainder. */
static char take_digit(uint64_t limbs[4])
{
    unsigned __int128 rest = 0;

    for (int i = 3; i >= 0; i--) {
        rest = rest << 64 | limbs[i];
        limbs[i] = (uint64_t)(rest / 10);
        rest %= 10;
    }
    return (char)('0' + (int)rest);
}

static size_t print_number(const struct arrow_type *type, const uint8_t *from, char *to)
{
    bool negative = !type->is_unsigned && from[type->width - 1] >= 0x80;
    uint64_t limbs[4], sign = negative ? UINT64_MAX : 0;
    char digits[SCALAR_BYTES]; /* least significant first */
    int count = 0;
    size_t len = 0;

    memset(limbs, (uint8_t)sign, sizeof limbs);
    memcpy(limbs, from, type->width);
    if (limbs[3] == sign && limbs[2] == sign && (limbs[1] ^ sign) <= INT64_MAX &&
        type->scale >= 0 && type->scale <= DECIMAL_PRECISION_MAX)
        return type_print((struct column_type){.kind = TYPE_DECIMAL,
                                               .precision = DECIMAL_PRECISION_MAX,
                                               .scale = (uint8_t)type->scale},
                          limbs, to);
    for (unsigned i = 0, carry = 1; negative && i < 4; i++) {
        limbs[i] = ~limbs[i] + carry;
        carry &= limbs[i] == 0;
    }
    while (count < -type->scale)
        digits[count++] = '0';
    while (count <= type->scale || (limbs[0] | limbs[1] | limbs[2] | limbs[3]) != 0)
        digits[count++] = take_digit(limbs);
    if (negative)
        to[len++] = '-';
    for (; count > 0; count--) {
        if (count == type->scale)
            to[len++] = '.';
        to[len++] = digits[count - 1];
    }
    return len;
}

static size_t print_float(const struct arrow_type *type, const uint8_t *from, char *to)
{
    bool is_double = type->width == sizeof(double);
    union type_value value = {.i128 = 0};

    memcpy(&value, from, type->width);
    double real = is_double ? value.f64 : value.f32;
    /* pandas stores integers with NULLs as floats, so those must not get an exponent. */
    if (fabs(real) >= 1 && fabs(real) < 0x1p63 && real == trunc(real))
        return type_print((struct column_type){.kind = TYPE_BIGINT}, &(int64_t){(int64_t)real}, to);
    return type_print((struct column_type){.kind = is_double ? TYPE_DOUBLE : TYPE_FLOAT}, &value,
                      to);
}

/* Undoes the writer's calendar and zone. Returns false if there is no such time, or it is unknown. */
static bool rebase(const struct arrow_type *type, int64_t *seconds)
{
    const int64_t day = calendar_floor_div(*seconds, SECONDS_PER_DAY);

    if (type->first_day != 0 && day < type->first_day)
        return false;
    if (type->zone != NULL)
        *seconds += time_zone_offset(type->zone, *seconds);
    if (!type->is_julian || day >= ARROW_GREGORIAN_DAY)
        return true;
    /* Every four Julian years have the dates of the four Gregorian ones from 0000-03-01. */
    const int64_t cycle_days = 4 * 365 + 1, days = day + CALENDAR_EPOCH_DAY + 2;
    const int64_t cycles = calendar_floor_div(days, cycle_days);
    const struct calendar_date date =
        calendar_date_of(days - cycles * cycle_days - CALENDAR_EPOCH_DAY);
    const int64_t rebased = calendar_days(date.year + 4 * cycles, date.month, date.day);

    *seconds += (rebased - day) * SECONDS_PER_DAY;
    return calendar_date_of(rebased).day == date.day; /* not 1500-02-29 */
}

/* Returns 0 outside the years 0 to 9999, or outside a day, and SIZE_MAX if rebase fails. */
static size_t print_time(const struct arrow_type *type, int64_t value, char *to)
{
    static const int64_t PER_SECOND[] = {1, 1000, 1000000, 1000000000};
    const size_t time_at = sizeof "YYYY-MM-DD";
    int64_t unit = PER_SECOND[type->scale / 3];
    int64_t fraction = (value % unit + unit) % unit;
    int64_t seconds = type->kind == ARROW_DATE && type->width == 4
                          ? value * SECONDS_PER_DAY
                          : calendar_floor_div(value, unit);
    union type_value time;

    if (seconds < INT64_MIN / 2000000 || seconds > INT64_MAX / 2000000)
        return 0;
    if (!rebase(type, &seconds))
        return SIZE_MAX;
    if ((type->kind == ARROW_TIME && (seconds < 0 || seconds >= SECONDS_PER_DAY)) ||
        !type_from_instant((struct column_type){.kind = TYPE_DATETIME}, seconds * 1000000, NULL,
                           &time))
        return 0;
    size_t len = type_print((struct column_type){.kind = TYPE_DATETIME}, &time, to);
    if (type->kind == ARROW_DATE)
        return time_at - 1;
    if (type->kind == ARROW_TIME) {
        len -= time_at;
        memmove(to, to + time_at, len);
    }
    if (fraction != 0) {
        to[len++] = '.';
        for (size_t i = (size_t)type->scale; i > 0; i--, fraction /= 10)
            to[len + i - 1] = (char)('0' + fraction % 10);
        len += (size_t)type->scale;
    }
    if (type->is_utc)
        to[len++] = 'Z';
    return len;
}

/* ---- Layouts ---- */

static bool bit_at(const uint8_t *bits, uint64_t index)
{
    return bits[index / 8] >> index % 8 & 1;
}

static bool is_null(const struct arrow_field *f, uint64_t row)
{
    return f->type.kind == ARROW_NULL || (f->validity != NULL && !bit_at(f->validity, row));
}

uint32_t arrow_field_count_values(const struct arrow_field *field, uint64_t row, uint32_t count)
{
    uint32_t values = 0;

    for (uint64_t i = row; i < row + count && i < field->length; i++)
        values += !is_null(field, i);
    return values;
}

/* Negative offsets become too large. */
static bool find_range(const struct arrow_field *f, uint64_t row, uint64_t limit, uint64_t *begin,
                       uint64_t *end)
{
    *begin = row * f->type.width;
    *end = *begin + f->type.width;
    if (f->type.kind != ARROW_FIXED_LIST) {
        *begin = (uint64_t)load_integer(&f->type, f->values + *begin);
        *end = (uint64_t)load_integer(&f->type, f->values + *end);
    }
    return *begin <= *end && *end <= limit;
}

static int find_view(const struct arrow_field *f, const uint8_t *view, struct slice *text)
{
    uint64_t len = load_u32le(view), index = load_u32le(view + 8), offset = load_u32le(view + 12);

    if (len <= VIEW_INLINE_MAX) {
        *text = slice_of(view + 4, len);
        return 0;
    }
    if (index >= f->buffers.len / ARROW_PAIR_BYTES)
        return TG_CORRUPT;
    const uint8_t *buffer = f->buffers.data + index * ARROW_PAIR_BYTES;
    if (offset + len > load_u64le(buffer + 8))
        return TG_CORRUPT;
    *text = slice_of(f->data.data + load_u64le(buffer) + offset, len);
    return 0;
}

static int find_scalar(const struct arrow_field *f, uint64_t row, char scratch[SCALAR_BYTES],
                       struct slice *text)
{
    const uint64_t counted = f->first + row * f->step;
    const uint8_t *value =
        f->is_range ? (const uint8_t *)&counted : f->values + row * f->type.width;
    uint64_t begin, end;

    if (f->has_dictionary) {
        uint64_t index = (uint64_t)load_integer(&f->type, value);

        if (index >= f->dictionary.rows)
            return TG_CORRUPT;
        *text = vector_bytes(&f->dictionary, (uint32_t)index);
        return vector_is_null(&f->dictionary, (uint32_t)index) ? ARROW_IS_NULL : 0;
    }
    switch (f->type.kind) {
    case ARROW_BOOL:
        *text = slice_str(bit_at(f->values, row) ? "1" : "0");
        return 0;
    case ARROW_NUMBER:
        *text = slice_of(scratch, print_number(&f->type, value, scratch));
        return 0;
    case ARROW_FLOAT:
        *text = slice_of(scratch, print_float(&f->type, value, scratch));
        return 0;
    case ARROW_BYTES:
        if (!find_range(f, row, f->data.len, &begin, &end))
            return TG_CORRUPT;
        *text = slice_of(f->data.data + begin, end - begin);
        return 0;
    case ARROW_FIXED_BYTES:
        *text = slice_of(value, f->type.width);
        return 0;
    case ARROW_VIEW:
        return find_view(f, value, text);
    default:
        *text = slice_of(scratch, print_time(&f->type, load_integer(&f->type, value), scratch));
        return text->len == SIZE_MAX ? TG_UNSUPPORTED : 0;
    }
}

/* ---- Text ---- */

enum style { STYLE_PLAIN, STYLE_JSON, STYLE_KEY, STYLE_BINARY };

/* Prints a UUID in lower case with four hyphens. */
static struct slice print_uuid(const uint8_t *bytes, char to[ARROW_UUID_TEXT_BYTES])
{
    static const char digits[] = "0123456789abcdef";
    size_t len = 0;

    for (size_t i = 0; i < ARROW_UUID_BYTES; i++) {
        if (i == 4 || i == 6 || i == 8 || i == 10)
            to[len++] = '-';
        to[len++] = digits[bytes[i] >> 4];
        to[len++] = digits[bytes[i] & 15];
    }
    return slice_of(to, len);
}

/* Whether find_scalar has found a date or time that has no text. */
static bool is_out_of_range(enum arrow_kind kind, struct slice text)
{
    return text.len == 0 && (kind == ARROW_DATE || kind == ARROW_TIME || kind == ARROW_TIMESTAMP);
}

static int put_scalar(const struct arrow_field *f, uint64_t row, enum style style, struct buf *out)
{
    enum arrow_kind kind = f->value_type.kind;
    char scratch[SCALAR_BYTES];
    struct slice text = {0};
    int result = find_scalar(f, row, scratch, &text);

    if (result != 0)
        return result;
    if (is_out_of_range(kind, text))
        return TG_LIMIT;
    if (out->len + text.len > ARROW_TEXT_BYTES_MAX)
        return TG_TOO_LARGE;
    if (style == STYLE_BINARY) {
        binary_append_text(text, out);
        return 0;
    }
    if (f->value_type.is_uuid)
        text = print_uuid(text.data, scratch);
    if (style == STYLE_JSON && kind == ARROW_BOOL)
        buf_append_str(out, text.data[0] == '1' ? "true" : "false");
    else if (style == STYLE_PLAIN || /* inf and nan end in a letter */
             (style == STYLE_JSON && kind <= ARROW_FLOAT && text.data[text.len - 1] <= '9'))
        buf_append(out, text.data, text.len);
    else
        json_append_string(out, text);
    return kind >= ARROW_BYTES && !utf8_valid(text.data, text.len) ? TG_INVALID : 0;
}

static int put_value(const struct arrow_field *f, uint64_t row, enum style style, struct buf *out);

static int put_element(const struct arrow_field *f, uint64_t row, enum style style, struct buf *out)
{
    int result = put_value(f, row, style, out);

    if (result == ARROW_IS_NULL)
        buf_append_str(out, "null");
    return result < 0 ? result : 0;
}

static int put_struct(const struct arrow_field *f, uint64_t row, struct buf *out)
{
    int err = 0;

    buf_append_u8(out, '{');
    for (uint32_t at = 1; err == 0 && at < f->size; at += f[at].size) {
        if (at > 1)
            buf_append_u8(out, ',');
        json_append_string(out, f[at].name);
        buf_append_u8(out, ':');
        err = put_element(&f[at], row, STYLE_JSON, out);
    }
    buf_append_u8(out, '}');
    return err;
}

/* A map is a list of structs with a scalar key, f[2], and a value, f[3]. */
static int put_list(const struct arrow_field *f, uint64_t row, struct buf *out)
{
    bool is_map = f->type.kind == ARROW_MAP;
    uint64_t begin, end;
    int err = find_range(f, row, f[1].length, &begin, &end) ? 0 : TG_CORRUPT;

    buf_append_u8(out, is_map ? '{' : '[');
    for (uint64_t i = begin; err == 0 && i < end; i++) {
        if (i > begin)
            buf_append_u8(out, ',');
        if (is_map) {
            err = is_null(&f[1], i) ? TG_CORRUPT : put_element(&f[2], i, STYLE_KEY, out);
            buf_append_u8(out, ':');
        }
        if (err == 0)
            err = put_element(&f[is_map ? 3 : 1], i, STYLE_JSON, out);
    }
    buf_append_u8(out, is_map ? '}' : ']');
    return err;
}

static int put_value(const struct arrow_field *f, uint64_t row, enum style style, struct buf *out)
{
    if (row >= f->length)
        return TG_CORRUPT;
    if (out->err != 0 || out->len > ARROW_TEXT_BYTES_MAX)
        return out->err != 0 ? out->err : TG_TOO_LARGE;
    if (is_null(f, row))
        return ARROW_IS_NULL;
    if (f->type.kind < ARROW_LIST)
        return put_scalar(f, row, style, out);
    return f->type.kind == ARROW_STRUCT ? put_struct(f, row, out) : put_list(f, row, out);
}

int arrow_field_print(const struct arrow_field *field, uint64_t row, bool as_json, struct buf *out)
{
    enum style style = as_json && field->value_type.kind < ARROW_BYTES ? STYLE_JSON : STYLE_PLAIN;
    int result = put_value(field, row, style, out);

    return out->err != 0 ? out->err : result;
}

int arrow_field_print_binary(const struct arrow_field *field, uint64_t row, struct buf *out)
{
    const int result = put_value(
        field, row, field->value_type.kind >= ARROW_BYTES ? STYLE_BINARY : STYLE_PLAIN, out);

    return out->err != 0 ? out->err : result;
}

/* ---- Values that need no text ---- */

/* The years 1000 to 9998, in days since 1970. No zone moves them out of range. */
enum { COPIED_DAY_MIN = -354285, COPIED_DAY_MAX = 2932531 };

struct copy {
    const struct arrow_field *field;
    uint64_t row;
    const struct time_zone *zone;
    struct vector *out; /* has its rows and its NULLs */
};

/* Inlined, so that the sizes of the copies are constants. */
static inline __attribute__((always_inline)) bool
copy_sized(const struct copy *c, size_t from_width, size_t to_width, int64_t largest)
{
    const struct vector out = *c->out;
    const uint8_t *from = c->field->values + c->row * from_width;
    const struct arrow_type type = {.width = (uint32_t)from_width,
                                    .is_unsigned = c->field->type.is_unsigned};
    bool fits = true;

    for (uint32_t i = 0; i < out.rows; i++, from += from_width) {
        int64_t value = 0;

        if (!vector_is_null(&out, i)) {
            value = load_integer(&type, from);
            fits &= value <= largest && value >= (type.is_unsigned ? 0 : -largest);
            fits &= from_width < 16 || load_u64le(from + 8) == (value < 0 ? UINT64_MAX : 0);
        }
        const __int128 wide = value;
        memcpy(out.fixed + i * to_width, &wide, to_width);
    }
    return fits;
}

static inline __attribute__((always_inline)) bool copy_from(const struct copy *c, size_t from_width,
                                                            int64_t largest)
{
    switch (c->out->width) {
    case 1:
        return copy_sized(c, from_width, 1, INT8_MAX);
    case 2:
        return copy_sized(c, from_width, 2, INT16_MAX);
    case 4:
        return copy_sized(c, from_width, 4, INT32_MAX);
    case 8:
        return copy_sized(c, from_width, 8, largest);
    default:
        return copy_sized(c, from_width, 16, largest);
    }
}

/* Converts only values of up to 64 bits. */
static bool copy_numbers(const struct copy *c)
{
    const struct column_type type = c->out->type;
    const int64_t largest = type.kind == TYPE_DECIMAL && type.precision <= DECIMAL_PRECISION_64_MAX
                                ? (int64_t)TYPE_POW10[type.precision] - 1
                                : INT64_MAX;

    if (type.kind != TYPE_DECIMAL && c->field->type.width == c->out->width &&
        !c->field->type.is_unsigned && !c->out->has_nulls) {
        const size_t width = c->out->width;

        memcpy(c->out->fixed, c->field->values + c->row * width, c->out->rows * width);
        return true;
    }
    switch (c->field->type.width) {
    case 1:
        return copy_from(c, 1, largest);
    case 2:
        return copy_from(c, 2, largest);
    case 4:
        return copy_from(c, 4, largest);
    case 8:
        return copy_from(c, 8, largest);
    case 16:
        return copy_from(c, 16, largest);
    default:
        return false;
    }
}

static int32_t first_copied_day(const struct arrow_type *type)
{
    return type->is_julian || type->first_day != 0 ? ARROW_1900_DAY : COPIED_DAY_MIN;
}

static bool read_time(const struct copy *c, int64_t time, union type_value *value)
{
    const struct arrow_type *type = &c->field->type;
    const struct time_zone *zone = type->is_utc ? c->zone : NULL;
    const int64_t day_us = SECONDS_PER_DAY * INT64_C(1000000);
    int64_t us;

    if (type->scale > c->out->type.scale &&
        time % (int64_t)TYPE_POW10[type->scale - c->out->type.scale] != 0)
        return false;
    if (type->scale > DATETIME_SCALE_MAX)
        us = time / (int64_t)TYPE_POW10[type->scale - DATETIME_SCALE_MAX];
    else if (__builtin_mul_overflow(time, (int64_t)TYPE_POW10[DATETIME_SCALE_MAX - type->scale],
                                    &us))
        return false;
    return us >= first_copied_day(type) * day_us && us <= COPIED_DAY_MAX * day_us &&
           !time_zone_repeats(zone, calendar_floor_div(us, 1000000)) && /* that is a loss */
           type_from_instant(c->out->type, us, zone, value);
}

static bool copy_dates(const struct copy *c)
{
    const struct vector out = *c->out;
    const uint8_t *from = c->field->values + c->row * sizeof(int32_t);
    const int32_t first_day = first_copied_day(&c->field->type);

    for (uint32_t i = 0; i < out.rows; i++, from += sizeof(int32_t)) {
        const int32_t day = (int32_t)load_u32le(from);
        uint32_t packed = 0;

        if (!vector_is_null(&out, i)) {
            if (day < first_day || day > COPIED_DAY_MAX)
                return false;
            const struct calendar_date date = calendar_date_of(day);
            packed = type_pack_date((uint32_t)date.year, date.month, date.day);
        }
        memcpy(out.fixed + i * sizeof packed, &packed, sizeof packed);
    }
    return true;
}

/* Booleans, doubles and timestamps. */
static bool copy_others(const struct copy *c)
{
    const struct arrow_field *f = c->field;

    memset(c->out->fixed, 0, (size_t)c->out->rows * c->out->width);
    for (uint32_t i = 0; i < c->out->rows; i++) {
        const uint8_t *from = f->values + (c->row + i) * f->type.width;
        uint8_t *to = c->out->fixed + (size_t)i * c->out->width;
        union type_value value = {.i128 = 0};

        if (vector_is_null(c->out, i))
            continue;
        if (f->type.kind == ARROW_BOOL) {
            *to = bit_at(f->values, c->row + i);
            continue;
        }
        if (f->type.kind == ARROW_FLOAT) {
            memcpy(&value, from, sizeof(double));
            if (!isnormal(value.f64) && value.i64 != 0)
                return false;
        } else if (!read_time(c, load_integer(&f->type, from), &value)) {
            return false;
        }
        memcpy(to, &value, sizeof value.i64);
    }
    return true;
}

/* Strings with offsets and without NULLs are adjacent, as in a vector. Returns false, and leaves `out` empty,
 * if these are not or do not fit. */
static bool copy_adjacent(const struct arrow_field *f, uint64_t row, uint32_t count, size_t limit,
                          size_t *bytes_left, struct vector *out)
{
    if (f->has_dictionary || f->type.kind != ARROW_BYTES || f->type.width != sizeof(int32_t) ||
        f->validity != NULL || count == 0)
        return false;
    const uint8_t *offset = f->values + row * sizeof(int32_t);
    const uint32_t first = load_u32le(offset);
    uint32_t end = first;

    for (uint32_t i = 0; i < count; i++) {
        const uint32_t begin = end;

        end = load_u32le(offset += sizeof(int32_t));
        if (end < begin || end - begin > limit)
            return false;
        out->ends[i] = end - first;
    }
    const size_t len = end - first;
    if (end > INT32_MAX || end > f->data.len || len == 0 || len > *bytes_left ||
        vector_reserve(out, count, len) != 0)
        return false;
    memcpy(out->bytes, f->data.data + first, len);
    out->rows = count;
    out->bytes_len = len;
    *bytes_left -= len;
    return true;
}

static bool copy_strings(const struct arrow_field *f, uint64_t row, uint32_t count,
                         size_t *bytes_left, struct vector *out)
{
    const size_t limit = out->type.kind == TYPE_STRING ? STRING_BYTES_MAX : out->type.length;
    const bool is_copied = copy_adjacent(f, row, count, limit, bytes_left, out);
    char scratch[SCALAR_BYTES];

    for (uint32_t i = 0; !is_copied && i < count; i++) {
        struct slice text = {0};
        const int result =
            is_null(f, row + i) ? ARROW_IS_NULL : find_scalar(f, row + i, scratch, &text);

        if (result < 0 || text.len > limit || text.len > *bytes_left)
            return false;
        *bytes_left -= text.len;
        if ((result == ARROW_IS_NULL ? vector_append_null(out)
                                     : vector_append_bytes(out, text.data, text.len)) != 0)
            return false;
    }
    /* The values are valid if their concatenation is, and none starts within a character. */
    for (uint32_t i = 0; i < count; i++)
        if (out->ends[i] < out->bytes_len && (out->bytes[out->ends[i]] & 0xC0) == 0x80)
            return false;
    return out->bytes_len == 0 || utf8_valid(out->bytes, out->bytes_len);
}

static bool has_same_form(const struct arrow_type *from, struct column_type to)
{
    switch (from->kind) {
    case ARROW_BOOL:
        return to.kind == TYPE_BOOLEAN;
    case ARROW_NUMBER:
        return to.kind == TYPE_DECIMAL
                   ? from->scale == to.scale
                   : from->scale == 0 && to.kind >= TYPE_TINYINT && to.kind <= TYPE_LARGEINT;
    case ARROW_FLOAT:
        return to.kind == TYPE_DOUBLE && from->width == sizeof(double);
    case ARROW_DATE:
        return to.kind == TYPE_DATE && from->width == 4;
    case ARROW_TIMESTAMP:
        return to.kind == TYPE_DATETIME;
    case ARROW_BYTES:
    case ARROW_FIXED_BYTES:
    case ARROW_VIEW:
        return !from->is_uuid &&
               (to.kind == TYPE_CHAR || to.kind == TYPE_VARCHAR || to.kind == TYPE_STRING);
    default:
        return false;
    }
}

bool arrow_field_copy(const struct arrow_field *field, uint64_t row, uint32_t count,
                      const struct time_zone *zone, size_t *bytes_left, struct vector *out)
{
    const struct copy copy = {.field = field, .row = row, .zone = zone, .out = out};

    vector_clear(out);
    if (!has_same_form(&field->value_type, out->type) || row + count > field->length ||
        vector_reserve(out, count, 0) != 0)
        return false;
    if (out->width == 0)
        return copy_strings(field, row, count, bytes_left, out);
    if (field->has_dictionary || field->is_range || field->type.zone != NULL)
        return false;
    out->rows = count;
    for (uint32_t i = 0; field->validity != NULL && i < count; i++) {
        if (!is_null(field, row + i))
            continue;
        if (!out->has_nulls && vector_use_nulls(out) != 0)
            return false;
        out->nulls[i] = 1;
    }
    if (field->type.kind == ARROW_DATE)
        return copy_dates(&copy);
    return field->type.kind == ARROW_NUMBER ? copy_numbers(&copy) : copy_others(&copy);
}

/* ---- Nested values in their stored form. The store_* functions return false as arrow_field_copy_nested does. ---- */

bool arrow_field_has_shape(const struct arrow_field *field, const struct type_node *tree)
{
    switch (field->value_type.kind) {
    case ARROW_NULL:
        return true;
    case ARROW_LIST:
    case ARROW_FIXED_LIST:
        return tree->type.kind == TYPE_ARRAY && arrow_field_has_shape(&field[1], &tree[1]);
    case ARROW_MAP:
        return tree->type.kind == TYPE_MAP && arrow_field_has_shape(&field[3], &tree[2]);
    case ARROW_STRUCT:
        break;
    default:
        return !type_is_nested(tree->type);
    }
    uint32_t from = 1, to = 1;

    if (tree->type.kind != TYPE_STRUCT)
        return false;
    for (; from < field->size && to < tree->size; from += field[from].size, to += tree[to].size)
        if (!ascii_equal_nocase(field[from].name, tree[to].name) ||
            !arrow_field_has_shape(&field[from], &tree[to]))
            return false;
    return from == field->size && to == tree->size;
}

struct store {
    const struct time_zone *zone;
    struct buf *out;
};

/* Reads a number that `type` holds unchanged and that needs no quotes. Returns false for any other scalar. */
static bool read_same_number(const struct arrow_field *f, uint64_t row, struct column_type type,
                             union type_value *value)
{
    if (f->has_dictionary)
        return false;
    if (f->type.kind == ARROW_FLOAT && type.kind == TYPE_FLOAT && f->type.width == sizeof(float)) {
        memcpy(&value->f32, f->values + row * sizeof(float), sizeof(float));
        return isnormal(value->f32);
    }
    if (f->type.kind == ARROW_FLOAT && type.kind == TYPE_DOUBLE &&
        f->type.width == sizeof(double)) {
        memcpy(&value->f64, f->values + row * sizeof(double), sizeof(double));
        return isnormal(value->f64);
    }
    const bool is_signed_integer =
        f->type.kind == ARROW_NUMBER && f->type.scale == 0 && !f->type.is_unsigned;

    if (!is_signed_integer || type.kind < TYPE_TINYINT || type.kind > TYPE_BIGINT ||
        f->type.width > type_width(type))
        return false;
    value->i64 = load_integer(&f->type, f->values + row * f->type.width);
    return true;
}

static bool store_null(const struct store *s)
{
    buf_append_str(s->out, "null");
    return true;
}

/* Converts a scalar by way of its text, which is that of put_scalar without the quotes. */
static bool store_text(const struct store *s, const struct arrow_field *f, uint64_t row,
                       struct column_type type, bool is_key)
{
    const enum arrow_kind kind = f->value_type.kind;
    char scratch[SCALAR_BYTES];
    struct slice text = {0};
    const int result = find_scalar(f, row, scratch, &text);

    if (result != 0)
        return result == ARROW_IS_NULL && !is_key && store_null(s);
    if (is_out_of_range(kind, text) || s->out->len + text.len > STRING_BYTES_MAX)
        return false;
    if (f->value_type.is_uuid)
        text = print_uuid(text.data, scratch);
    else if (kind == ARROW_BOOL && !is_key)
        text = slice_str(text.data[0] == '1' ? "true" : "false");
    else if (kind >= ARROW_BYTES && !utf8_valid(text.data, text.len))
        return false;
    return type_nested_append_element(type, text, is_key, s->zone, s->out);
}

static bool store_scalar(const struct store *s, const struct arrow_field *f, uint64_t row,
                         struct column_type type)
{
    union type_value value;

    if (!read_same_number(f, row, type, &value))
        return store_text(s, f, row, type, false);
    if (buf_reserve(s->out, TYPE_TEXT_MAX) != 0)
        return false;
    s->out->len += type_print(type, &value, (char *)s->out->data + s->out->len);
    return true;
}

static bool store_value(const struct store *s, const struct arrow_field *f, uint64_t row,
                        const struct type_node *node);

static bool store_struct(const struct store *s, const struct arrow_field *f, uint64_t row,
                         const struct type_node *node)
{
    for (uint32_t from = 1, to = 1; to < node->size; from += f[from].size, to += node[to].size) {
        buf_append_u8(s->out, to == 1 ? '{' : ',');
        json_append_cstr(s->out, node[to].name);
        buf_append_u8(s->out, ':');
        if (!store_value(s, &f[from], row, &node[to]))
            return false;
    }
    buf_append_u8(s->out, '}');
    return true;
}

static bool store_list(const struct store *s, const struct arrow_field *f, uint64_t row,
                       const struct type_node *node)
{
    uint64_t begin, end;
    bool ok = find_range(f, row, f[1].length, &begin, &end);

    buf_append_u8(s->out, '[');
    for (uint64_t i = begin; ok && i < end; i++) {
        if (i > begin)
            buf_append_u8(s->out, ',');
        ok = store_value(s, &f[1], i, &node[1]);
    }
    buf_append_u8(s->out, ']');
    return ok;
}

/* The stored key of a map's entry, as a range of the output. */
struct stored_key {
    size_t begin;
    struct slice text; /* data is set once the output has stopped moving */
};

static int compare_keys(const void *a, const void *b)
{
    const struct stored_key *x = a, *y = b;

    return slice_compare(x->text, y->text);
}

/* Sorts the keys. */
static bool are_distinct(const struct buf *out, struct stored_key *keys, size_t count)
{
    if (count < 2)
        return true;
    for (size_t i = 0; i < count; i++)
        keys[i].text.data = out->data + keys[i].begin;
    qsort(keys, count, sizeof *keys, compare_keys);
    for (size_t i = 1; i < count; i++)
        if (slice_equal(keys[i - 1].text, keys[i].text))
            return false;
    return true;
}

/* The keys are compared in their stored form, because different Arrow values can have the same one. */
static bool store_map(const struct store *s, const struct arrow_field *f, uint64_t row,
                      const struct type_node *node)
{
    struct buf keys = BUF_INIT;
    uint64_t begin, end;
    bool ok = find_range(f, row, f[1].length, &begin, &end);

    buf_append_u8(s->out, '{');
    for (uint64_t i = begin; ok && i < end; i++) {
        if (i > begin)
            buf_append_u8(s->out, ',');
        struct stored_key key = {.begin = s->out->len};

        ok = !is_null(&f[1], i) && i < f[2].length && !is_null(&f[2], i) &&
             store_text(s, &f[2], i, node[1].type, true);
        key.text.len = s->out->len - key.begin;
        buf_append(&keys, &key, sizeof key);
        buf_append_u8(s->out, ':');
        ok = ok && store_value(s, &f[3], i, &node[2]);
    }
    buf_append_u8(s->out, '}');
    ok = ok && keys.err == 0 && s->out->err == 0 &&
         are_distinct(s->out, (void *)keys.data, keys.len / sizeof(struct stored_key));
    buf_close(&keys);
    return ok;
}

static bool store_value(const struct store *s, const struct arrow_field *f, uint64_t row,
                        const struct type_node *node)
{
    if (row >= f->length || s->out->err != 0 || s->out->len > STRING_BYTES_MAX)
        return false;
    if (is_null(f, row))
        return store_null(s);
    if (f->type.kind < ARROW_LIST)
        return store_scalar(s, f, row, node->type);
    if (f->type.kind == ARROW_STRUCT)
        return store_struct(s, f, row, node);
    return f->type.kind == ARROW_MAP ? store_map(s, f, row, node) : store_list(s, f, row, node);
}

bool arrow_field_copy_nested(const struct arrow_field *field, uint64_t row,
                             const struct type_node *tree, const struct time_zone *zone,
                             struct buf *out)
{
    const struct store store = {.zone = zone, .out = out};

    buf_clear(out);
    if (row < field->length && is_null(field, row))
        return true;
    return store_value(&store, field, row, tree) && out->err == 0 && out->len <= STRING_BYTES_MAX;
}
