/* SPDX-License-Identifier: Apache-2.0 */
/* The first step for every statement: its leading keywords choose its parser. Those that concern only a
 * connection are parsed here in full. Thread-safe. */
#ifndef TG_COORDINATOR_PARSER_SESSION_STATEMENT_H
#define TG_COORDINATOR_PARSER_SESSION_STATEMENT_H

#include "common/operation/operation.h"
#include "coordinator/parser/ddl.h"
#include "coordinator/parser/transaction_statement.h"
#include "coordinator/parser/warnings.h"

enum { SESSION_ASSIGNMENTS_MAX = 32, SESSION_SET_BYTES_MAX = 16384 };

enum session_statement_kind {
    STATEMENT_EMPTY,
    STATEMENT_NO_EFFECT, /* succeeds at once, as one that is only a comment does */
    STATEMENT_SELECT,    /* this and the next: for dml_parse() */
    STATEMENT_DML_WRITE, /* INSERT and its relatives, UPDATE, DELETE */
    STATEMENT_OPERATION, /* for op_statement_parse() */
    STATEMENT_DDL,       /* for ddl_parse(), which also refuses unknown statements */
    STATEMENT_SET,       /* or DO, which assigns nothing */
    STATEMENT_USE,
    STATEMENT_TRANSACTION, /* BEGIN, COMMIT, LOCK TABLES and the like */
    STATEMENT_KILL_QUERY,
    STATEMENT_KILL_CONNECTION,
    STATEMENT_SHOW_PROCESSLIST,
    STATEMENT_SHOW_VARIABLES,
    STATEMENT_SHOW_STATUS,
    STATEMENT_SHOW_WARNINGS
};

enum statement_effect {
    STATEMENT_READS,       /* or changes only the session */
    STATEMENT_WRITES_ROWS, /* what a client would expect ROLLBACK to undo */
    STATEMENT_CHANGES      /* anything else */
};

struct session_statement {
    enum session_statement_kind kind;
    enum statement_effect effect;
    bool commits_first; /* it ends the session's transaction, as DDL does */
    const struct operation *op;
    struct transaction_statement transaction;
    char db[NAME_BYTES];             /* USE */
    uint64_t id;                     /* KILL */
    char user[NAME_BYTES];           /* KILL USER */
    char pattern[DDL_PATTERN_BYTES]; /* this and the next: SHOW VARIABLES and STATUS */
    bool is_global;
    struct warnings_filter warnings;
    /* SET: the names of user variables ("@name") or existing system variables, and a SELECT whose columns are
     * their new values. SHOW VARIABLES or STATUS with WHERE: a SELECT over the unfiltered result. */
    uint32_t name_count;
    char names[SESSION_ASSIGNMENTS_MAX][NAME_BYTES];
    struct buf select;
};

/* Returns 0, TG_SYNTAX, TG_INVALID, TG_UNSUPPORTED, TG_NOT_FOUND, TG_TOO_LARGE or TG_NOMEM. The
 * caller always closes `select`. */
int session_statement_parse(struct slice text, struct session_statement *statement,
                            struct tg_errmsg *msg);

#endif
