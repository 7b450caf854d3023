/* SPDX-License-Identifier: Apache-2.0 */
/* Tools that read information_schema rely on rules of MySQL that do not apply to stored tables. No I/O; any
 * thread. */
#ifndef TG_COORDINATOR_SERVE_STATEMENT_SQL_LENIENT_H
#define TG_COORDINATOR_SERVE_STATEMENT_SQL_LENIENT_H

#include "sql/select/statement.h"

/* Rewrites the statement so that:
 *   - comparing a column with strings ignores case, as in IS_NULLABLE = 'yes', except for the names of
 *     databases, tables, partitions and users, and for labels;
 *   - a selected column need not be in GROUP BY, unless sql_mode has ONLY_FULL_GROUP_BY. */
bool sql_make_lenient(struct sql_context *ctx, struct sql_statement *statement);

#endif
