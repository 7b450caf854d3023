/* SPDX-License-Identifier: Apache-2.0 */
/* Executes a query with its subqueries, views, UNIONs and joins. Performs no I/O. */
#ifndef TG_COMMON_SELECT_QUERY_H
#define TG_COMMON_SELECT_QUERY_H

#include "common/select/select.h"

/* Like dml_run_select(). `tables` is parallel to the statement's, and unused for views. Only tables
 * without a scan can be joined, except in a dry run. If output->rows is NULL, no table is read. */
bool dml_run_query(struct dml_context *ctx, const struct dml_statement *statement,
                   const struct dml_table *tables, const struct dml_output *output);

typedef void dml_visitor(void *data, const struct dml_select *select,
                         const struct dml_table *source);
/* The same, but first calls `visit`, with the output's data, for each use of a select that has a valid source. */
bool dml_visit_query(struct dml_context *ctx, const struct dml_statement *statement,
                     const struct dml_table *tables, const struct dml_output *output,
                     dml_visitor *visit);
/* Turns the context's error into that of a view whose tables or columns have changed. */
void dml_blame_view(struct dml_context *ctx, const struct dml_table_name *view);

#endif
