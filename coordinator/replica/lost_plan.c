/* SPDX-License-Identifier: Apache-2.0 */
/* What is kept of a tablet. */
#include "coordinator/replica/lost_plan.h"

#include <inttypes.h>

static const struct txn *txn_of(const struct state *state, const struct tablet *tablet,
                                version_t version)
{
    return txn_table_find(&state->txns, tablet->table->versions[version - 1].txn);
}

/* The first version that would go, if it waits to be bound and the log knows of no copy: one may be
 * there all the same, sealed before its participant had to register anew. */
static int check_next(const struct state *state, const struct repair_daemon *repairs,
                      const struct publish_daemon *publisher, const struct tablet *tablet,
                      version_t next, struct tg_errmsg *msg)
{
    const struct txn *txn = txn_of(state, tablet, next);

    if (txn == NULL || txn->state != TXN_COMMITTED)
        return 0;
    for (unsigned i = 0; i < tablet->replica_count; i++) {
        node_id node = tablet->replicas[i].node;

        /* Who is silent here was let pass by force. */
        if (node != 0 && repair_daemon_hears(repairs, node) &&
            !publish_daemon_lacks(publisher, txn, tablet, node))
            return tg_fail(msg, TG_REFUSED,
                           "participant %u has not said yet whether it holds version %" PRIu64
                           " of tablet %" PRIu64 ": ask again in a moment",
                           node, next, tablet->id);
    }
    return 0;
}

int lost_plan(const struct state *state, const struct repair_daemon *repairs,
              const struct publish_daemon *publisher, const struct tablet *tablet, bool force,
              version_t *kept, struct tg_errmsg *msg)
{
    int err = repair_daemon_reach(repairs, tablet, force, kept, msg);
    version_t next = 0;

    for (uint32_t i = tablet->touched_count; err == 0 && i > 0 && tablet->touched[i - 1] > *kept;
         i--) {
        version_t version = tablet->touched[i - 1];
        const struct txn *txn = txn_of(state, tablet, version);

        if (txn != NULL && txn_can_be_bound(txn, tablet->id))
            continue; /* it stays */
        next = version;
        if (tablet->table->versions[version - 1].action == VERSION_TRUNCATE)
            *kept = 0;
    }
    return err != 0 || next == 0 ? err : check_next(state, repairs, publisher, tablet, next, msg);
}
