/* SPDX-License-Identifier: Apache-2.0 */
/* Passes parts of a condition to a table, or to the source of a subquery or join, so that it reads fewer rows. The whole
 * condition is still applied where it is written, so any part may be left out. Private to this module. */
#ifndef TG_SQL_SELECT_PUSHDOWN_H
#define TG_SQL_SELECT_PUSHDOWN_H

#include "sql/select/select.h"

struct pushdown {
    struct sql_context *ctx;
    struct sql_builder *builder; /* takes the new nodes */
    /* Where the names of the condition are resolved. */
    const struct sql_select *select;
    const struct sql_source_table *from;
    /* Column first + i of `from`, for i < count, has the values of column map[i] of `to`, unless that
     * is -1. Without a map, it has those of column i. */
    const struct sql_source_table *to;
    uint32_t first, count;
    const int *map;
};

/* Returns `where` AND those parts of `condition` that can be evaluated on `to`. Either may be NULL. */
const struct sql_node *pushdown_add(const struct pushdown *p, const struct sql_node *where,
                                    const struct sql_node *condition);
/* Whether the node is this operator with two operands or, for AND and OR, more. */
bool pushdown_is_call(const struct sql_node *node, const char *name);
/* Whether the node has the same value for all rows, and has no set. */
bool pushdown_is_constant(const struct sql_node *node);

#endif
