/* SPDX-License-Identifier: Apache-2.0 */
/* The list of statements waiting for visibility. */
#include "coordinator/query/query_waits.h"

#include <utlist.h>

#include "coordinator/query/query_call.h"

static bool is_publishing(const struct state *state, txn_id id)
{
    const struct txn *txn = txn_table_find(&state->txns, id);

    return txn != NULL && txn->state == TXN_COMMITTED;
}

void query_wait_visible(struct query_call *call, txn_id txn)
{
    struct query_waits *waits = call->context.waits;

    if (waits == NULL || !is_publishing(query_state(call), txn)) {
        query_respond_ok(call);
        return;
    }
    call->waits_for = txn;
    call->until_ms = query_now_ms(call) + QUERY_VISIBLE_WAIT_MS;
    DL_PREPEND(waits->first, call);
}

void query_waits_run(struct query_waits *waits, const struct state *state, uint64_t now_ms)
{
    struct query_call *next;

    for (struct query_call *call = waits->first; call != NULL; call = next) {
        next = call->next;
        if (is_publishing(state, call->waits_for) && now_ms < call->until_ms)
            continue;
        DL_DELETE(waits->first, call);
        query_respond_ok(call);
    }
}

void query_waits_end(struct query_waits *waits)
{
    while (waits->first != NULL) {
        struct query_call *call = waits->first;

        DL_DELETE(waits->first, call);
        query_respond_ok(call);
    }
}
