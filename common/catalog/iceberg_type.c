/* SPDX-License-Identifier: Apache-2.0 */
/* Compares types as Iceberg sees them. */
#include "common/catalog/iceberg_type.h"

#include <stdio.h>
#include <string.h>

#include "common/types/type_widen.h"

const char *iceberg_type_name(struct column_type type)
{
    static const char *const names[TYPE_KIND_LAST + 1] = {
        [TYPE_BOOLEAN] = "boolean",  [TYPE_TINYINT] = "int",       [TYPE_SMALLINT] = "int",
        [TYPE_INT] = "int",          [TYPE_BIGINT] = "long",       [TYPE_FLOAT] = "float",
        [TYPE_DOUBLE] = "double",    [TYPE_DECIMAL] = "decimal",   [TYPE_DATE] = "date",
        [TYPE_VARBINARY] = "binary", [TYPE_DATETIME] = "timestamp"};

    return names[type.kind] != NULL ? names[type.kind] : "string";
}

bool iceberg_type_promotes(struct column_type from, struct column_type to)
{
    if (type_equal(from, to))
        return true;
    if (from.kind == TYPE_DECIMAL && to.kind == TYPE_DECIMAL)
        return from.scale == to.scale && from.precision <= to.precision;
    if (strcmp(iceberg_type_name(from), iceberg_type_name(to)) == 0)
        return type_widens(from, to) || type_widens(to, from);
    return (to.kind == TYPE_BIGINT || to.kind == TYPE_DOUBLE) && type_widens(from, to) &&
           from.kind != TYPE_DECIMAL;
}

/* A sum depends on the type in which it is read. */
bool iceberg_type_gives_values(struct column_type stored, const struct schema_column *column)
{
    return (column->rule == RULE_SUM ? type_equal : iceberg_type_promotes)(stored, column->type);
}

bool iceberg_type_may_be_absent(const struct schema_column *column)
{
    return column->nullable && !column->has_initial;
}

/* Unlike a column, an element is not promoted from float to double. It keeps its decimal digits when it
 * widens, whereas a reader of the old files would keep its binary ones. */
bool iceberg_type_promotes_element(struct slice old, struct column_type type)
{
    char name[TYPE_TEXT_MAX];

    if (type.kind != TYPE_DECIMAL)
        return slice_equal_str(old, iceberg_type_name(type)) ||
               (type.kind == TYPE_BIGINT && slice_equal_str(old, "int"));
    for (unsigned precision = 1; precision <= type.precision; precision++) {
        snprintf(name, sizeof name, "decimal(%u, %u)", precision, type.scale);
        if (slice_equal_str(old, name))
            return true;
    }
    return false;
}

bool iceberg_type_promotes_tree(const struct type_node *from, const struct type_node *to)
{
    if (type_is_nested(from->type) || type_is_nested(to->type)) {
        for (uint32_t a = 1, b = 1; a < from->size; a += from[a].size, b += to[b].size)
            if (b == to->size || strcmp(from[a].name, to[b].name) != 0 ||
                !iceberg_type_promotes_tree(from + a, to + b))
                return false;
        return from->type.kind == to->type.kind;
    }
    if (from->type.kind == TYPE_DECIMAL)
        return to->type.kind == TYPE_DECIMAL && iceberg_type_promotes(from->type, to->type);
    return iceberg_type_promotes_element(slice_str(iceberg_type_name(from->type)), to->type);
}
