/* SPDX-License-Identifier: Apache-2.0 */
/* A view is the text of a query. A statement that names it parses that text as a subquery. */
#ifndef TG_SQL_SELECT_VIEW_H
#define TG_SQL_SELECT_VIEW_H

#include "common/proto/msg_view.h"
#include "sql/select/query.h"

/* Makes the statement read the view wherever it names tables[table], also in views that are expanded
 * later. Appends the tables that the view reads, which may be views too. */
bool sql_expand_view(struct sql_context *ctx, struct sql_statement *statement, uint32_t table,
                     const struct view_def *view);

/* Parses the query of a new view, in the session's database. The statement borrows the text. Close it even
 * on failure. */
bool sql_parse_view(struct sql_context *ctx, struct slice text, struct sql_statement *statement);
/* Checks that statement, whose views are expanded, and completes the definition of a view in `db`.
 * view->query is the parsed text, and view->columns has only names or is empty. Both are replaced. */
bool sql_define_view(struct sql_context *ctx, const struct sql_statement *statement,
                     const struct sql_source_table *tables, const char *db, struct view_def *view);

#endif
