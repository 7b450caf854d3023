/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the statements that drop, rename and replace tables and views. Each function starts after the
 * keyword in its name, and returns lexer->err. */
#ifndef TG_COORDINATOR_PARSER_DDL_NAMES_H
#define TG_COORDINATOR_PARSER_DDL_NAMES_H

#include "common/expr/sql_lexer.h"
#include "coordinator/parser/ddl.h"

/* DROP TABLE [IF EXISTS] a [, b ...] [RESTRICT | CASCADE] [FORCE] */
int ddl_names_parse_drop_table(struct sql_lexer *lexer, struct ddl *ddl);
/* DROP VIEW [IF EXISTS] a [, b ...] [RESTRICT | CASCADE] */
int ddl_names_parse_drop_view(struct sql_lexer *lexer, struct ddl *ddl);
/* RENAME TABLE a TO b [, c TO d ...] */
int ddl_names_parse_rename(struct sql_lexer *lexer, struct ddl *ddl);
/* ALTER TABLE a RENAME [TO | AS] b */
int ddl_names_parse_alter_rename(struct sql_lexer *lexer, struct ddl *ddl);
/* ALTER TABLE a REPLACE WITH TABLE b [PROPERTIES ("swap" = "true" | "false")] [FORCE] */
int ddl_names_parse_alter_replace(struct sql_lexer *lexer, struct ddl *ddl);

#endif
