/* SPDX-License-Identifier: Apache-2.0 */
/* The functions that Lemon generates from sql_grammar.y. Private to this module. */
#ifndef TG_SQL_EXPR_SQL_PARSER_H
#define TG_SQL_EXPR_SQL_PARSER_H

#include "sql/expr/sql_tree.h"

void *sql_grammarAlloc(void *(*allocate)(size_t));
void sql_grammarFree(void *parser, void (*release)(void *));
/* Token 0 ends the input. */
void sql_grammar(void *parser, int token, struct sql_node *value, struct sql_builder *b);

#endif
