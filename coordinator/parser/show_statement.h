/* SPDX-License-Identifier: Apache-2.0 */
/* The SHOW statements that list the catalog. Each is a projection of a table of information_schema.
 * Thread-safe. */
#ifndef TG_COORDINATOR_PARSER_SHOW_STATEMENT_H
#define TG_COORDINATOR_PARSER_SHOW_STATEMENT_H

#include "coordinator/parser/ddl.h"

struct show_form {
    const char *keywords; /* after SHOW [FULL]; alternatives are separated by '|' */
    /* What it lists the contents of: DDL_SHOW_DATABASES the server, DDL_SHOW_TABLES a database, and the
     * other two a table. */
    enum ddl_kind kind;
    const char *source; /* the table; NULL if the result is always empty */
    const char *like;   /* the source's column to which LIKE applies */
    /* "Heading=SOURCE_COLUMN,...", where the second part may be left out if it differs only in case. A
     * heading that ends in '_' is followed by the name of the database. */
    const char *columns;
    const char *full_columns; /* after FULL; NULL for the same */
};

/* Parses what follows SHOW [FULL], and sets ddl->show. Returns false, and consumes nothing, if the first
 * word starts none of these statements. Errors are in the lexer. */
bool show_statement_parse(struct sql_lexer *lexer, struct ddl *ddl);

/* The result of most SHOW statements can be filtered like a table. Returns the offset of the WHERE, ORDER BY
 * or LIMIT that does so, or 0. The text before it is a complete statement. Reads only a few tokens. */
size_t show_statement_find_filter(struct slice text);

#endif
