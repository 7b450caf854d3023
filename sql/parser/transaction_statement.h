/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the statements that control a session's transaction (docs/reference/mysql.md). Thread-safe. */
#ifndef TG_SQL_PARSER_TRANSACTION_STATEMENT_H
#define TG_SQL_PARSER_TRANSACTION_STATEMENT_H

#include "sql/parser/statement_form.h"

enum transaction_verb {
    TRANSACTION_BEGIN,
    TRANSACTION_COMMIT,
    TRANSACTION_ROLLBACK,
    TRANSACTION_SET_NEXT, /* SET TRANSACTION without SESSION */
    TRANSACTION_SAVEPOINT,
    TRANSACTION_ROLLBACK_TO,
    TRANSACTION_RELEASE,
    TRANSACTION_LOCK_READ, /* all tables are locked for reading */
    TRANSACTION_LOCK_WRITE,
    TRANSACTION_UNLOCK
};

/* Each member is a constant string, or NULL if it is not specified. */
struct transaction_mode {
    const char *isolation; /* a value of transaction_isolation */
    const char *read_only; /* "0" or "1" */
};

struct transaction_statement {
    enum transaction_verb verb;
    struct transaction_mode mode; /* BEGIN and SET_NEXT */
    bool with_snapshot;           /* BEGIN */
    bool chain, release;          /* COMMIT and ROLLBACK */
    char name[LABEL_BYTES];       /* of a savepoint, or the label of a BEGIN */
};

/* Parses what follows the keywords of a TRANSACTION row into a zeroed `out`, or fails the lexer. */
void transaction_statement_parse(struct sql_lexer *lexer, const struct statement_form *form,
                                 struct transaction_statement *out);
/* Parses what follows SET [SESSION] TRANSACTION. */
void transaction_mode_parse(struct sql_lexer *lexer, struct transaction_mode *out);

#endif
