/* SPDX-License-Identifier: Apache-2.0 */
/* Commits or aborts the transaction of a MySQL session, and tells its participant. Only this decides a
 * commit, so losing the participant never leaves the outcome unknown. Event loop only. */
#ifndef TG_COORDINATOR_SERVE_STATEMENT_TRANSACTION_CALL_H
#define TG_COORDINATOR_SERVE_STATEMENT_TRANSACTION_CALL_H

#include "common/proto/msg_sql.h"
#include "common/proto/msg_txn.h"
#include "coordinator/serve/statement/frontend.h"

/* `is_visible` is false if a commit has succeeded but cannot be read yet. `commit` is the leader's
 * response to a successful commit, or NULL. */
typedef void transaction_call_done(void *data, int err, const char *message, bool is_visible,
                                   const struct msg_txn_2pc_reply *commit);

/* These two copy what they need, and call `done` once, possibly before they return. */

/* The participant must have loaded all rows. Fails with TG_UNKNOWN_OUTCOME, or with another error, such as
 * TG_CONFLICT, if the transaction never commits. */
void transaction_call_commit(struct frontend *frontend, const struct sql_session *session,
                             transaction_call_done *done, void *data);
/* Never fails: what is not aborted now times out. `done` may be NULL. */
void transaction_call_abort(struct frontend *frontend, const struct sql_session *session,
                            transaction_call_done *done, void *data);

/* Ends a reservation in the background. If that fails, the reservation expires. */
void transaction_call_release(struct frontend *frontend, uint64_t reservation);
/* Tells the participant that the session still exists. */
void transaction_call_keep(struct frontend *frontend, const struct sql_transaction *transaction);

#endif
