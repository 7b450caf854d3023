/* SPDX-License-Identifier: Apache-2.0 */
/* The target of a table's replication, and the steps of its tablets. */
#include "coordinator/machine/state/replication.h"

#include <inttypes.h>

#include "coordinator/machine/state/move.h"

uint8_t replication_of_cluster(const struct state *state)
{
    uint32_t active = participants_active(&state->participants, 0);
    return (uint8_t)(active == 0 ? 1 : active < REPLICATION_MAX ? active : REPLICATION_MAX);
}

bool replication_is_changing(const struct tablet *tablet)
{
    return tablet->own_replication != 0 || tablet->lowered_at != 0;
}

uint32_t replication_count_changing(const struct table *table)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < table->tablet_count; i++)
        count += replication_is_changing(table->tablets[i]);
    return count;
}

const struct txn *replication_blocker(const struct state *state, const struct tablet *tablet)
{
    unsigned current = tablet_replication(tablet);
    const struct txn *txn = NULL;
    if (current < tablet->table->replication &&
        (unsigned)__builtin_popcount(tablet_healthy(tablet)) > current)
        return move_txn_below(state, tablet, current + 1);
    for (unsigned i = 0; i < tablet->replica_count && tablet->lowered_at != 0 && txn == NULL; i++)
        txn = move_blocker(state, tablet, i);
    return txn;
}

/* A larger quorum must not fail a load, or make a commit wait for a clone. */
static int check_raise(const struct state *state, const struct tablet *tablet, unsigned next,
                       struct tg_errmsg *msg)
{
    if ((unsigned)__builtin_popcount(tablet_healthy(tablet)) < next)
        return tg_fail(msg, TG_BUSY, "tablet %" PRIu64 " has fewer than %u healthy replicas",
                       tablet->id, next);
    const struct txn *txn = move_txn_below(state, tablet, next);
    if (txn != NULL)
        return tg_fail(msg, TG_BUSY,
                       "transaction [%" PRIu64
                       "] writes to fewer than %u replicas of tablet %" PRIu64,
                       txn->id, next, tablet->id);
    return 0;
}

int replication_check_step(const struct state *state, const struct tablet *tablet, unsigned next,
                           struct tg_errmsg *msg)
{
    unsigned current = tablet_replication(tablet), target = tablet->table->replication;
    if (current == target || next != (current < target ? current + 1 : current - 1))
        return tg_fail(msg, TG_STALE, "tablet %" PRIu64 " has replication %u, and its table %u",
                       tablet->id, current, target);
    if (next > current)
        return check_raise(state, tablet, next, msg);
    if ((unsigned)__builtin_popcount(tablet_all(tablet)) > current)
        return tg_fail(msg, TG_BUSY, "tablet %" PRIu64 " still has a surplus replica", tablet->id);
    return 0;
}

void replication_set_step(struct tablet *tablet, uint8_t replication)
{
    tablet->own_replication = replication != tablet->table->replication ? replication : 0;
}

void replication_set_target(struct state *state, struct table *table, uint8_t replication)
{
    uint8_t before = table->replication;
    if (replication == before)
        return;
    table->replication = replication;
    for (uint32_t i = 0; i < table->tablet_count; i++) {
        struct tablet *tablet = table->tablets[i];
        replication_set_step(tablet,
                             tablet->own_replication != 0 ? tablet->own_replication : before);
    }
    state->catalog.moves++;
}

static void follow(struct state *state, struct table *table, uint8_t wanted)
{
    if (table->db == SYSTEM_DB_ID || (table->replication_grows && wanted > table->replication))
        replication_set_target(state, table, wanted);
}

void replication_follow_cluster(struct state *state, struct table *table)
{
    follow(state, table, replication_of_cluster(state));
}

void replication_follow_cluster_all(struct state *state)
{
    uint8_t wanted = replication_of_cluster(state);
    for (struct table *table = state->catalog.tables; table != NULL; table = table->hh.next)
        follow(state, table, wanted);
}
