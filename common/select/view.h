/* SPDX-License-Identifier: Apache-2.0 */
/* A view is the text of a query. A statement that names it parses that text as a subquery. */
#ifndef TG_COMMON_SELECT_VIEW_H
#define TG_COMMON_SELECT_VIEW_H

#include "common/proto/msg_view.h"
#include "common/select/query.h"

/* Makes the statement read the view wherever it names tables[table], also in views that are expanded
 * later. Appends the tables that the view reads, which may be views too. */
bool dml_expand_view(struct dml_context *ctx, struct dml_statement *statement, uint32_t table,
                     const struct view_def *view);

/* Parses the query of a new view, in the session's database. The statement borrows the text. Close it even
 * on failure. */
bool dml_parse_view(struct dml_context *ctx, struct slice text, struct dml_statement *statement);
/* Checks that statement, whose views are expanded, and completes the definition of a view in `db`.
 * view->query is the parsed text, and view->columns has only names or is empty. Both are replaced. */
bool dml_define_view(struct dml_context *ctx, const struct dml_statement *statement,
                     const struct dml_table *tables, const char *db, struct view_def *view);

#endif
