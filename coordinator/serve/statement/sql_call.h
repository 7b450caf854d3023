/* SPDX-License-Identifier: Apache-2.0 */
/* Runs one statement of any kind for an HTTP or MySQL client, and streams its result.
 *
 * Statements on table rows run on a participant. A SELECT without a table, or on information_schema,
 * runs on a worker thread here. All others go to the leader. Event loop only. */
#ifndef TG_COORDINATOR_SERVE_STATEMENT_SQL_CALL_H
#define TG_COORDINATOR_SERVE_STATEMENT_SQL_CALL_H

#include "common/proto/msg_sql.h"
#include "coordinator/serve/statement/frontend.h"

struct sql_outcome {
    int err;             /* may follow rows; the client must then see an error */
    const char *message; /* if err != 0 */
    int cause;           /* of the message, or 0 */
    /* As in common/operation/result.h. Empty for SELECT, INSERT and DELETE. */
    struct slice result;
    struct ddl_version made;
    const struct msg_sql_reply *write; /* of an INSERT or DELETE; else NULL */
    /* The session's, with what the statement has changed. NULL if it was canceled. */
    const struct sql_transaction *transaction;
    bool reads_tables; /* it is a SELECT that went to a participant */
};

/* Arguments are valid during the callback. No callback runs from within a function below. */
struct sql_receiver {
    /* SELECT only: called once, when the first rows or the successful end are available. */
    void (*columns)(void *data, const struct sql_column *columns, uint32_t count);
    /* Whole rows in the session's encoding. After false, only done() can be called until
     * sql_call_resume(). */
    bool (*rows)(void *data, struct slice rows);
    /* The last callback. The call must not be used from here on. */
    void (*done)(void *data, const struct sql_outcome *outcome);
    void *data;
    /* Optional. LOAD DATA LOCAL wants the next piece of a file. After this, only done() can be called until
     * sql_call_input(). */
    void (*read_file)(void *data, const char *name);
    const struct warnings *warnings; /* for SHOW WARNINGS; NULL if there is no session */
    /* The session's, or NULL. It is updated before rows are delivered, because a client may use the
     * rows of a statement that is then canceled. */
    struct read_set *reads;
};

struct sql_call;

/* Copies its arguments, but borrows a text longer than QUERY_TEXT_MAX until the call is done or canceled.
 * `client` is an IP address. Never returns NULL. Errors include TG_SYNTAX, TG_UNSUPPORTED, TG_NOT_FOUND
 * (database or table), TG_INVALID, TG_TOO_LARGE (memory), TG_LABEL_EXISTS and TG_UNKNOWN_OUTCOME. */
struct sql_call *sql_call_start(struct frontend *frontend, const struct sql_session *session,
                                const char *client, struct slice text,
                                const struct sql_receiver *receiver);
/* The cluster's time zone, as this coordinator has applied it. Valid until the loop runs again. */
const char *sql_cluster_zone(const struct frontend *frontend);
/* Copies up to SQL_INPUT_BYTES_MAX bytes of the file; none at its end. */
void sql_call_input(struct sql_call *call, struct slice piece);
/* Does nothing unless the call is paused. */
void sql_call_resume(struct sql_call *call);
/* Stops the statement; no callback follows. May be called from columns() and rows(). Every call must
 * be done or canceled before frontend_close(). */
void sql_call_cancel(struct sql_call *call);

#endif
