/* SPDX-License-Identifier: Apache-2.0 */
/* The transaction of a MySQL session: what each statement means for it. It does no I/O.
 *
 * The session asks for a verdict before it executes a statement, and reports the outcome of everything that it
 * starts. What participants need is in sql_session.transaction. Not thread-safe. */
#ifndef TG_COORDINATOR_SERVE_MYSQL_MYSQL_TRANSACTION_H
#define TG_COORDINATOR_SERVE_MYSQL_MYSQL_TRANSACTION_H

#include "coordinator/serve/mysql/mysql_error.h"
#include "coordinator/serve/statement/sql_call.h"
#include "sql/parser/session_statement.h"

enum { MYSQL_SAVEPOINTS_MAX = 256 };

struct mysql_transaction_host {
    /* Makes the id for a transaction that is about to write. Fails with TG_LIMIT. */
    int (*open)(void *data, char id[UUID_TEXT_SIZE], struct tg_errmsg *msg);
    /* Aborts the session's transaction in the background. */
    void (*discard)(void *data, const struct sql_session *session);
    /* Likewise, ends the reservation that a statement has put in sql_session.reads. */
    void (*release)(void *data, uint64_t reservation);
    void *data;
};

/* Of a table. `to` is empty if there is none. */
struct mysql_rename {
    struct mysql_table_name {
        char db[NAME_BYTES], name[NAME_BYTES];
    } from, to;
};

/* The owner sets the first two members and zeroes the rest. */
struct mysql_transaction {
    struct sql_session *sql;
    struct mysql_transaction_host host;
    bool is_explicit; /* after BEGIN */
    bool is_dbt;      /* the session has sent dbt's query comment */
    bool follows_ddl; /* DDL or an operation ended the previous transaction */
    bool is_started;  /* after BEGIN, or after using a table with autocommit off */
    /* Of the started transaction. Before that, what SET TRANSACTION has chosen for it. */
    struct transaction_mode mode;
    enum { MYSQL_UNLOCKED, MYSQL_LOCKED_READ, MYSQL_LOCKED_WRITE } lock;
    bool has_lock_failed; /* a check has failed since LOCK TABLES, so the next one starts afresh */
    char label[LABEL_BYTES];    /* from BEGIN WITH LABEL, or "" */
    bool must_take_label;       /* no write has tried to take `label` yet */
    struct tg_errmsg loss;      /* why it was rolled back without the client asking; else "" */
    struct mysql_rename rename; /* by the current statement */
    uint32_t savepoint_count;
    struct mysql_savepoint *savepoints; /* oldest first */
};

struct mysql_verdict {
    enum mysql_error error; /* if not 0, the statement fails with `msg` */
    struct tg_errmsg msg;   /* without an error, a warning or "" */
    /* COMMIT or ROLLBACK: start only this, and if it succeeds, ask again. SNAPSHOT: start only this. Otherwise,
     * execute the statement with this step. */
    enum sql_txn_step step;
};

/* Discards the writes, and returns to the state of a new session. Also frees all memory. */
void mysql_transaction_reset(struct mysql_transaction *t);
/* MYSQL_STATUS_* */
uint16_t mysql_transaction_flags(const struct mysql_transaction *t);

/* Call it before each statement is admitted. Refuses a write that dbt would never commit. */
struct mysql_verdict mysql_transaction_check_dbt(struct mysql_transaction *t,
                                                 const struct session_statement *statement,
                                                 struct slice text);
/* Likewise. Refuses DDL that could remove rows which were written after the session's reads. */
struct mysql_verdict mysql_transaction_check_ddl(struct mysql_transaction *t,
                                                 const struct session_statement *statement,
                                                 struct slice text);
/* Also carries out a STATEMENT_TRANSACTION. */
struct mysql_verdict mysql_transaction_admit(struct mysql_transaction *t,
                                             const struct session_statement *statement);
/* Takes the outcome of what was started with `step`. The verdict has no step, and an error only if that
 * replaces the outcome's. */
struct mysql_verdict mysql_transaction_finish(struct mysql_transaction *t,
                                              const struct session_statement *statement,
                                              enum sql_txn_step step,
                                              const struct sql_outcome *outcome);

#endif
