/* SPDX-License-Identifier: Apache-2.0 */
/* The Iceberg type of a column, and the changes of a column that exported files survive. The rules
 * are those of "Schema Evolution" in the Iceberg specification, for format version 2. Pure.
 *
 * An export rewrites files by these rules, and the state machine refuses statements by them. A
 * different result therefore needs a new feature level. */
#ifndef TG_COMMON_CATALOG_ICEBERG_TYPE_H
#define TG_COMMON_CATALOG_ICEBERG_TYPE_H

#include "common/catalog/schema.h"

/* The Iceberg name of a type that is not nested, without the parameters of a decimal. */
const char *iceberg_type_name(struct column_type type);
/* Whether a field can change between the types and keep its id. If a restore has narrowed the type
 * within one of Iceberg's, the values that no longer fit are changes like any other. */
bool iceberg_type_promotes(struct column_type from, struct column_type to);
/* Whether readers get the column's values from files that have the column in the type `stored`.
 * Ignores the elements of a nested type. */
bool iceberg_type_gives_values(struct column_type stored, const struct schema_column *column);
/* Whether files may lack the column, so that readers get NULL for it. */
bool iceberg_type_may_be_absent(const struct schema_column *column);
/* Whether an element of a nested type can change to `type`. `old` is the element's type as an
 * Iceberg schema has it, such as "decimal(9, 2)". */
bool iceberg_type_promotes_element(struct slice old, struct column_type type);
/* Whether a nested type only gains fields and promotes elements. Neither tree is NULL. */
bool iceberg_type_promotes_tree(const struct type_node *from, const struct type_node *to);

#endif
