/* SPDX-License-Identifier: Apache-2.0 */
/* CREATE and ALTER VIEW. The query is only collected here; common/select parses it. */
#ifndef TG_COORDINATOR_PARSER_DDL_VIEW_H
#define TG_COORDINATOR_PARSER_DDL_VIEW_H

#include "common/expr/sql_lexer.h"
#include "coordinator/parser/ddl.h"

/* Starts again at the first token, as its last keyword may begin a clause. Returns lexer->err. */
int ddl_view_parse(struct sql_lexer *lexer, struct ddl *ddl);

#endif
