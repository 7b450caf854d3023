/* SPDX-License-Identifier: Apache-2.0 */
/* Starts each row with the rules of the load, and changes those of the columns that it omits. */
#include "formats/convert/row_rules.h"

#include <string.h>

#include "common/catalog/rowset.h"

static bool is_absent(const struct field_rows *rows, uint32_t row, uint32_t field)
{
    if (field >= rows->columns) /* an extra field */
        return false;
    const uint32_t begin = rows->begins[(size_t)row * rows->columns + field];
    return begin >= rows->absent_begin && begin < rows->absent_end;
}

static uint8_t *rule_of(const struct vector *rules, uint32_t row, const struct row_target *target)
{
    return rules->bytes + (size_t)row * rules->ends[0] + target->column_id - 1;
}

static void omit(struct vector *rules, uint32_t row, const struct row_target *target)
{
    *rule_of(rules, row, target) = target->rule == RULE_SEQUENCE ? RULE_KEEP_SEQUENCE : RULE_KEEP;
}

bool row_rules_omits(const struct vector *rules, uint32_t row, const struct row_target *target)
{
    return target->is_optional && *rule_of(rules, row, target) != target->rule;
}

static struct slice marks_of(const struct field_rows *rows, uint32_t row)
{
    const size_t last = ((size_t)row + 1) * rows->columns - 1;

    return slice_of(rows->text + rows->begins[last], rows->ends[last] - rows->begins[last]);
}

static void mark_copies(const struct row_mapping *mapping, const struct field_rows *rows,
                        uint32_t row, struct vector *rules)
{
    const struct slice marks = marks_of(rows, row);

    for (uint32_t i = 0; i < marks.len && i + 1 < mapping->target_count; i++) {
        const int digit = marks.data[i] - '0';

        *rule_of(rules, row, &mapping->targets[i]) |=
            (uint8_t)(((digit & 1) ? RULE_COPIED : 0) | ((digit & 2) ? RULE_READ : 0));
    }
}

int row_rules_fill(const struct row_mapping *mapping, const struct field_rows *rows,
                   struct vector *rules)
{
    const uint32_t len = row_mapping_rule_bytes(mapping);
    const uint32_t columns = mapping->target_count - 1; /* without the delete sign */
    uint8_t common[COLUMN_IDS_MAX];

    memset(common, RULE_REPLACE, len);
    for (uint32_t i = 0; i < columns; i++)
        common[mapping->targets[i].column_id - 1] = mapping->targets[i].rule;
    if (mapping->by_row)
        common[len - 1] = RULE_KEEP_ADDED;
    vector_clear(rules);
    int err = vector_reserve(rules, rows->rows, (size_t)rows->rows * len);
    for (uint32_t row = 0; err == 0 && row < rows->rows; row++) {
        /* All rows of one UPDATE have the same marks. */
        if (row > 0 && !mapping->by_row &&
            slice_equal(marks_of(rows, row), marks_of(rows, row - 1))) {
            vector_push_bytes(rules, vector_bytes(rules, row - 1).data, len);
            continue;
        }
        vector_push_bytes(rules, common, len);
        if (mapping->marks_copies)
            mark_copies(mapping, rows, row, rules);
        for (const struct row_target *t = mapping->targets; t < mapping->targets + columns; t++)
            if (t->is_optional && t->field >= 0 && is_absent(rows, row, (uint32_t)t->field))
                omit(rules, row, t);
    }
    return err;
}

int row_rules_omit_computed(const struct row_target *target, const struct field_rows *rows,
                            const struct vector *initial, struct vector *column, uint8_t *bad,
                            struct vector *rules)
{
    struct vector result;
    bool any = false;
    int err = 0;

    for (uint32_t row = 0; row < rows->rows; row++) {
        bool has_some = false, lacks_some = false;

        for (uint32_t field = 0; field < rows->columns; field++)
            if (target->reads[field])
                *(is_absent(rows, row, field) ? &lacks_some : &has_some) = true;
        if (lacks_some && (!has_some || vector_is_null(column, row))) {
            omit(rules, row, target);
            bad[row] = 0;
            any = true;
        }
    }
    if (!any)
        return 0;
    vector_init(&result, column->type);
    for (uint32_t row = 0; err == 0 && row < rows->rows; row++)
        err = row_rules_omits(rules, row, target) ? vector_append_row(&result, initial, 0)
                                                  : vector_append_row(&result, column, row);
    vector_close(column);
    *column = result;
    return err != 0 ? err : 1;
}
