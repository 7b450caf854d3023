/* SPDX-License-Identifier: Apache-2.0 */
/* The rules are in docs/guide/partitions.md. */
#include "coordinator/leader/health/bucket_plan.h"

#include <sys/param.h>

enum {
    TARGET_MIB = 2048,
    OVERSIZED_MIB = 8192,
    SPREAD_MIB = 16, /* enough to be worth a tablet on further participants */
    /* So many may go to spreading partitions of any size, and one load can still write all. */
    SPARE_TABLETS = LOAD_TABLETS_MAX - PARTITIONS_MAX,
    /* From max_tablets divided by this, every participant has enough replicas without spreading. */
    MANY_TABLETS_DIVISOR = 16,
    REPORTS_WAIT_US = 60000000, /* until a new leader has the sizes of all tablets */
    ROOM_PARTITIONS = 32        /* of the same size, for which there must still be room */
};

static uint64_t tablet_mib(const struct replica_reports *reports, const struct tablet *tablet)
{
    const int64_t bytes = replica_reports_peak(reports, tablet);

    return bytes > 0 ? (uint64_t)bytes >> 20 : 0;
}

/* Returns -1 if a leader that has just started lacks the size of any tablet. */
static int64_t partition_mib(const struct state *state, const struct replica_reports *reports,
                             const struct table *table, const struct partition *partition)
{
    const uint64_t since_us = reports->since_us != 0 ? reports->since_us : state->timestamp_us;
    const bool awaits_reports =
        table->created_us <= since_us && state->timestamp_us < since_us + REPORTS_WAIT_US;
    uint64_t mib = 0;

    for (uint32_t i = 0; i < partition->bucket_count; i++) {
        const struct tablet *tablet = table->tablets[partition->first_tablet + i];

        if (awaits_reports && replica_reports_peak(reports, tablet) < 0)
            return -1;
        mib += tablet_mib(reports, tablet);
    }
    return (int64_t)mib;
}

uint32_t bucket_plan_new(const struct state *state, const struct replica_reports *reports,
                         const struct table *table, uint32_t count)
{
    const uint32_t tablets = HASH_CNT(hh, state->catalog.tablets);
    const bool has_many_tablets = tablets >= state_tablets_max(state) / MANY_TABLETS_DIVISOR;
    uint32_t seen = 0, kept = 0; /* the buckets of a partition without a size are kept */
    uint64_t mib = 0;

    if (table == NULL || !table->has_auto_buckets)
        return 0;
    /* The last may still be filling. One value of a LIST says nothing about another. */
    const struct partition_map *map = &table->partitions;
    for (uint32_t i = map->count; map->kind == PARTITION_RANGE && seen < 2 && i-- > 0;) {
        if (map->list[i].dropped == 0 && map->list[i].written != 0) {
            const int64_t size = partition_mib(state, reports, table, &map->list[i]);

            if (size < 0)
                kept = MAX(kept, map->list[i].bucket_count);
            else
                mib = MAX(mib, (uint64_t)size);
            seen++;
        }
    }
    const bool has_size = seen == 2; /* so at least one of them is complete */
    count = MAX(count, 1);
    const uint32_t spare =
        has_size ? 0 : (SPARE_TABLETS - MIN(table->tablet_count, SPARE_TABLETS)) / count;
    const uint32_t on_all = howmany(state->participants.count, MAX(table->replication, 1u));
    const uint64_t spread = has_many_tablets ? 0 : MIN(on_all, MAX(spare, mib / SPREAD_MIB));
    const uint64_t wanted = MIN(MAX(MAX(spread, kept), howmany(mib, TARGET_MIB)), BUCKETS_MAX);
    /* A load fails if it cannot add a partition, so one tablet is kept for each that may follow. */
    const int64_t left =
        MIN((int64_t)TABLE_TABLETS_MAX - PARTITIONS_MAX + map->count - table->tablet_count,
            (int64_t)state_tablets_max(state) - tablets);
    const uint32_t room =
        MIN(LOAD_TABLETS_MAX / count, (uint32_t)MAX(left, 0) / MAX(count, ROOM_PARTITIONS));
    const uint32_t least = has_many_tablets && has_size ? 1 : table->default_buckets;
    return MAX(least, MIN((uint32_t)wanted, room));
}

const struct tablet *bucket_plan_oversized(const struct replica_reports *reports,
                                           const struct table *table, uint32_t *buckets)
{
    const struct tablet *largest = NULL;
    uint64_t most = OVERSIZED_MIB;

    for (uint32_t i = 0; i < table->tablet_count; i++) {
        const uint64_t mib = tablet_mib(reports, table->tablets[i]);
        const struct partition *partition = mib > most ? tablet_partition(table->tablets[i]) : NULL;

        if (partition != NULL && partition->dropped == 0 && partition->bucket_count < BUCKETS_MAX) {
            largest = table->tablets[i];
            most = mib;
            *buckets =
                (uint32_t)MIN(howmany(mib * partition->bucket_count, TARGET_MIB), BUCKETS_MAX);
        }
    }
    return largest;
}
