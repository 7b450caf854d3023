/* SPDX-License-Identifier: Apache-2.0 */
/* CREATE, ALTER and DROP VIEW. The query is only collected here; common/select parses it. */
#ifndef TG_COORDINATOR_PARSER_DDL_VIEW_H
#define TG_COORDINATOR_PARSER_DDL_VIEW_H

#include "common/expr/sql_lexer.h"
#include "coordinator/parser/ddl.h"

/* At the first token. Consumes nothing. */
bool ddl_view_is_statement(const struct sql_lexer *lexer);
/* From the first token. Returns lexer->err. */
int ddl_view_parse(struct sql_lexer *lexer, struct ddl *ddl);

#endif
