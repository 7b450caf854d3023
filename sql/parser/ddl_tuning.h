/* SPDX-License-Identifier: Apache-2.0 */
/* Clauses and properties that only tune Doris's storage. They do not change which rows are read, so
 * they are accepted, listed in the response, and not stored. */
#ifndef TG_SQL_PARSER_DDL_TUNING_H
#define TG_SQL_PARSER_DDL_TUNING_H

#include "sql/expr/sql_lexer.h"
#include "sql/parser/statement.h"

/* Adds an entry to stmt->no_effect, unless it is already there or the list is full. */
void ddl_no_effect(struct statement *stmt, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* The same for a warning that is a whole sentence. Its period tells clients to show it as it is. */
void ddl_warn(struct statement *stmt, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

bool ddl_tuning_is_property(const char *name);
/* Consumes PROPERTIES (...) if it starts here, and lists its names unless `stmt` is NULL. */
void ddl_tuning_list_properties(struct sql_lexer *lexer, struct statement *stmt);
/* Consumes CLUSTER BY, ORDER BY or ROLLUP. False if none starts here. */
bool ddl_tuning_take_clause(struct sql_lexer *lexer, struct statement *stmt);

#endif
