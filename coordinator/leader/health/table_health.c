/* SPDX-License-Identifier: Apache-2.0 */
/* Combines the replicated state of replicas with the leader's view of their participants. */
#include "coordinator/leader/health/table_health.h"

#include <sys/param.h>

struct participant_sets participant_sets_of(const struct health *health,
                                            const struct participants *participants,
                                            uint64_t now_ms)
{
    struct participant_sets sets = {.participants = participants};

    for (uint32_t i = 0; i < participants->count; i++) {
        if (!health_is_online(health, participants->list[i].node, now_ms))
            sets.offline |= UINT64_C(1) << i;
        else if (health_is_full(health, participants->list[i].node))
            sets.full |= UINT64_C(1) << i;
    }
    return sets;
}

static void add(struct tablet_defect *defect, uint64_t participants)
{
    defect->tablets++;
    defect->participants |= participants;
}

static void add_tablet(struct table_health *health, const struct tablet *tablet,
                       const struct participant_sets *sets)
{
    const unsigned healthy = tablet_healthy(tablet);
    uint64_t all = 0, readable = 0;

    if ((sets->offline | sets->full) == 0 && !tablet->disputed &&
        __builtin_popcount(healthy) >= MAX(tablet->table->replication, tablet_replication(tablet)))
        return;
    for (unsigned slot = 0; slot < tablet->replica_count; slot++) {
        const int index = participants_index(sets->participants, tablet->replicas[slot].node);
        const uint64_t bit = index >= 0 ? UINT64_C(1) << index : 0;

        all |= bit;
        readable |= (healthy >> slot & 1) != 0 ? bit & ~sets->offline : 0;
    }
    const uint64_t writable = readable & ~sets->full;
    const uint32_t count = (uint32_t)__builtin_popcountll(writable);
    const bool fails =
        count < tablet_write_quorum(tablet) && tablet_partition(tablet)->dropped == 0;
    if (fails && readable == 0)
        add(&health->unreadable, all);
    if (fails)
        add(&health->without_quorum, all & ~writable);
    else if (count < tablet->table->replication)
        add(&health->under_replicated, all & ~writable);
    if (tablet->disputed)
        add(&health->disputed, all);
}

struct table_health table_health_of(const struct table *table, const struct participant_sets *sets)
{
    struct table_health health = {0};

    for (uint32_t i = 0; i < table->tablet_count; i++)
        add_tablet(&health, table->tablets[i], sets);
    return health;
}
