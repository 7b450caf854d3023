/* SPDX-License-Identifier: Apache-2.0 */
/* The name that MariaDB's catalog gives a declared type: schema_column.mysql_type. Tools compare it with their
 * model, and some drop and add a column whose type seems to differ. */
#ifndef TG_SQL_PARSER_DDL_TYPE_NAME_H
#define TG_SQL_PARSER_DDL_TYPE_NAME_H

#include "common/catalog/schema.h"
#include "sql/expr/sql_lexer.h"

/* What a type's text says that its column_type does not. */
struct written_type {
    char word[16]; /* the first */
    uint32_t numbers[2], number_count;
    struct buf members; /* of an ENUM or a SET, quoted and separated by commas */
};

/* Reads the type at the current token, and consumes and checks nothing. */
void ddl_type_name_peek(struct sql_lexer *lexer, struct written_type *written);
/* Closes `written`. `parsed` is its type before widening. Returns the name, which the caller frees, or NULL if
 * MySQL has no such type. */
char *ddl_type_name_finish(struct written_type *written, struct column_type parsed,
                           bool is_unsigned, bool is_zerofill);

/* The numbers of information_schema.COLUMNS; -1 for NULL. */
struct type_sizes {
    int64_t characters, bytes, precision, scale, fraction;
    bool is_text;
};
/* The column must have a mysql_type. */
struct type_sizes ddl_type_name_sizes(const struct schema_column *column);

#endif
