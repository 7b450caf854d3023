/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the part of CREATE TABLE that follows the table name. */
#ifndef TG_SQL_PARSER_DDL_TABLE_H
#define TG_SQL_PARSER_DDL_TABLE_H

#include "sql/expr/sql_lexer.h"
#include "sql/parser/statement.h"

/* Fills schema, distribution, properties. Returns lexer->err. */
int ddl_table_parse(struct sql_lexer *lexer, struct statement *stmt);
/* Parses ("name" = "value", ...) for CREATE TABLE or ALTER TABLE. Returns lexer->err. */
int ddl_table_parse_properties(struct sql_lexer *lexer, struct statement *stmt);

/* Parses what follows DISTRIBUTED. Returns lexer->err. */
int ddl_table_parse_distribution(struct sql_lexer *lexer, struct statement *stmt);

#endif
