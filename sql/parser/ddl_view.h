/* SPDX-License-Identifier: Apache-2.0 */
/* CREATE and ALTER VIEW. The query is only collected here; sql/select parses it. */
#ifndef TG_SQL_PARSER_DDL_VIEW_H
#define TG_SQL_PARSER_DDL_VIEW_H

#include "sql/expr/sql_lexer.h"
#include "sql/parser/statement.h"

/* Starts again at the first token, as its last keyword may begin a clause. Returns lexer->err. */
int ddl_view_parse(struct sql_lexer *lexer, struct statement *stmt);

#endif
