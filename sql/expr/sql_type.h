/* SPDX-License-Identifier: Apache-2.0 */
/* The syntax of types, shared by column definitions and CAST. */
#ifndef TG_SQL_EXPR_SQL_TYPE_H
#define TG_SQL_EXPR_SQL_TYPE_H

#include "common/types/type_tree.h"
#include "sql/expr/sql_lexer.h"

/* Consumes a type such as DECIMAL(15,2), without validating its parameters. Returns lexer->err. */
int sql_type_parse(struct sql_lexer *lexer, struct column_type *type);
/* Also accepts ARRAY, MAP and STRUCT. For those, sets *tree, which the caller frees, and *count. */
int sql_type_parse_tree(struct sql_lexer *lexer, struct column_type *type, struct type_node **tree,
                        uint32_t *count);
/* Consumes a length, precision or scale. Returns 0 after an error. */
uint32_t sql_type_parameter(struct sql_lexer *lexer, const char *what, uint32_t max);

#endif
