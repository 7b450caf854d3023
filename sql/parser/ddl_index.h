/* SPDX-License-Identifier: Apache-2.0 */
/* Parses and prints the definitions of indexes. */
#ifndef TG_SQL_PARSER_DDL_INDEX_H
#define TG_SQL_PARSER_DDL_INDEX_H

#include "sql/expr/sql_lexer.h"
#include "sql/parser/statement.h"

#define DDL_BLOOM_PROPERTY "bloom_filter_columns"

/* [IF [NOT] EXISTS] name, into stmt->index. */
int ddl_index_parse_name(struct sql_lexer *lexer, struct statement *stmt);
/* Consumes MySQL's USING BTREE or USING HASH. False if USING does not follow. */
bool ddl_index_take_method(struct sql_lexer *lexer);
/* (terms) [USING method] [PROPERTIES (...)] [COMMENT text], into stmt->indexes. CREATE TABLE lists an
 * index that cannot be built as having no effect; other statements fail. If stmt->index is "", it is set
 * to a name made from the first term. */
int ddl_index_parse_definition(struct sql_lexer *lexer, struct statement *stmt);
/* The same for one column, as if it were written. */
void ddl_index_add_column(struct sql_lexer *lexer, struct statement *stmt, const char *column);
/* Adds an index for each column in the value of DDL_BLOOM_PROPERTY. */
int ddl_index_parse_bloom_columns(struct sql_lexer *lexer, struct statement *stmt,
                                  const char *columns);
/* Checks stmt->indexes against stmt->schema and replaces their column names with ids. statement_parse does this
 * only for CREATE TABLE. Compiles patterns, so it must not run on the event loop. Returns 0, TG_SYNTAX,
 * TG_INVALID, TG_UNSUPPORTED, TG_TOO_LARGE or TG_NOMEM. */
int ddl_index_resolve(struct statement *stmt, struct tg_errmsg *msg);
/* Appends the terms of a resolved index, with the schema's column names. */
void ddl_index_print_terms(const struct index_def *index, const struct schema *schema,
                           struct buf *out);

#endif
