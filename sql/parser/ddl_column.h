/* SPDX-License-Identifier: Apache-2.0 */
/* Parses a column definition, following the columnDef rule of Doris's grammar:
 *
 *   name type [KEY] [[NOT] NULL] [DEFAULT value | AUTO_INCREMENT[(start)]] [COMMENT 'text']
 *
 * As in MySQL, the attributes may come in any order. ddl_mysql.h has those that only MySQL knows. */
#ifndef TG_SQL_PARSER_DDL_COLUMN_H
#define TG_SQL_PARSER_DDL_COLUMN_H

#include "common/catalog/schema_change.h"
#include "sql/parser/ddl_mysql.h"

/* The rule of a column without an aggregation type, until ddl_column_resolve_rules. */
enum { RULE_UNSPECIFIED = RULE_END };

/* Appends the column to stmt->schema, stopping at ',' or ')'. *form starts as zero. Returns lexer->err. */
int ddl_column_parse(struct sql_lexer *lexer, struct statement *stmt, struct column_form *form);
/* Parses what follows COLUMN in ALTER TABLE, up to the position. change->action must be set, and may
 * become COLUMN_COMMENT. `change` is in stmt->change, which owns it even after an error. */
int ddl_column_parse_change(struct sql_lexer *lexer, struct statement *stmt,
                            struct column_change *change);
/* For a table without a key clause: if a column has an aggregation type, makes those before it an
 * AGGREGATE key and returns true. */
bool ddl_column_infer_aggregate(struct schema *schema);
/* Completes the rules of the columns once the key is known. `sequence` names the sequence column, or is "". */
int ddl_column_resolve_rules(struct sql_lexer *lexer, struct schema *schema, const char *sequence);
/* Appends the hidden sequence column. `type` is SQL text. */
int ddl_column_add_sequence(struct sql_lexer *lexer, struct schema *schema, const char *type);

/* Parses the name of a column that is not yet in indexes[0..*count), and appends its index. */
int ddl_column_parse_name(struct sql_lexer *lexer, const struct schema *schema, uint32_t *indexes,
                          uint32_t *count, uint32_t max);

#endif
