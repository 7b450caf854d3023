/* SPDX-License-Identifier: Apache-2.0 */
/* Parses `RENAME [TO] name`, or a comma-separated list of the column clauses of ALTER TABLE:
 *
 *   ADD COLUMN [IF NOT EXISTS] { definition [FIRST | AFTER name] | (definition, ...) }
 *   DROP COLUMN [IF EXISTS] name
 *   RENAME COLUMN name [TO] name
 *   MODIFY COLUMN { definition [FIRST | AFTER name] | name COMMENT 'text' } */
#ifndef TG_COORDINATOR_PARSER_DDL_ALTER_H
#define TG_COORDINATOR_PARSER_DDL_ALTER_H

#include "common/expr/sql_lexer.h"
#include "coordinator/parser/ddl.h"

/* The caller has consumed the first keyword, which `action` stands for. Returns lexer->err. */
int ddl_alter_parse(struct sql_lexer *lexer, enum column_action action, struct ddl *ddl);

#endif
