/* SPDX-License-Identifier: Apache-2.0 */
/* Parses a column definition, following the columnDef rule of Doris's grammar:
 *
 *   name type [KEY] [[NOT] NULL] [DEFAULT value | AUTO_INCREMENT[(start)]] [COMMENT 'text']
 *
 * As in MySQL, the attributes may come in any order. */
#ifndef TG_COORDINATOR_SQL_DDL_COLUMN_H
#define TG_COORDINATOR_SQL_DDL_COLUMN_H

#include "common/expr/sql_lexer.h"
#include "common/model/schema.h"

/* Appends the column to the schema, stopping at ',' or ')'. Returns lexer->err. */
int ddl_column_parse(struct sql_lexer *lexer, struct schema *schema);

#endif
