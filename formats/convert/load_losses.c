/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the two schemas column by column: by id for types, and by name for fields. */
#include "formats/convert/load_losses.h"

#include <math.h>
#include <string.h>
#include <strings.h>

#include "common/base/doris_status.h"
#include "common/types/type_reshape.h"
#include "common/types/type_widen.h"

#define ALTERED DORIS_INTERNAL "the table was altered during the load, "
#define ADVICE  "; nothing was loaded, so send the load again"

/* Whether the text gives a FLOAT another value than a DOUBLE. */
static bool needs_double(const char *text, size_t len)
{
    const struct column_type narrow = {.kind = TYPE_FLOAT}, wide = {.kind = TYPE_DOUBLE};
    union type_value a, b;
    size_t digits = 0;

    while (digits < len && text[digits] >= '0' && text[digits] <= '9')
        digits++;
    if (digits == len && len < 8) /* an integer below 2^24 */
        return false;
    return type_parse(narrow, text, len, NULL, &a) == TYPE_PARSED &&
           type_parse(wide, text, len, NULL, &b) == TYPE_PARSED &&
           ((double)a.f32 < b.f64 || (double)a.f32 > b.f64);
}

/* The same for values that came without text. Any but a small integer is assumed to. */
static bool may_need_double(const struct vector *floats, uint32_t rows)
{
    const float *values = (const float *)floats->fixed;

    for (uint32_t row = 0; row < rows; row++)
        if (!(fabsf(values[row]) <= 0x1p24f) || (float)(int32_t)values[row] != values[row])
            return true;
    return false;
}

void load_losses_add(struct load_losses *losses, const struct row_mapping *mapping,
                     const struct field_rows *rows)
{
    if (rows->ignored != NULL)
        name_set_merge(&losses->ignored, rows->ignored);
    for (uint32_t i = 0; i < mapping->target_count; i++) {
        const struct row_target *target = &mapping->targets[i];

        if (target->type.kind != TYPE_FLOAT || !row_target_is_loaded(target))
            continue;
        losses->changed[i] |= target->field < 0 || (uint32_t)target->field >= rows->columns;
        if (!losses->changed[i] && rows->values != NULL && rows->values[target->field] != NULL) {
            losses->changed[i] = may_need_double(rows->values[target->field], rows->rows);
            continue;
        }
        for (uint32_t row = 0; !losses->changed[i] && row < rows->rows; row++) {
            const size_t at = (size_t)row * rows->columns + (uint32_t)target->field;

            losses->changed[i] =
                needs_double(rows->text + rows->begins[at], rows->ends[at] - rows->begins[at]);
        }
    }
}

static bool is_listed(const struct load_names *list, const char *name)
{
    for (uint32_t i = 0; i < list->count; i++)
        if (strcasecmp(list->names[i], name) == 0)
            return true;
    for (uint32_t i = 0; i < list->assignment_count; i++)
        if (strcasecmp(list->assignments[i].name, name) == 0)
            return true;
    return false;
}

/* Whether the input has values for a column whose name meant another column or none to the load. */
static bool has_values(const struct load_losses *losses, const struct load_options *options,
                       const struct schema *used, const struct schema_column *column)
{
    const uint32_t slot = name_set_slot(slice_str(column->name));
    const bool null_matters =
        options->partial || column->has_initial ||
        (column->default_kind != DEFAULT_NONE && column->default_kind != DEFAULT_NULL);

    if (is_listed(&options->columns, column->name) ||
        is_listed(&options->extra_columns, column->name))
        return true;
    if (options->columns.count > 0)
        return false;
    return schema_find(used, column->name, strlen(column->name)) >= 0 ||
           options->jsonpaths.count > schema_visible_count(used) ||
           name_set_has(&losses->ignored, slot, false) ||
           (null_matters && name_set_has(&losses->ignored, slot, true));
}

static bool has_element(const struct schema_column *column, enum type_kind kind)
{
    for (uint32_t i = 0; i < column->tree_size; i++)
        if (column->tree[i].type.kind == kind)
            return true;
    return false;
}

/* Whether a load lost something that the column's new type holds. Nothing notes the rounding of a FLOAT
 * inside a nested value, so that is assumed if the FLOAT may have become a DOUBLE. */
static bool may_have_lost(const struct schema_column *old, const struct schema_column *column,
                          bool changed_values)
{
    if (type_equal(old->type, column->type) && type_tree_equal(old->tree, column->tree))
        return false;
    return changed_values || (has_element(old, TYPE_FLOAT) && has_element(column, TYPE_DOUBLE));
}

int load_losses_check(const struct load_losses *losses, uint64_t filtered,
                      const struct load_options *options, const struct schema *used,
                      const struct schema *current, struct tg_errmsg *msg)
{
    if (current->exact > options->exact ||
        (current->exact != EXACT_OFF && !options->is_table_exact))
        return tg_fail(msg, TG_ALTERED,
                       ALTERED "which began before the property exact was set" ADVICE);
    if (filtered > 0)
        return tg_fail(msg, TG_ALTERED, ALTERED "which filtered rows that may now fit" ADVICE);
    for (uint32_t i = 0; i < current->column_count; i++) {
        const struct schema_column *column = &current->columns[i];
        const int at = schema_find_id(used, column->id);
        const struct schema_column *old = at >= 0 ? &used->columns[at] : NULL;

        if (old != NULL && may_have_lost(old, column, losses->changed[at]))
            return tg_fail(msg, TG_ALTERED,
                           ALTERED "which changed values to fit the old type of column '%s'" ADVICE,
                           column->name);
        if ((old == NULL || strcasecmp(old->name, column->name) != 0) &&
            has_values(losses, options, used, column))
            return tg_fail(msg, TG_ALTERED,
                           ALTERED "which has values for the new column '%s'" ADVICE, column->name);
    }
    return 0;
}
