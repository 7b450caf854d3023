/* SPDX-License-Identifier: Apache-2.0 */
/* The grammar of queries. Private to this module. */
#ifndef TG_SQL_SELECT_QUERY_PARSER_H
#define TG_SQL_SELECT_QUERY_PARSER_H

#include "sql/select/parser.h"

/* Accepts NULL after an error. */
bool add_input(struct parser *p, struct sql_select *to, const struct sql_select *input);
/* Sets statement->selects. */
void parse_query(struct parser *p);

#endif
