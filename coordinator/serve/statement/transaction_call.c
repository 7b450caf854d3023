/* SPDX-License-Identifier: Apache-2.0 */
/* A commit that does not succeed is followed by an abort. The log orders the two, so the response to the
 * abort also resolves a commit whose outcome was unknown. */
#include "coordinator/serve/statement/transaction_call.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/doris_status.h"
#include "common/proto/msg_reserve.h"

struct transaction_call {
    struct frontend *frontend;
    struct sql_transaction transaction;
    char user[NAME_BYTES];
    const struct msg_txn_2pc_reply *commit; /* set only while the call finishes */
    int err;                                /* of the commit */
    struct tg_errmsg msg;
    transaction_call_done *done;
    void *data;
};

/* If this is lost, the participant aborts after SQL_IDLE_MS, which cannot undo a commit. */
static void tell_participant(struct frontend *frontend, const struct sql_transaction *transaction,
                             enum sql_txn_notice notice)
{
    struct msg_sql_txn message = {.notice = notice};
    struct buf header = BUF_INIT;
    struct buf payload = BUF_INIT;

    if (transaction->node == 0)
        return;
    struct rpc_client *client =
        rpc_pool_client(&frontend->participants, transaction->node, transaction->rpc, NULL);
    memcpy(message.id, transaction->id, sizeof message.id);
    msg_sql_txn_encode(&message, &header);
    if (client != NULL && header.err == 0)
        rpc_client_call_take(client, MSG_SQL_TXN, &header, &payload, SQL_TXN_KEEP_MS,
                             rpc_ignore_reply, NULL);
    buf_close(&header);
}

static void finish(struct transaction_call *call, enum txn_state state)
{
    const bool is_decided = txn_state_is_committed(state) || state == TXN_ABORTED;

    tell_participant(call->frontend, &call->transaction,
                     is_decided ? SQL_TXN_FORGET : SQL_TXN_ABORT);
    if (txn_state_is_committed(state))
        call->err = 0;
    else if (is_decided && call->err == TG_UNKNOWN_OUTCOME)
        call->err = TG_TXN_ABORTED;
    if (call->done != NULL)
        call->done(call->data, call->err, call->msg.text, state != TXN_COMMITTED, call->commit);
    free(call);
}

static void ask_leader(struct transaction_call *call, const char *operation,
                       const struct read_set *reads, uint64_t timeout_ms, rpc_done *done)
{
    struct frontend *frontend = call->frontend;
    struct msg_txn_2pc message = {.wait_visible_ms = frontend->options.commit_visible_wait_ms};
    struct buf header = BUF_INIT;

    frontend_next_key(frontend, &message.request_hi, &message.request_lo);
    memcpy(message.db, call->transaction.db, sizeof message.db);
    memcpy(message.user, call->user, sizeof message.user);
    snprintf(message.operation, sizeof message.operation, "%s", operation);
    snprintf(message.txn_text, sizeof message.txn_text, "%" PRIu64, call->transaction.txn);
    if (reads != NULL && read_set_needs_check(reads))
        message.reads = *reads; /* borrowed */
    msg_txn_2pc_encode(&message, &header);
    leader_client_call(frontend->link->client, MSG_TXN_2PC, &header, timeout_ms, timeout_ms, done,
                       call);
}

static bool decode(const struct rpc_reply *response, struct msg_txn_2pc_reply *reply)
{
    return response->err == 0 && msg_txn_2pc_reply_decode(response->header, reply) == 0;
}

static void on_aborted(void *data, const struct rpc_reply *response)
{
    struct msg_txn_2pc_reply reply;

    finish(data, decode(response, &reply) ? reply.state : TXN_UNKNOWN);
}

static void send_abort(struct transaction_call *call)
{
    ask_leader(call, "abort", NULL, call->frontend->options.call_timeout_ms, on_aborted);
}

static void on_committed(void *data, const struct rpc_reply *response)
{
    struct transaction_call *call = data;
    struct msg_txn_2pc_reply reply;

    if (!decode(response, &reply)) {
        call->err = tg_fail(&call->msg,
                            response->err == TG_UNREACHABLE ? TG_UNREACHABLE : TG_UNKNOWN_OUTCOME,
                            "%s", rpc_reply_reason(response, response->err));
    } else if (txn_state_is_committed(reply.state)) {
        call->commit = &reply;
        finish(call, reply.state);
        return;
    } else {
        tg_fail(&call->msg, reply.cause, "%.400s", doris_reason(reply.msg));
        const bool conflicts =
            reply.cause == TG_CONFLICT || call->msg.cause == CAUSE_WRITE_CONFLICT;
        call->err = conflicts ? TG_CONFLICT : TG_TXN_ABORTED;
    }
    send_abort(call);
}

static void start(struct frontend *frontend, const struct sql_session *session, bool commits,
                  transaction_call_done *done, void *data)
{
    struct transaction_call *call = tg_must_calloc(1, sizeof *call);

    *call = (struct transaction_call){
        .frontend = frontend, .transaction = session->transaction, .done = done, .data = data};
    memcpy(call->user, session->user, sizeof call->user);
    if (call->transaction.txn == 0)
        finish(call, TXN_UNKNOWN); /* nothing was loaded, as far as the session knows */
    else if (commits)
        ask_leader(call, "commit", &session->reads, frontend->options.txn_timeout_ms, on_committed);
    else
        send_abort(call);
}

void transaction_call_commit(struct frontend *frontend, const struct sql_session *session,
                             transaction_call_done *done, void *data)
{
    start(frontend, session, true, done, data);
}

void transaction_call_abort(struct frontend *frontend, const struct sql_session *session,
                            transaction_call_done *done, void *data)
{
    start(frontend, session, false, done, data);
}

void transaction_call_release(struct frontend *frontend, uint64_t reservation)
{
    struct buf header = BUF_INIT;

    msg_reserve_encode(&(struct msg_reserve){.id = reservation, .release = true}, &header);
    leader_client_call(frontend->link->client, MSG_RESERVE, &header,
                       frontend->options.call_timeout_ms, 0, rpc_ignore_reply, NULL);
}

void transaction_call_keep(struct frontend *frontend, const struct sql_transaction *transaction)
{
    tell_participant(frontend, transaction, SQL_TXN_KEEP);
}
