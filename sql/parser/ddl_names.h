/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the statements that drop, rename and replace tables and views. Each function starts after the
 * keyword in its name, and returns lexer->err. */
#ifndef TG_SQL_PARSER_DDL_NAMES_H
#define TG_SQL_PARSER_DDL_NAMES_H

#include "sql/expr/sql_lexer.h"
#include "sql/parser/statement.h"

/* DROP TABLE [IF EXISTS] a [, b ...] [RESTRICT | CASCADE] [FORCE] */
int ddl_names_parse_drop_table(struct sql_lexer *lexer, struct statement *stmt);
/* DROP VIEW [IF EXISTS] a [, b ...] [RESTRICT | CASCADE] */
int ddl_names_parse_drop_view(struct sql_lexer *lexer, struct statement *stmt);
/* RENAME TABLE a TO b [, c TO d ...] */
int ddl_names_parse_rename(struct sql_lexer *lexer, struct statement *stmt);
/* ALTER TABLE a RENAME [TO | AS] b */
int ddl_names_parse_alter_rename(struct sql_lexer *lexer, struct statement *stmt);
/* ALTER TABLE a REPLACE WITH TABLE b [PROPERTIES ("swap" = "true" | "false")] [FORCE] */
int ddl_names_parse_alter_replace(struct sql_lexer *lexer, struct statement *stmt);

#endif
