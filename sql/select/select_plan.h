/* SPDX-License-Identifier: Apache-2.0 */
/* The operators of one SELECT, with all names resolved. Private to this module.
 *
 *   table -> [arguments -> groups, aggregates] -> result -> [distinct] -> [sorter] -> LIMIT */
#ifndef TG_SQL_SELECT_SELECT_PLAN_H
#define TG_SQL_SELECT_SELECT_PLAN_H

#include "sql/select/aggregate.h"
#include "sql/select/projection.h"
#include "sql/select/select.h"
#include "sql/select/sorter.h"

struct select_plan {
    uint32_t column_count;
    struct sql_source_column *columns;
    struct select_item {
        const struct sql_node *node; /* NULL if it comes from * */
        int column;                  /* of the table, or -1 for any other expression */
    } * items;

    bool matches_nothing; /* WHERE is false whatever the rows are */
    bool filters;         /* it applies WHERE itself, because the table cannot apply all of it */
    bool is_grouped;
    struct projection arguments; /* the group keys, then the arguments of each aggregate */
    struct row_set groups;
    uint32_t aggregate_count;
    struct aggregate *aggregates;
    /* Reads the table, or else the group keys followed by the aggregates. Computes the columns, then
     * any other sort keys. */
    struct projection result;
    struct row_set distinct;
    struct sorter sorter;
};

/* Borrows from the select and the table. `outer` is NULL, or as for sql_run_subquery(). Close the
 * plan even on failure. */
bool select_plan_open(struct sql_context *ctx, struct select_plan *plan,
                      const struct sql_select *select, const struct sql_source_table *table,
                      const struct sql_scan *outer, const struct sql_output *output);
void select_plan_close(struct sql_context *ctx, struct select_plan *plan);
/* Adds an output to an open projection of the rows of a join. */
bool select_bind_on_join(struct sql_context *ctx, struct projection *p,
                         const struct sql_source_table *join, const struct sql_node *node,
                         bool is_condition);

#endif
