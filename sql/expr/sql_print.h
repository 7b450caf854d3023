/* SPDX-License-Identifier: Apache-2.0 */
/* Prints a syntax tree as text that sql_parse_expression reads as an equal tree, whatever its
 * names and literals contain. The text is for storing or sending a whole expression; to combine
 * expressions, build a tree (sql_tree.h). */
#ifndef TG_SQL_EXPR_SQL_PRINT_H
#define TG_SQL_EXPR_SQL_PRINT_H

#include "sql/expr/sql_tree.h"

enum { SQL_PRINTED_BYTES_MAX = 1024 * 1024 };

/* Returns the name to print for a column, valid until the next call. */
typedef const char *sql_renamer(void *ctx, const char *name);

/* `rename` may be NULL. Errors are sticky in out->err: TG_NOMEM, or TG_TOO_LARGE once the text has
 * exceeded SQL_PRINTED_BYTES_MAX. */
void sql_print(const struct sql_node *node, sql_renamer *rename, void *ctx, struct buf *out);
/* In single quotes. For a name, see ascii_backquote(). */
void sql_print_string(struct slice text, struct buf *out);

#endif
