/* SPDX-License-Identifier: Apache-2.0 */
/* A hash join of two derived tables, itself a derived table. One side is held in memory, so this is meant
 * for information_schema. Private to this module. */
#ifndef TG_SQL_SELECT_JOIN_H
#define TG_SQL_SELECT_JOIN_H

#include "sql/select/select.h"

enum { JOIN_PAIRS_MAX = 10 * 1000 * 1000 /* that the joins of one statement may compare */ };

/* A zeroed join may be passed to hash_join_close. An open join must stay at the same address. */
struct join {
    struct sql_source_table table; /* the left side's columns, then the right side's */
    struct sql_context *ctx;
    const struct sql_select *select;
    const struct sql_source_table *sides[2];
    struct sql_source_column *columns;
    struct sql_origin *origins;
    uint32_t *star;
    struct sql_tree tree;
    const struct sql_node *on; /* also for USING; may be NULL */
};

/* Borrows the arguments. Close the join even on failure. */
bool hash_join_open(struct sql_context *ctx, struct join *join, const struct sql_select *select,
                    const struct sql_source_table *left, const struct sql_source_table *right);
void hash_join_close(struct join *join);

#endif
