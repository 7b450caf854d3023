/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which versions survive when a tablet is declared lost. */
#include "coordinator/replica/lost_plan.h"

#include <inttypes.h>

#include "coordinator/state/replica.h"

/* `next` is the first version to discard. If it is still being published, a replica may have a copy
 * that the Raft log does not know of, sealed before its participant re-registered. */
static int check_next(const struct state *state, const struct repair_daemon *repairs,
                      const struct publish_daemon *publisher, const struct tablet *tablet,
                      version_t next, struct tg_errmsg *msg)
{
    const struct txn *txn = table_publishing_txn(state, tablet->table, next);

    if (txn == NULL || txn->state != TXN_COMMITTED)
        return 0;
    for (unsigned i = 0; i < tablet->replica_count; i++) {
        node_id node = tablet->replicas[i].node;

        /* A participant can be down at this point only if the operator used force. */
        if (node != 0 && repair_daemon_is_alive(repairs, node) &&
            !publish_daemon_lacks(publisher, txn, tablet, node))
            return tg_fail(msg, TG_REFUSED,
                           "participant %u has not yet reported whether it has version %" PRIu64
                           " of tablet %" PRIu64 "; retry shortly",
                           node, next, tablet->id);
    }
    return 0;
}

int lost_plan(const struct state *state, const struct repair_daemon *repairs,
              const struct publish_daemon *publisher, const struct tablet *tablet, bool force,
              version_t *kept, struct tg_errmsg *msg)
{
    int err = repair_daemon_last_readable(repairs, tablet, force, kept, msg);
    version_t next = 0;

    if (*kept < table_last_truncation(tablet->table, tablet->table->visible))
        *kept = 0;

    for (uint32_t i = tablet->touched_count; err == 0 && i > 0 && tablet->touched[i - 1] > *kept;
         i--) {
        version_t version = tablet->touched[i - 1];
        const struct txn *txn = table_publishing_txn(state, tablet->table, version);

        if (txn != NULL && txn_can_be_bound(txn, tablet->id))
            continue; /* it can still be published */
        next = version;
    }
    return err != 0 || next == 0 ? err : check_next(state, repairs, publisher, tablet, next, msg);
}
