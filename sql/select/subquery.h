/* SPDX-License-Identifier: Apache-2.0 */
/* Subqueries in expressions. They cannot refer to the outer query, so each runs once, before it, and its
 * result is written into the syntax tree: as constants, or as a set if it is large. Private to this module. */
#ifndef TG_SQL_SELECT_SUBQUERY_H
#define TG_SQL_SELECT_SUBQUERY_H

#include "sql/select/select.h"

/* Runs a select like sql_run_query(). */
typedef void subquery_runner(void *data, const struct sql_select *select,
                             const struct sql_output *output);

/* Evaluates the subqueries in the clauses of `select`, except those that have a value. Unless `reads`, they
 * are only checked, and have the value of an empty result. */
bool subquery_evaluate(struct sql_context *ctx, const struct sql_statement *statement,
                       const struct sql_select *select, bool reads, subquery_runner *run,
                       void *data);
/* Takes the values out of the tree. A statement that is repeated must not prune its reads by the old ones. */
void subquery_forget(const struct sql_statement *statement);

#endif
