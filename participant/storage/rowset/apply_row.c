/* SPDX-License-Identifier: Apache-2.0 */
/* Applies a loaded row to the previous image of its key. */
#include "participant/storage/rowset/apply_row.h"

#include <math.h>

#include "common/types/type_widen.h"

static __int128 add_decimals(__int128 a, __int128 b, unsigned precision, bool subtract)
{
    __int128 max = 0, sum;

    for (unsigned i = 0; i < precision; i++)
        max = max * 10 + 9;
    if (subtract ? __builtin_sub_overflow(a, b, &sum) : __builtin_add_overflow(a, b, &sum))
        return a < 0 ? -max : max;
    return sum > max ? max : sum < -max ? -max : sum;
}

static int add_exactly(struct vector *sum, bool has_sum, const struct loaded_value *loaded)
{
    const bool subtract = loaded->rule == RULE_EXACT_SUBTRACT || loaded->rule == RULE_SUBTRACT;
    __int128 a = 0, b;

    if (sum->width != sizeof a)
        return TG_INVALID;
    if (has_sum)
        memcpy(&a, vector_fixed(sum, 0), sizeof a);
    memcpy(&b, vector_fixed(loaded->vector, loaded->row), sizeof b);
    if (a == TYPE_SUM_OVERFLOW ||
        (subtract ? __builtin_sub_overflow(a, b, &a) : __builtin_add_overflow(a, b, &a)))
        a = TYPE_SUM_OVERFLOW;
    vector_clear(sum);
    return vector_append_fixed(sum, &a);
}

/* For floating-point columns, and for loads from before feature level 2, whose results must not change:
 * their integers wrap and their decimals saturate. NaN is normalized, as its bits differ between processors.
 * The addition has the type of the load, so that widening the column later does not change it. */
static int add(struct vector *sum, bool has_sum, const struct loaded_value *loaded)
{
    bool subtract = loaded->rule == RULE_SUBTRACT;
    struct column_type type = loaded->type;
    bool resized = !type_equal(type, sum->type);
    union type_value a = {.i128 = 0}, b = {.i128 = 0};

    if (has_sum)
        memcpy(&a, vector_fixed(sum, 0), sum->width);
    memcpy(&b, vector_fixed(loaded->vector, loaded->row), sum->width);
    if (resized) {
        a = type_resize(sum->type, &a, type);
        b = type_resize(sum->type, &b, type);
    }
    if (type.kind == TYPE_FLOAT) {
        float result = subtract ? a.f32 - b.f32 : a.f32 + b.f32;

        a.f32 = isnan(result) ? NAN : result;
    } else if (type.kind == TYPE_DOUBLE) {
        double result = subtract ? a.f64 - b.f64 : a.f64 + b.f64;

        a.f64 = isnan(result) ? (double)NAN : result;
    } else if (type.kind != TYPE_DECIMAL) {
        unsigned __int128 x = (unsigned __int128)a.i128, y = (unsigned __int128)b.i128;

        a.i128 = (__int128)(subtract ? x - y : x + y); /* the low bytes are kept */
    } else if (type_width(type) == sizeof a.i64) {
        a.i64 = (int64_t)add_decimals(a.i64, b.i64, type.precision, subtract);
    } else {
        a.i128 = add_decimals(a.i128, b.i128, type.precision, subtract);
    }
    if (resized)
        a = type_resize(type, &a, sum->type);
    vector_clear(sum);
    return vector_append_fixed(sum, &a);
}

/* Only exact loads can have produced a sum that `type` cannot hold. A load that began before feature
 * level 2 may commit after them, and must not cut it. Any LARGEINT may be such a load's own result. */
static bool exceeds(const struct vector *sum, struct column_type type)
{
    return sum->width == sizeof(__int128) && type_is_exact_number(type) &&
           type.kind != TYPE_LARGEINT &&
           !type_holds_sum(type, type_resize(sum->type, sum->fixed, type_of_sum(type)).i128);
}

static bool keeps_previous(const struct vector *previous, const struct loaded_value *loaded)
{
    enum column_rule rule = loaded->rule;

    if (rule == RULE_REPLACE || rule == RULE_SEQUENCE)
        return false;
    if (rule == RULE_KEEP || rule == RULE_KEEP_SEQUENCE ||
        vector_is_null(loaded->vector, loaded->row))
        return true;
    if ((rule != RULE_MIN && rule != RULE_MAX) || vector_is_null(previous, 0))
        return false;
    int order = vector_compare(previous, 0, loaded->vector, loaded->row);
    return rule == RULE_MIN ? order <= 0 : order >= 0;
}

static int apply_value(struct vector *value, bool has_previous, const struct loaded_value *loaded)
{
    if (has_previous && keeps_previous(value, loaded))
        return 0;
    if (value->width > 0 && !vector_is_null(loaded->vector, loaded->row)) {
        const bool has_sum = has_previous && !vector_is_null(value, 0);

        if (loaded->rule == RULE_EXACT_SUM || loaded->rule == RULE_EXACT_SUBTRACT)
            return add_exactly(value, has_sum, loaded);
        if (loaded->rule == RULE_SUM || loaded->rule == RULE_SUBTRACT)
            return has_sum && exceeds(value, loaded->type) ? add_exactly(value, true, loaded)
                                                           : add(value, has_sum, loaded);
    }
    vector_recycle(value);
    return vector_append_row(value, loaded->vector, loaded->row);
}

bool row_image_is_tombstone(const struct row_image *image)
{
    return image->values[image->delete_sign].fixed[0] != 0;
}

int apply_row(struct row_image *image, const struct loaded_value *row)
{
    const struct loaded_value *sign = &row[image->delete_sign];
    /* Apart from its sequence value, a tombstone equals no image, so clean may drop it. */
    bool updates =
        image->exists && !row_image_is_tombstone(image) && sign->vector->fixed[sign->row] == 0;
    const bool has_sequence =
        image->exists && image->values[image->delete_sign].fixed[0] != DELETE_SIGN_ABSENT;

    for (uint32_t i = 0; has_sequence && i < image->column_count; i++)
        if (row[i].rule == RULE_SEQUENCE &&
            vector_compare(row[i].vector, row[i].row, &image->values[i], 0) < 0)
            return 0;
    for (uint32_t i = 0; i < image->column_count; i++) {
        int err = apply_value(&image->values[i],
                              row[i].rule == RULE_KEEP_SEQUENCE ? has_sequence : updates, &row[i]);

        if (err != 0)
            return err;
    }
    image->exists = true;
    return 1;
}
