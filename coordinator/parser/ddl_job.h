/* SPDX-License-Identifier: Apache-2.0 */
/* The statements of Routine Load, Broker Load and exports. All functions return lexer->err. */
#ifndef TG_COORDINATOR_PARSER_DDL_JOB_H
#define TG_COORDINATOR_PARSER_DDL_JOB_H

#include "common/expr/sql_lexer.h"
#include "coordinator/parser/ddl.h"

/* Each continues after the words in its comment. */
int ddl_job_parse_create(struct sql_lexer *lexer, struct ddl *ddl);        /* CREATE ROUTINE */
int ddl_job_parse_alter(struct sql_lexer *lexer, struct ddl *ddl);         /* ALTER ROUTINE */
int ddl_job_parse_show_routine(struct sql_lexer *lexer, struct ddl *ddl);  /* SHOW [ALL] ROUTINE */
int ddl_job_parse_load(struct sql_lexer *lexer, struct ddl *ddl);          /* LOAD */
int ddl_job_parse_show_load(struct sql_lexer *lexer, struct ddl *ddl);     /* SHOW LOAD */
int ddl_job_parse_create_export(struct sql_lexer *lexer, struct ddl *ddl); /* CREATE EXPORT */
int ddl_job_parse_alter_export(struct sql_lexer *lexer, struct ddl *ddl);  /* ALTER EXPORT */
int ddl_job_parse_show_export(struct sql_lexer *lexer, struct ddl *ddl);   /* SHOW [ALL] EXPORT */
/* PAUSE, RESUME, STOP or CANCEL */
int ddl_job_parse_control(struct sql_lexer *lexer, enum load_job_state state, struct ddl *ddl);

#endif
