/* SPDX-License-Identifier: Apache-2.0 */
/* Parses `RENAME [TO] name`, or a comma-separated list of the column clauses of ALTER TABLE:
 *
 *   ADD COLUMN [IF NOT EXISTS] { definition [FIRST | AFTER name] | (definition, ...) }
 *   DROP COLUMN [IF EXISTS] name
 *   RENAME COLUMN name [TO] name
 *   MODIFY COLUMN { definition [FIRST | AFTER name] | name COMMENT 'text' }
 *   CHANGE COLUMN name definition [FIRST | AFTER name]
 *   ALTER COLUMN name DROP DEFAULT
 *
 * As in MySQL, COLUMN is optional except after RENAME. */
#ifndef TG_SQL_PARSER_DDL_ALTER_H
#define TG_SQL_PARSER_DDL_ALTER_H

#include "sql/expr/sql_lexer.h"
#include "sql/parser/statement.h"

enum alter_clause {
    CLAUSE_ADD,
    CLAUSE_DROP,
    CLAUSE_RENAME,
    CLAUSE_MODIFY,
    CLAUSE_CHANGE,
    CLAUSE_ALTER
};

/* The caller has consumed the first keyword, which `clause` stands for. Returns lexer->err. */
int ddl_alter_parse(struct sql_lexer *lexer, enum alter_clause clause, struct statement *stmt);

/* Completes the types in stmt->change, in the dialect of the table that has `schema`. The change must
 * not be proposed without this. */
void ddl_alter_choose_dialect(struct statement *stmt, const struct schema *schema);
/* Sets stmt->timestamp_column if a column of the schema becomes a TIMESTAMP, or ceases to be one. */
void ddl_alter_find_timestamp(struct statement *stmt, const struct schema *schema);

#endif
