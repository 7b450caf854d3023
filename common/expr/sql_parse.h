/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the expressions of docs/expressions.md. Thread-safe. */
#ifndef TG_COMMON_EXPR_SQL_PARSE_H
#define TG_COMMON_EXPR_SQL_PARSE_H

#include "common/expr/sql_tree.h"

enum { SQL_EXPRESSION_BYTES_MAX = 1024 * 1024 };

/* If `used` is not NULL, a comma outside parentheses also ends the expression, and *used is its
 * offset. Returns 0, TG_SYNTAX, TG_INVALID, TG_UNSUPPORTED or TG_NOMEM; then *tree is empty. */
int sql_parse_expression(const char *text, size_t *used, struct sql_tree *tree,
                         struct tg_errmsg *msg);

#endif
