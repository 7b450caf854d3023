/* SPDX-License-Identifier: Apache-2.0 */
/* Statements on users and grants. No error message quotes a password.
 * The functions parse what follows the keywords in their comment, and return lexer->err. */
#ifndef TG_COORDINATOR_PARSER_DDL_USER_H
#define TG_COORDINATOR_PARSER_DDL_USER_H

#include "common/expr/sql_lexer.h"
#include "coordinator/parser/ddl.h"

/* CREATE USER, ALTER USER, DROP USER, GRANT, REVOKE */
int ddl_user_parse(struct sql_lexer *lexer, enum user_action action, struct ddl *ddl);
/* SET PASSWORD */
int ddl_user_parse_set_password(struct sql_lexer *lexer, struct ddl *ddl);
/* SHOW CREATE USER */
int ddl_user_parse_show_create(struct sql_lexer *lexer, struct ddl *ddl);
/* SHOW [ALL] GRANTS */
int ddl_user_parse_show_grants(struct sql_lexer *lexer, struct ddl *ddl);

/* name [@ '%'] */
int ddl_parse_user_name(struct sql_lexer *lexer, char name[NAME_BYTES]);

#endif
