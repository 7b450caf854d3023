/* SPDX-License-Identifier: Apache-2.0 */
/* The list of waiting queries. */
#include "coordinator/ops/query_waits.h"

#include <utlist.h>

#include "coordinator/ops/query_call.h"

void query_wait(struct query_call *call, query_condition *is_pending, uint64_t timeout_ms)
{
    struct query_waits *waits = call->context.waits;

    if (waits == NULL || timeout_ms == 0 || !is_pending(call)) {
        query_finish(call);
        return;
    }
    call->is_pending = is_pending;
    call->until_ms = query_now_ms(call) + timeout_ms;
    DL_PREPEND(waits->first, call);
}

void query_waits_run(struct query_waits *waits, uint64_t now_ms)
{
    struct query_call *next;

    for (struct query_call *call = waits->first; call != NULL; call = next) {
        next = call->next;
        if (call->is_pending(call) && now_ms < call->until_ms)
            continue;
        DL_DELETE(waits->first, call);
        query_finish(call);
    }
}

void query_waits_end(struct query_waits *waits)
{
    while (waits->first != NULL) {
        struct query_call *call = waits->first;

        DL_DELETE(waits->first, call);
        query_finish(call);
    }
    *waits = (struct query_waits){0};
}

static bool is_publishing(const struct query_call *call)
{
    const struct txn *txn = txn_table_find(&query_state(call)->txns, call->waits_for);

    return txn != NULL && txn->state == TXN_COMMITTED;
}

/* txn may be 0. */
static void wait_visible(struct query_call *call, txn_id txn)
{
    call->waits_for = txn;
    query_wait(call, is_publishing, QUERY_VISIBLE_WAIT_MS);
}

void query_applied(struct consensus_request *request, int err, const struct apply_result *result)
{
    struct query_call *call = request->data;
    struct tg_errmsg msg = {0};

    query_end_growth(call);
    call->applied = result;
    if (err == TG_TOO_LARGE)
        query_fail(call, err,
                   TG_ERRMSG("the definitions do not fit in one log entry; "
                             "add some of the partitions, columns or indexes with ALTER TABLE"));
    else if (err != 0)
        query_fail(call, err, TG_ERRMSG(""));
    else if (result->err != 0)
        query_fail(call, result->err, &result->msg);
    else if (call->after_apply == NULL)
        wait_visible(call, result->txn);
    else if ((err = call->after_apply(call, &msg)) != 0)
        query_fail(call, err, &msg);
}

void query_propose(struct query_call *call, struct command *command, query_step *step)
{
    call->after_apply = step;
    call->request.done = query_applied;
    query_submit(call, command);
}
