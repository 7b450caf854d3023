/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the statements that concern only a connection, and classifies all others by their first
 * word. Thread-safe. */
#ifndef TG_COORDINATOR_PARSER_SESSION_STATEMENT_H
#define TG_COORDINATOR_PARSER_SESSION_STATEMENT_H

#include "coordinator/parser/ddl.h"

enum { SESSION_ASSIGNMENTS_MAX = 32, SESSION_SET_BYTES_MAX = 16384 };

enum session_statement_kind {
    STATEMENT_EMPTY,
    STATEMENT_READ,
    STATEMENT_WRITE, /* of rows: what a client would expect ROLLBACK to undo */
    STATEMENT_OTHER,
    STATEMENT_SET,
    STATEMENT_USE,
    STATEMENT_BEGIN,
    STATEMENT_COMMIT,
    STATEMENT_ROLLBACK,
    STATEMENT_KILL_QUERY,
    STATEMENT_KILL_CONNECTION,
    STATEMENT_SHOW_PROCESSLIST,
    STATEMENT_SHOW_VARIABLES,
    STATEMENT_SHOW_WARNINGS
};

struct session_statement {
    enum session_statement_kind kind;
    char db[NAME_BYTES];             /* USE */
    uint64_t id;                     /* KILL */
    char user[NAME_BYTES];           /* KILL USER */
    char pattern[DDL_PATTERN_BYTES]; /* SHOW VARIABLES */
    /* SET: the names of existing variables, and a SELECT whose columns are their new values. */
    uint32_t name_count;
    char names[SESSION_ASSIGNMENTS_MAX][NAME_BYTES];
    struct buf select;
};

/* Returns 0, TG_SYNTAX, TG_INVALID, TG_UNSUPPORTED or TG_NOMEM. The caller always closes `select`. */
int session_statement_parse(struct slice text, struct session_statement *statement,
                            struct tg_errmsg *msg);

#endif
