/* SPDX-License-Identifier: Apache-2.0 */
/* Executes a query with its subqueries, views, UNIONs and joins. Performs no I/O. */
#ifndef TG_SQL_SELECT_QUERY_H
#define TG_SQL_SELECT_QUERY_H

#include "sql/select/select.h"

/* Like sql_run_select(). `tables` is parallel to the statement's, and unused for views. Only tables
 * without a scan can be joined, except in a dry run. If output->rows is NULL, no table is read. */
bool sql_run_query(struct sql_context *ctx, const struct sql_statement *statement,
                   const struct sql_source_table *tables, const struct sql_output *output);

typedef void sql_visitor(void *data, const struct sql_select *select,
                         const struct sql_source_table *source);
/* The same, but first calls `visit`, with the output's data, for each use of a select that has a valid source. */
bool sql_visit_query(struct sql_context *ctx, const struct sql_statement *statement,
                     const struct sql_source_table *tables, const struct sql_output *output,
                     sql_visitor *visit);
/* Turns the context's error into that of a view whose tables or columns have changed. */
void sql_blame_view(struct sql_context *ctx, const struct sql_table_name *view);

#endif
