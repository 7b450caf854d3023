/* SPDX-License-Identifier: Apache-2.0 */
/* Finds a statement's row in statement_list.h or operation_list.h. Thread-safe. */
#ifndef TG_SQL_PARSER_STATEMENT_FORM_H
#define TG_SQL_PARSER_STATEMENT_FORM_H

#include "common/operation/operation.h"
#include "sql/expr/sql_lexer.h"

enum session_statement_kind {
    STATEMENT_EMPTY,
    STATEMENT_NO_EFFECT, /* succeeds at once, as one that is only a comment does */
    STATEMENT_SELECT,    /* this and the next: for sql_statement_parse() */
    STATEMENT_WRITE,     /* INSERT and its relatives, UPDATE, DELETE */
    STATEMENT_OPERATION, /* for op_statement_parse() */
    STATEMENT_LEADER,    /* for statement_parse() */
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

struct statement_form {
    const char *keywords;
    int line; /* of its row in statement_list.h, which selects its parser */
    enum session_statement_kind kind;
    enum statement_effect effect;
    uint32_t need;          /* on the database or table that it names; see common/access/users.h */
    bool keeps_transaction; /* it is a change that does not commit the session's transaction */
    bool may_select;        /* if a SELECT follows, it runs on a participant */
    bool truncates;         /* without a filter, the leader lists only the newest rows */
    const char *lookups;    /* "A|B": the leader evaluates a leading WHERE A = value */
    const char *sequence;   /* the column that orders rows with the same CreateTime */
    const struct show_form *show;
    const char *const *unsupported; /* as for sql_lexer_reject() */
    const struct operation *op;
    bool is_full; /* the statement's keywords include FULL, ALL or GLOBAL */
};

/* Consumes the longest keywords that start the statement. If there are none, fails the lexer with
 * the words that could follow, and returns false. Reads a bounded number of tokens. */
bool statement_form_find(struct sql_lexer *lexer, struct statement_form *form);
/* Whether the token is one of the words in "A|B|C", which ends at a space, ']' or NUL. */
bool statement_word_matches(const struct sql_lexer *lexer, const char *words);

#endif
