/* SPDX-License-Identifier: Apache-2.0 */
/* Conversions within a family of types. */
#include "common/types/type_widen.h"

#include <sys/param.h>

#include "common/base/check.h"
#include "common/types/type_fast.h"

enum family { FAMILY_NONE, FAMILY_EXACT, FAMILY_FLOAT, FAMILY_TIME, FAMILY_TEXT };

static enum family family_of(struct column_type type)
{
    if ((type.kind >= TYPE_TINYINT && type.kind <= TYPE_LARGEINT) || type.kind == TYPE_DECIMAL)
        return FAMILY_EXACT;
    if (type.kind == TYPE_FLOAT || type.kind == TYPE_DOUBLE)
        return FAMILY_FLOAT;
    if (type.kind == TYPE_DATE || type.kind == TYPE_DATETIME)
        return FAMILY_TIME;
    return type.kind >= TYPE_CHAR && type.kind <= TYPE_STRING ? FAMILY_TEXT : FAMILY_NONE;
}

static int integer_digits(struct column_type type)
{
    static const int digits[] = {3, 5, 10, 19, 39};

    return type.kind == TYPE_DECIMAL ? type.precision - type.scale
                                     : digits[type.kind - TYPE_TINYINT];
}

bool type_widens(struct column_type from, struct column_type to)
{
    enum family family = family_of(from);

    if (from.kind == TYPE_VARBINARY)
        return to.kind == TYPE_VARBINARY && to.length >= from.length;
    if (family == FAMILY_NONE || family != family_of(to))
        return type_equal(from, to);
    if (to.kind < from.kind || to.scale < from.scale)
        return false;
    if (family == FAMILY_EXACT)
        return integer_digits(to) >= integer_digits(from);
    return family != FAMILY_TEXT || to.kind == TYPE_STRING || to.length >= from.length;
}

bool type_join(struct column_type a, struct column_type b, struct column_type *joined)
{
    if (type_widens(a, b) || type_widens(b, a)) {
        *joined = type_widens(a, b) ? b : a;
    } else if (family_of(a) == FAMILY_EXACT && family_of(b) == FAMILY_EXACT) {
        const int scale = MAX(a.scale, b.scale);
        const int digits = MAX(integer_digits(a), integer_digits(b)) + scale;

        *joined = (struct column_type){.kind = TYPE_DECIMAL,
                                       .precision = (uint8_t)MIN(digits, DECIMAL_PRECISION_MAX),
                                       .scale = (uint8_t)scale};
    } else {
        *joined = (struct column_type){.kind = TYPE_VARCHAR, .length = MAX(a.length, b.length)};
    }
    return type_widens(a, *joined) && type_widens(b, *joined);
}

bool type_same_layout(struct column_type a, struct column_type b)
{
    if (type_is_bytes(a) || type_is_bytes(b))
        return type_is_bytes(a) && type_is_bytes(b);
    return a.kind == b.kind && type_width(a) == type_width(b) &&
           (a.kind != TYPE_DECIMAL || a.scale == b.scale);
}

bool type_is_exact_number(struct column_type type)
{
    return family_of(type) == FAMILY_EXACT;
}

struct column_type type_of_sum(struct column_type type)
{
    if (type.kind == TYPE_DECIMAL)
        type.precision = DECIMAL_PRECISION_MAX;
    else if (type_is_exact_number(type))
        type = (struct column_type){.kind = TYPE_LARGEINT};
    return type;
}

bool type_holds_sum(struct column_type type, __int128 sum)
{
    const unsigned unused_bits = 128 - 8 * type_width(type);

    if (type.kind != TYPE_DECIMAL)
        return sum != TYPE_SUM_OVERFLOW &&
               (__int128)((unsigned __int128)sum << unused_bits) >> unused_bits == sum;
    const __int128 limit =
        (__int128)TYPE_POW10[type.precision / 2] * TYPE_POW10[(type.precision + 1) / 2];
    return sum > -limit && sum < limit;
}

static __int128 rescale(union type_value value, struct column_type from, struct column_type to)
{
    unsigned unused_bits = 128 - 8 * type_width(from);
    __int128 result = (__int128)((unsigned __int128)value.i128 << unused_bits) >> unused_bits;

    for (unsigned scale = from.scale; scale < to.scale; scale++)
        if (__builtin_mul_overflow(result, 10, &result))
            return TYPE_SUM_OVERFLOW;
    for (unsigned scale = from.scale; scale > to.scale && result != TYPE_SUM_OVERFLOW; scale--)
        result /= 10;
    return result;
}

union type_value type_resize(struct column_type from, const void *value, struct column_type to)
{
    union type_value in = {.i128 = 0}, out = {.i128 = 0};

    memcpy(&in, value, type_width(from));
    if (family_of(from) == FAMILY_EXACT)
        out.i128 = rescale(in, from, to);
    else if (from.kind == to.kind)
        out = in;
    else if (to.kind == TYPE_DOUBLE)
        out.f64 = (double)in.f32;
    else if (to.kind == TYPE_FLOAT)
        out.f32 = (float)in.f64;
    else if (to.kind == TYPE_DATETIME)
        out.i64 = type_pack_datetime((uint32_t)in.i32, 0);
    else
        out.i32 = (int32_t)type_datetime_date(in.i64);
    return out;
}

int vector_append_resized(struct vector *vector, const struct vector *from)
{
    enum family family = family_of(from->type);

    if (family == FAMILY_NONE || family == FAMILY_TEXT || family != family_of(vector->type))
        return TG_INVALID;
    int err = vector_reserve(vector, from->rows, 0);
    for (uint32_t row = 0; row < from->rows && err == 0; row++) {
        union type_value value = type_resize(from->type, vector_fixed(from, row), vector->type);

        if (vector_is_null(from, row))
            err = vector_push_null(vector);
        else
            vector_push_fixed(vector, &value);
    }
    return err;
}
