/* SPDX-License-Identifier: Apache-2.0 */
/* The first step for every statement: its leading keywords choose its parser. Those that concern only a
 * connection are parsed here in full. Thread-safe. */
#ifndef TG_SQL_PARSER_SESSION_STATEMENT_H
#define TG_SQL_PARSER_SESSION_STATEMENT_H

#include "sql/parser/show_statement.h"
#include "sql/parser/transaction_statement.h"
#include "sql/parser/warnings.h"

enum { SESSION_ASSIGNMENTS_MAX = 32, SESSION_SET_BYTES_MAX = 16384 };

struct session_statement {
    enum session_statement_kind kind;
    enum statement_effect effect;
    bool commits_first; /* it ends the session's transaction, as DDL does */
    struct statement_form form;
    struct transaction_statement transaction;
    char db[NAME_BYTES];                   /* USE */
    uint64_t id;                           /* KILL */
    char user[NAME_BYTES];                 /* KILL USER */
    char pattern[STATEMENT_PATTERN_BYTES]; /* SHOW VARIABLES and STATUS */
    bool only_errors, only_count;          /* SHOW WARNINGS */
    struct show_filter filter;
    /* SET: the names of user variables ("@name") or existing system variables, and a SELECT whose columns are
     * their new values. */
    uint32_t name_count;
    char names[SESSION_ASSIGNMENTS_MAX][NAME_BYTES];
    struct buf select;
};

/* Returns 0, TG_SYNTAX, TG_INVALID, TG_UNSUPPORTED, TG_NOT_FOUND, TG_TOO_LARGE or TG_NOMEM. The
 * caller always closes `select`. */
int session_statement_parse(struct slice text, struct session_statement *statement,
                            struct tg_errmsg *msg);

#endif
