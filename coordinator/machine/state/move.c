/* SPDX-License-Identifier: Apache-2.0 */
/* Preconditions for removing replicas and participants. */
#include "coordinator/machine/state/move.h"
#include "coordinator/machine/state/precommit.h"
#include "coordinator/machine/state/recycle_bin.h"

#include <inttypes.h>

static int count(unsigned slots)
{
    return __builtin_popcount(slots);
}

/* The healthy replicas that a running load writes to, or all that hold the rows of a finished one.
 * Returns false if the load does not concern the tablet. */
static bool find_copies(const struct txn_load *load, const struct tablet *tablet, unsigned *slots)
{
    if (load->table != tablet->table->id || load->state == LOAD_FAILED)
        return false;
    if (load->state == LOAD_RUNNING) {
        *slots = tablet_planned(tablet, load->rowset) & tablet_healthy(tablet);
        return true;
    }
    const struct txn_load_tablet *part = txn_load_part(load, tablet->id);
    *slots = part != NULL ? part->sealed : 0;
    return part != NULL;
}

/* True if removing the slot would leave the load with fewer than `needed` copies or targets. */
static bool load_needs(const struct txn_load *load, const struct tablet *tablet, unsigned slot,
                       unsigned needed)
{
    unsigned bit = 1u << slot, slots = 0;
    if (!find_copies(load, tablet, &slots) || (slots & bit) == 0)
        return false;
    /* Its participant still counts seals for the quorum in its plan. */
    if (load->state == LOAD_RUNNING && load->rowset < tablet->lowered_at)
        return true;
    return count(slots & tablet_healthy(tablet) & ~bit) < (int)needed;
}

/* An acknowledged load needs no more copies than a committed one. */
static unsigned copies_needed(const struct state *state, const struct txn *txn,
                              const struct txn_load *load, const struct tablet *tablet,
                              unsigned slot)
{
    return txn_load_is_acknowledged(txn, load) ? move_healthy_needed(state, tablet, slot)
                                               : tablet_replication(tablet);
}

const struct txn *move_blocker(const struct state *state, const struct tablet *tablet,
                               unsigned slot)
{
    for (const struct txn *txn = state->txns.open.first; txn != NULL; txn = txn->next)
        for (uint32_t i = 0; i < txn->load_count; i++)
            if (load_needs(&txn->loads[i], tablet, slot,
                           copies_needed(state, txn, &txn->loads[i], tablet, slot)))
                return txn;
    return NULL;
}

const struct txn *move_txn_below(const struct state *state, const struct tablet *tablet,
                                 unsigned copies)
{
    unsigned slots = 0;
    for (const struct txn *txn = state->txns.open.first; txn != NULL; txn = txn->next)
        for (uint32_t i = 0; i < txn->load_count; i++)
            if (find_copies(&txn->loads[i], tablet, &slots) &&
                count(slots & tablet_healthy(tablet)) < (int)copies)
                return txn;
    return NULL;
}

/* Whether the tablet has a surplus replica, and two that lag. It can get no further replica, so
 * neither of the two could be replaced if the other had to be healthy first. */
static bool has_lagging_surplus(const struct tablet *tablet)
{
    return count(tablet_all(tablet)) > tablet_replication(tablet) && tablet_joining(tablet) == 0 &&
           count(tablet_lagging(tablet)) >= 2;
}

unsigned move_healthy_needed(const struct state *state, const struct tablet *tablet, unsigned slot)
{
    unsigned replication = tablet_replication(tablet), target = tablet->table->replication;
    if (!tablet->replicas[slot].lagging)
        return replication;
    /* Otherwise a table could not be lowered to the replicas that have survived. */
    if (target < replication)
        return target;
    if (state_has(state, FEATURE_REMOVE_LAGGING) && has_lagging_surplus(tablet))
        return replication / 2 + 1;
    return replication;
}

int move_check_decommission(const struct state *state, node_id node, uint32_t left,
                            struct tg_errmsg *msg)
{
    if (left == 0)
        return tg_fail(msg, TG_REFUSED,
                       "no participant would be left without participant %u; add one first", node);
    for (const struct table *table = state->catalog.tables; table != NULL; table = table->hh.next)
        if (!table->purged && table->db != SYSTEM_DB_ID && table->replication > left)
            return tg_fail(
                msg, TG_REFUSED,
                "table %s%s has replication_num %u, and only %u participants would be "
                "left without participant %u; add a participant, or lower it with ALTER TABLE",
                table->name, recycle_hint(table), table->replication, left, node);
    return 0;
}

/* True if the node has a replica that counts, and no other replica is among `slots`. */
static bool depends_on(const struct tablet *tablet, unsigned slots, node_id node)
{
    int slot = tablet_slot(tablet, node);
    return slot >= 0 && !tablet->table->purged && !tablet->replicas[slot].joining &&
           (slots & tablet_all(tablet) & ~(1u << slot)) == 0;
}

static int check_copies(const struct state *state, const struct txn *txn, node_id node,
                        struct tg_errmsg *msg)
{
    for (uint32_t i = 0; i < txn->load_count; i++)
        for (uint32_t j = 0; j < txn->loads[i].tablet_count; j++) {
            const struct txn_load_tablet *part = &txn->loads[i].tablets[j];
            const struct tablet *tablet = catalog_tablet(&state->catalog, part->tablet);
            if (tablet == NULL || !depends_on(tablet, part->sealed, node) ||
                (part->sealed >> tablet_slot(tablet, node) & 1) == 0)
                continue;
            const struct precommit_text text = precommit_describe(state, txn, NULL);
            return tg_fail(msg, TG_REFUSED,
                           "participant %u has the only copy of the rows that %s wrote to tablet "
                           "%" PRIu64 "; start the participant, or run `%s`, which loses the "
                           "transaction's rows",
                           node, text.name, tablet->id, text.abort);
        }
    return 0;
}

int move_check_drop(const struct state *state, node_id node, struct tg_errmsg *msg)
{
    int err = 0;
    for (const struct tablet *tablet = state->catalog.tablets; tablet != NULL;
         tablet = tablet->hh.next)
        if (depends_on(tablet, tablet_healthy(tablet), node))
            return tg_fail(msg, TG_REFUSED,
                           "tablet %" PRIu64 " of table %s%s would be left without a healthy "
                           "replica: participant %u has the last one; start it and decommission "
                           "it, or if its disk is lost, see docs/operate/runbook.md#lost-data",
                           tablet->id, tablet->table->name, recycle_hint(tablet->table), node);
    for (const struct txn *txn = state->txns.open.first; err == 0 && txn != NULL; txn = txn->next)
        err = check_copies(state, txn, node, msg);
    return err;
}

uint32_t move_replica_count(const struct state *state, node_id node)
{
    uint32_t replicas = 0;
    for (const struct tablet *tablet = state->catalog.tablets; tablet != NULL;
         tablet = tablet->hh.next)
        replicas += !tablet->table->purged && tablet_slot(tablet, node) >= 0;
    return replicas;
}
