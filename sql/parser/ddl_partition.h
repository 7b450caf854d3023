/* SPDX-License-Identifier: Apache-2.0 */
/* Parses partition clauses into stmt->partitions. Errors are sticky in the lexer. */
#ifndef TG_SQL_PARSER_DDL_PARTITION_H
#define TG_SQL_PARSER_DDL_PARTITION_H

#include "sql/expr/sql_lexer.h"
#include "sql/parser/statement.h"

/* [AUTO] PARTITION BY {RANGE | LIST} (columns) (definitions) */
int ddl_partition_parse_clause(struct sql_lexer *lexer, struct statement *stmt);
/* One definition, after PARTITION or PARTITIONS: a name and VALUES, or FROM ... TO ... INTERVAL. */
int ddl_partition_parse(struct sql_lexer *lexer, struct statement *stmt);
/* A name, or a list of names in parentheses. */
int ddl_partition_parse_names(struct sql_lexer *lexer, struct statement *stmt);

/* Applies a property whose name starts with DYNAMIC_PREFIX. */
int ddl_partition_set_property(struct sql_lexer *lexer, struct statement *stmt, const char *name,
                               const char *value);

#endif
