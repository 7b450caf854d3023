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
        const bool is_online = health_is_online(health, participants->list[i].node, now_ms);

        if (!is_online || health_is_full(health, participants->list[i].node)) {
            node_set_put(is_online ? &sets.full : &sets.offline, i, true);
            sets.has_any = true;
        }
    }
    return sets;
}

static void add(struct tablet_defect *defect, const struct node_set *participants)
{
    defect->tablets++;
    node_set_add_all(&defect->participants, participants);
}

static void add_tablet(struct table_health *health, const struct tablet *tablet,
                       const struct participant_sets *sets)
{
    const unsigned healthy = tablet_healthy(tablet);
    const unsigned complete = tablet_complete(tablet);
    struct node_set all = {0}, unwritable = {0}, unusable = {0};
    uint32_t readable = 0, writable = 0, usable = 0;

    if (!sets->has_any && !tablet->disputed &&
        __builtin_popcount(complete) >= MAX(tablet->table->replication, tablet_replication(tablet)))
        return;
    for (unsigned slot = 0; slot < tablet->replica_count; slot++) {
        const int index = participants_index(sets->participants, tablet->replicas[slot].node);
        if (index < 0)
            continue;
        const uint32_t at = (uint32_t)index;
        const bool reads = (healthy >> slot & 1) != 0 && !node_set_has(&sets->offline, at);
        const bool writes = reads && !node_set_has(&sets->full, at);
        const bool is_usable = writes && (complete >> slot & 1) != 0;

        node_set_put(&all, at, true);
        node_set_put(&unwritable, at, !writes);
        node_set_put(&unusable, at, !is_usable);
        readable += reads;
        writable += writes;
        usable += is_usable;
    }
    const bool fails =
        writable < tablet_write_quorum(tablet) && tablet_partition(tablet)->dropped == 0;
    if (fails && readable == 0)
        add(&health->unreadable, &all);
    if (fails)
        add(&health->without_quorum, &unwritable);
    else if (usable < tablet->table->replication)
        add(&health->under_replicated, &unusable);
    if (tablet->disputed)
        add(&health->disputed, &all);
}

struct table_health table_health_of(const struct table *table, const struct participant_sets *sets)
{
    struct table_health health = {0};

    for (uint32_t i = 0; i < table->tablet_count; i++)
        add_tablet(&health, table->tablets[i], sets);
    return health;
}
