/* SPDX-License-Identifier: Apache-2.0 */
/* The writes of a MySQL session's transaction (docs/internals/execution.md#transactions). They all run on
 * one participant, one statement at a time, and become loads of one explicit transaction. The session's
 * coordinator commits that. */
#ifndef TG_PARTICIPANT_SQL_SQL_TXN_H
#define TG_PARTICIPANT_SQL_SQL_TXN_H

#include "participant/sql/sql_work.h"

/* ---- On the loop ---- */

struct sql_txns;

/* Borrows `node`. */
struct sql_txns *sql_txns_open(const struct sql_resources *node);
/* Aborts all transactions, each once its statement has ended. */
void sql_txns_stop(struct sql_txns *txns);
/* After all statements have ended. Any thread. */
void sql_txns_close(struct sql_txns *txns);
void sql_txns_notify(struct sql_txns *txns, const struct msg_sql_txn *message);

/* Gives a statement with the step WRITE or COMMIT its transaction. NULL if earlier writes are lost. */
struct sql_txn *sql_txn_attach(struct sql_txns *txns, const struct sql_session *session);
/* After the statement has ended or failed to start. Accepts NULL. */
void sql_txn_detach(struct sql_txn *txn);

/* ---- On the statement's worker, for work->txn. These block, and report errors in work->ctx. ---- */

/* Call first. */
void sql_txn_enter(struct sql_work *work, struct sql_txn *txn);
/* Call last, also after an error, which it changes if the transaction cannot go on (sql_txn_is_lost_after).
 * Completes the reply. */
void sql_txn_leave(struct sql_work *work, struct msg_sql_reply *reply);

/* Names the transaction, if it has not written yet. Any other label than its own is refused. */
bool sql_txn_set_label(struct sql_work *work, const char *label);
/* Checks a statement's complete input, and keeps it for a later load, which may take over and zero `options`.
 * Statements with the same `form` have the same options, apart from the condition. Returns true with the
 * result that a load would have had, or false if the statement needs a load of its own or has an error. */
bool sql_txn_collect(struct sql_work *work, const struct sql_table *table, struct slice form,
                     struct load_options *options, struct slice body, struct load_result *result);
/* Makes the statement's one load, which must start next, a part of the transaction. */
bool sql_txn_join(struct sql_work *work, const struct sql_table *table,
                  struct load_request *request);
/* Loads all that was collected. */
bool sql_txn_flush(struct sql_work *work);

#endif
