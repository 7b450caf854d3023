/* SPDX-License-Identifier: Apache-2.0 */
/* Serves MSG_REVERT (msg_revert.h) on a thread of the statements' pool. Loop only. */
#ifndef TG_PARTICIPANT_SQL_REVERT_CALL_H
#define TG_PARTICIPANT_SQL_REVERT_CALL_H

#include "participant/sql/sql_cursor.h"

/* A list of the running calls, which starts as NULL. */
struct revert_call;

/* Borrows its arguments until the call has ended, which may be after its response. */
void revert_call_start(struct revert_call **calls, struct thread_pool *pool,
                       const struct sql_resources *node, struct rpc_request *request);
/* Fails their requests and stops their work. */
void revert_calls_cancel(struct revert_call **calls);

#endif
