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
#include "common/types/type_tree.h"
#include "formats/arrow/arrow_layout.h"

enum { SCALAR_BYTES = 192 /* a sign, 78 digits and ARROW_SCALE_MAX zeros */ };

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

uint32_t arrow_field_count_values(const struct arrow_field *field, uint64_t row, uint32_t count)
{
    uint32_t values = 0;

    for (uint64_t i = row; i < row + count && i < field->length; i++)
        values += !is_null(field, i);
    return values;
}

int arrow_field_find(const struct arrow_field *f, uint64_t row, uint64_t *scratch,
                     struct slice *value)
{
    uint64_t begin, end;

    if (is_null(f, row))
        return ARROW_IS_NULL;
    if (f->is_range || f->type.kind == ARROW_BOOL) {
        *scratch = f->is_range ? f->first + row * f->step : bit_at(f->values, row);
        *value = slice_of(scratch, value_width(&f->type));
        return 0;
    }
    *value = slice_of(f->values + row * f->type.width, f->type.width);
    if (f->has_dictionary) {
        const uint64_t index = (uint64_t)load_integer(&f->type, value->data);

        if (index >= f->dictionary.rows)
            return TG_CORRUPT;
        *value = vector_bytes(&f->dictionary, (uint32_t)index);
        return vector_is_null(&f->dictionary, (uint32_t)index) ? ARROW_IS_NULL : 0;
    }
    if (f->type.kind == ARROW_VIEW)
        return find_view(f, value->data, value);
    if (f->type.kind != ARROW_BYTES)
        return 0;
    if (!find_range(f, row, f->data.len, &begin, &end))
        return TG_CORRUPT;
    *value = slice_of(f->data.data + begin, end - begin);
    return 0;
}

static int find_scalar(const struct arrow_field *f, uint64_t row, char scratch[SCALAR_BYTES],
                       struct slice *text)
{
    const struct arrow_type *type = &f->value_type;
    uint64_t computed;
    const int result = arrow_field_find(f, row, &computed, text);

    if (result != 0 || type->kind >= ARROW_BYTES)
        return result;
    switch (type->kind) {
    case ARROW_BOOL:
        *text = slice_str(text->data[0] != 0 ? "1" : "0");
        return 0;
    case ARROW_NUMBER:
        *text = slice_of(scratch, print_number(type, text->data, scratch));
        return 0;
    case ARROW_FLOAT:
        *text = slice_of(scratch, print_float(type, text->data, scratch));
        return 0;
    default:
        *text = slice_of(scratch, print_time(type, load_integer(type, text->data), scratch));
        return text->len == SIZE_MAX ? TG_UNSUPPORTED : 0;
    }
}

/* ---- Text ---- */

enum style { STYLE_PLAIN, STYLE_JSON, STYLE_KEY, STYLE_BINARY };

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
