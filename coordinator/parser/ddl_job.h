/* SPDX-License-Identifier: Apache-2.0 */
/* The statements of Routine Load, Broker Load and exports. All functions return lexer->err. */
#ifndef TG_COORDINATOR_PARSER_DDL_JOB_H
#define TG_COORDINATOR_PARSER_DDL_JOB_H

#include "common/expr/sql_lexer.h"
#include "coordinator/parser/ddl.h"

/* Each continues after the keywords of its row in statement_list.h. */
int ddl_job_parse_create(struct sql_lexer *lexer, struct ddl *ddl);
int ddl_job_parse_alter(struct sql_lexer *lexer, struct ddl *ddl);
int ddl_job_parse_show(struct sql_lexer *lexer, enum load_job_kind kind, struct ddl *ddl);
int ddl_job_parse_load(struct sql_lexer *lexer, struct ddl *ddl);
int ddl_job_parse_show_load(struct sql_lexer *lexer, struct ddl *ddl);
int ddl_job_parse_create_export(struct sql_lexer *lexer, struct ddl *ddl);
int ddl_job_parse_alter_export(struct sql_lexer *lexer, struct ddl *ddl);
int ddl_job_parse_control(struct sql_lexer *lexer, enum load_job_kind kind,
                          enum load_job_state state, struct ddl *ddl);

#endif
