/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the expressions of docs/reference/expressions.md. Thread-safe. */
#ifndef TG_SQL_EXPR_SQL_PARSE_H
#define TG_SQL_EXPR_SQL_PARSE_H

#include "sql/expr/sql_tree.h"

enum { SQL_EXPRESSION_BYTES_MAX = 16 * 1024 * 1024 };

/* If `used` is not NULL, a comma outside parentheses also ends the expression, and *used is its
 * offset. Returns 0, TG_SYNTAX, TG_INVALID, TG_UNSUPPORTED or TG_NOMEM; then *tree is empty. */
int sql_parse_expression(const char *text, size_t *used, struct sql_tree *tree,
                         struct tg_errmsg *msg);
/* The same for the whole text, followed by sql_refuse_double_quotes. */
int sql_parse_precommit_condition(const char *text, struct sql_tree *tree, struct tg_errmsg *msg);
/* Fails the lexer if an expression so far has a string in double quotes. This is for queries of precommitted
 * transactions: standard SQL quotes names that way, and a check of "v" IS NULL would pass every row. */
void sql_refuse_double_quotes(struct sql_builder *b);

#define SQL_ENGINE_HINT "read the tables with DuckDB or Spark instead (see docs/guide/sql.md)"

/* Consumes one expression of a statement, up to the first token that cannot continue it. Also
 * accepts `name.*`, as a column with an empty name. Returns NULL after an error. */
const struct sql_node *sql_parse_next(struct sql_builder *b);
/* Whether the token is a keyword that begins or continues a clause, and so is not a name. */
bool sql_at_reserved_word(const struct sql_lexer *lexer);
/* Whether `name` can be written as a function's name without backquotes. */
bool sql_is_function_word(const char *name);
/* Writes "@name" for the token after an @, without consuming it. */
void sql_user_variable_name(struct sql_lexer *lexer, char *name, size_t size);

#endif
