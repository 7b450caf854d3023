/* SPDX-License-Identifier: Apache-2.0 */
/* Statements on users and grants. No error message quotes a password.
 * The functions parse what follows the keywords in their comment, and return lexer->err. */
#ifndef TG_SQL_PARSER_STATEMENT_USER_H
#define TG_SQL_PARSER_STATEMENT_USER_H

#include "sql/expr/sql_lexer.h"
#include "sql/parser/statement.h"

/* CREATE USER, ALTER USER, DROP USER, GRANT, REVOKE */
int statement_user_parse(struct sql_lexer *lexer, enum user_action action, struct statement *stmt);
/* SET PASSWORD */
int statement_user_parse_set_password(struct sql_lexer *lexer, struct statement *stmt);
/* SHOW CREATE USER */
int statement_user_parse_show_create(struct sql_lexer *lexer, struct statement *stmt);
/* SHOW [ALL] GRANTS */
int statement_user_parse_show_grants(struct sql_lexer *lexer, struct statement *stmt);

/* name [@ '%'] */
int statement_parse_user_name(struct sql_lexer *lexer, char name[NAME_BYTES]);

#endif
