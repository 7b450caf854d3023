/* SPDX-License-Identifier: Apache-2.0 */
/* Preconditions for removing replicas and participants. */
#include "coordinator/state/move.h"

#include <inttypes.h>

static int count(unsigned slots)
{
    return __builtin_popcount(slots);
}

/* True if removing the slot would leave the load with fewer than replication_num copies or
 * targets. */
static bool load_needs(const struct txn_load *load, const struct tablet *tablet, unsigned slot)
{
    unsigned bit = 1u << slot;
    unsigned others = tablet_healthy(tablet) & ~bit;
    if (load->table != tablet->table->id || load->state == LOAD_FAILED)
        return false;
    if (load->state == LOAD_RUNNING) {
        unsigned planned = tablet_planned(tablet, load->rowset);
        return (planned & tablet_healthy(tablet) & bit) != 0 &&
               count(planned & others) < tablet->table->replication;
    }
    for (uint32_t i = 0; i < load->tablet_count; i++)
        if (load->tablets[i].tablet == tablet->id)
            return (load->tablets[i].sealed & bit) != 0 &&
                   count(load->tablets[i].sealed & others) < tablet->table->replication;
    return false;
}

const struct txn *move_blocker(const struct state *state, const struct tablet *tablet,
                               unsigned slot)
{
    for (const struct txn *txn = state->txns.open.first; txn != NULL; txn = txn->next)
        for (uint32_t i = 0; i < txn->load_count; i++)
            if (load_needs(&txn->loads[i], tablet, slot))
                return txn;
    return NULL;
}

int move_check_drain(const struct state *state, node_id node, uint32_t left, struct tg_errmsg *msg)
{
    if (left == 0)
        return tg_fail(msg, TG_REFUSED, "no participant would be left without participant %u",
                       node);
    for (const struct table *table = state->catalog.tables; table != NULL; table = table->hh.next)
        if (!table->dropped && table->db != SYSTEM_DB_ID && table->replication > left)
            return tg_fail(msg, TG_REFUSED,
                           "table %s has replication_num %u, and only %u participants would be "
                           "left without participant %u",
                           table->name, table->replication, left, node);
    return 0;
}

/* Fails if the replica in this slot holds the only copy of some data. */
static int check_loss(const struct state *state, const struct tablet *tablet, unsigned slot,
                      struct tg_errmsg *msg)
{
    unsigned bit = 1u << slot;
    node_id node = tablet->replicas[slot].node;
    if (tablet->table->dropped || tablet->replicas[slot].joining)
        return 0;
    if ((tablet_healthy(tablet) & ~bit) == 0)
        return tg_fail(
            msg, TG_REFUSED,
            "tablet %" PRIu64
            " of table %s would be left without a healthy replica: participant %u has the last one",
            tablet->id, tablet->table->name, node);
    for (const struct txn *txn = state->txns.open.first; txn != NULL; txn = txn->next)
        for (uint32_t i = 0; i < txn->load_count; i++)
            for (uint32_t j = 0; j < txn->loads[i].tablet_count; j++) {
                const struct txn_load_tablet *load = &txn->loads[i].tablets[j];
                if (load->tablet == tablet->id && (load->sealed & bit) != 0 &&
                    (load->sealed & ~bit & tablet_all(tablet)) == 0)
                    return tg_fail(
                        msg, TG_REFUSED,
                        "participant %u has the only copy of the rows that transaction [%" PRIu64
                        "] wrote to tablet %" PRIu64 "; commit or abort it first",
                        node, txn->id, tablet->id);
            }
    return 0;
}

int move_check_drop(const struct state *state, node_id node, struct tg_errmsg *msg)
{
    for (const struct tablet *tablet = state->catalog.tablets; tablet != NULL;
         tablet = tablet->hh.next) {
        int slot = tablet_slot(tablet, node);
        int err = slot < 0 ? 0 : check_loss(state, tablet, (unsigned)slot, msg);
        if (err != 0)
            return err;
    }
    return 0;
}

uint32_t move_replica_count(const struct state *state, node_id node)
{
    uint32_t replicas = 0;
    for (const struct tablet *tablet = state->catalog.tablets; tablet != NULL;
         tablet = tablet->hh.next)
        replicas += !tablet->table->dropped && tablet_slot(tablet, node) >= 0;
    return replicas;
}
