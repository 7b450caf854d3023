/* SPDX-License-Identifier: Apache-2.0 */
/* The grammar of the statements that add rows. Private to this module. */
#ifndef TG_SQL_SELECT_INSERT_STATEMENT_H
#define TG_SQL_SELECT_INSERT_STATEMENT_H

#include "sql/select/parser.h"

/* INSERT, REPLACE, CREATE TABLE … SELECT or LOAD DATA, from its first word. */
void parse_insert(struct parser *p);

#endif
