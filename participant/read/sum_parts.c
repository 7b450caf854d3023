/* SPDX-License-Identifier: Apache-2.0 */
/* Every part but the last of a sum has the largest value of the type. */
#include "participant/read/sum_parts.h"

#include <string.h>
#include <sys/param.h>

#include "common/types/type_widen.h"

/* Rows are combined by the rules of their loads. The rule in the schema only asks for the check. */
int sum_parts_widen(struct schema *schema)
{
    int err = 0;

    for (uint32_t i = 0; i < schema->column_count && err == 0; i++) {
        struct schema_column *column = &schema->columns[i];

        if (column->rule != RULE_SUM || !type_is_exact_number(column->type))
            continue;
        column->rule = RULE_REPLACE;
        err = schema_widen_column(column, type_of_sum(column->type));
    }
    return err;
}

static unsigned __int128 largest_value(struct column_type type)
{
    unsigned __int128 limit = 1;

    if (type.kind != TYPE_DECIMAL)
        return (limit << (8 * type_width(type) - 1)) - 1;
    for (unsigned i = 0; i < type.precision; i++)
        limit *= 10;
    return limit - 1;
}

int sum_parts_append(const struct schema_column *column, const struct vector *values, uint32_t row,
                     uint64_t part, struct vector *out, bool *has_more)
{
    const bool is_exact = type_is_exact_number(column->type);
    __int128 sum = 0;

    /* Under the other rules, repeating a value changes nothing. */
    if (vector_is_null(values, row))
        return vector_append_null(out);
    if (column->rule != RULE_SUM || (!is_exact && part == 0))
        return vector_append_row(out, values, row);
    if (is_exact)
        memcpy(&sum, vector_fixed(values, row), sizeof sum);
    if (!is_exact || type_holds_sum(column->type, sum)) {
        sum = part == 0 ? sum : 0;
    } else {
        const unsigned __int128 largest = largest_value(column->type);
        const unsigned __int128 size = sum < 0 ? -(unsigned __int128)sum : (unsigned __int128)sum;
        const unsigned __int128 rest = part <= size / largest ? size - part * largest : 0;

        *has_more |= rest > largest;
        sum = (sum < 0 ? -1 : 1) * (__int128)MIN(rest, largest);
    }
    return vector_append_fixed(out, &sum); /* the low bytes */
}
