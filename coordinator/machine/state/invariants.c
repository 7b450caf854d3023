/* SPDX-License-Identifier: Apache-2.0 */
/* Checks of a table. */
#include "coordinator/machine/state/invariants.h"

#include "common/base/invariant.h"
#include "coordinator/machine/state/replica.h"

static bool is_ascending(const version_t *list, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (list[i] <= (i > 0 ? list[i - 1] : 0))
            return false;
    }
    return true;
}

static const char *check_tablet(const struct table *table, const struct tablet *tablet)
{
    int replicas = __builtin_popcount(tablet_all(tablet));

    REQUIRE(tablet->replica_count > 0 && (replicas > 0 || table->purged),
            "a tablet has no replica");
    REQUIRE(replicas <= tablet_replication(tablet) + 1, "a tablet has too many replicas");
    REQUIRE(tablet->own_replication != table->replication,
            "a tablet repeats the replication of its table");
    for (int i = 0; i < tablet->replica_count; i++) {
        const struct replica *replica = &tablet->replicas[i];

        REQUIRE(replica->lagging ||
                    !(replica->diverged || replica->joining || replica->catching_up),
                "a healthy replica is being repaired");
        REQUIRE(replica->node != 0 || (!replica->lagging && replica->first_missing == 0 &&
                                       replica->last_missing == 0 && replica->written_from == 0),
                "a free slot has a status");
        REQUIRE(replica->node == 0 || tablet_slot(tablet, replica->node) == i,
                "a node has two replicas of a tablet");
    }
    for (uint32_t i = 0; i < tablet->loss_count; i++)
        REQUIRE(tablet->losses[i].after < tablet->losses[i].last &&
                    (i == 0 || tablet->losses[i - 1].last <= tablet->losses[i].after),
                "the losses of a tablet are out of order");
    REQUIRE(is_ascending(tablet->touched, tablet->touched_count) &&
                (tablet->first_touched == 0) == (tablet->touched_count == 0) &&
                tablet->first_touched <= tablet_next_touched(tablet, 0),
            "the versions of a tablet are out of order");
    REQUIRE(tablet_last_touched(tablet) <= table->committed, "a tablet has an uncommitted version");
    REQUIRE(tablet->changes_lost <= table_published(table), "lost changes are not published");
    return NULL;
}

static const char *check_recycled_partitions(const struct table *table)
{
    bool seen[PARTITIONS_MAX] = {0};

    for (uint32_t i = 0; i < table->recycled_partition_count; i++) {
        const struct recycled_partition *entry = &table->recycled_partitions[i];
        const struct partition *partition = partition_by_id(&table->partitions, entry->id);

        REQUIRE(partition != NULL && partition->dropped != 0 &&
                    partition->dropped != PARTITION_STAGED && is_recycled(&entry->recycled),
                "a partition in the recycle bin is not a dropped one");
        REQUIRE(!seen[partition - table->partitions.list],
                "a partition is in the recycle bin twice");
        seen[partition - table->partitions.list] = true;
    }
    return NULL;
}

const char *table_check(const struct table *table)
{
    const char *violation = table_retention_check(&table->retention, table->visible);

    REQUIRE(table->visible <= table->committed, "a visible version is not committed");
    REQUIRE(table->unpublished <= table->visible, "a table has too many unpublished versions");
    REQUIRE(table->unpublished == 0 || table->retention.horizon <= table_published(table),
            "the horizon is not published");
    REQUIRE(table->times_dropped + table->times.count == table->visible &&
                (table->times_dropped == 0 || table->times_dropped < table->retention.horizon),
            "a readable version has no time");
    REQUIRE((table->times_archived == 0 || table->times_archived < table_published(table)) &&
                (table->times.evicted == 0 ||
                 table->times_dropped + table->times.evicted * TIME_SEGMENT_TIMES <=
                     table->times_archived),
            "the wrong times are evicted");
    REQUIRE(is_ascending(table->truncations, table->truncation_count) &&
                table_last_truncation(table, UINT64_MAX) <= table->committed,
            "the truncations are out of order");
    if (violation == NULL && table->recycled_partition_count > 0)
        violation = check_recycled_partitions(table);
    for (uint32_t i = 0; i < table->tablet_count && violation == NULL; i++) {
        REQUIRE(i == 0 || table->tablets[i - 1]->id < table->tablets[i]->id,
                "the tablets are out of order");
        violation = check_tablet(table, table->tablets[i]);
    }
    return violation;
}
