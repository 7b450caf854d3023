/* SPDX-License-Identifier: Apache-2.0 */
/* Lets ORDER BY with a small LIMIT skip most rows of a stored table. Private to this module. */
#ifndef TG_SQL_SELECT_SORT_BOUND_H
#define TG_SQL_SELECT_SORT_BOUND_H

#include "sql/select/select_plan.h"

/* The column of the table by which the plan sorts first, if a bound on it is likely to pay; otherwise -1. */
int sort_bound_column(const struct select_plan *plan, const struct sql_select *select,
                      const struct sql_source_table *table);

struct sort_bound {
    /* The scan's condition, narrowed so that it keeps at least the rows up to the sorter's limit, and their
     * ties. */
    const struct sql_node *where;
    bool has_ties; /* some of those rows are known to be equal in that column */
};

/* Reads that column of the rows that `scan` selects. Errors are reported with sql_fail(). */
struct sort_bound sort_bound_find(struct sql_context *ctx, struct sql_builder *builder,
                                  const struct sql_source_table *table, const struct sql_scan *scan,
                                  const struct sorter *sorter, uint32_t column);

#endif
