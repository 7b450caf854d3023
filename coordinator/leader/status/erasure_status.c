/* SPDX-License-Identifier: Apache-2.0 */
/* The leader does not know which versions have deleted anything, so it assumes that all have.
 * Each check_* function returns 0, or TG_BUSY with the obstacle in `why`, which may be NULL. */
#include "coordinator/leader/status/erasure_status.h"

#include <inttypes.h>

#include "coordinator/machine/apply/exports.h"
#include "coordinator/machine/state/erasure.h"
#include "coordinator/machine/state/horizon.h"

/* Whether the table's deadline has passed since `since_us`, which is a time of the replicated state. */
static bool has_deadline_passed(const struct state *state, const struct table *table,
                                uint64_t since_us, uint64_t elapsed_ms)
{
    const uint64_t idle_ms = elapsed_ms > state->elapsed_ms ? elapsed_ms - state->elapsed_ms : 0;

    return since_us + table->retention.erasure.seconds * UINT64_C(1000000) <=
           state->timestamp_us + idle_ms * 1000;
}

/* Checks for deleted rows that no clean removes. */
static int check_hidden(const struct state *state, const struct table *table, version_t due,
                        uint64_t elapsed_ms, struct tg_errmsg *why)
{
    const struct table_retention *retention = &table->retention;

    if (table->in_recycle_bin) {
        const struct recycled *entry =
            is_recycled(&table->recycled)
                ? &table->recycled
                : &catalog_stored_database(&state->catalog, table->db)->recycled;

        if (retention->erasure.erased < due ||
            has_deadline_passed(state, table, entry->dropped_us, elapsed_ms))
            return tg_fail(why, TG_BUSY, "the table is in the recycle bin");
    }
    for (uint32_t i = 0; i < table->recycled_partition_count; i++) {
        const struct partition *partition =
            partition_by_id(&table->partitions, table->recycled_partitions[i].id);
        const bool delays_clean =
            retention->erasure.erased < due && erasure_needs_clustering(table, partition);

        if (partition->dropped <= due || delays_clean)
            return tg_fail(why, TG_BUSY, "partition %s is in the recycle bin", partition->name);
    }
    for (uint32_t i = 0; i < table->partitions.count; i++) {
        const struct partition *partition = &table->partitions.list[i];

        if (partition->dropped != 0 && partition->dropped <= due &&
            due <= retention->erasure.erased)
            return tg_fail(why, TG_BUSY, "a transaction has kept the dropped partition %s",
                           partition->name);
    }
    for (uint32_t i = 0; i < retention->hidden.count; i++) {
        const struct hidden_load *entry = &retention->hidden.list[i];

        if (entry->until == 0 && entry->from <= due)
            return tg_fail(why, TG_BUSY, "the revert of version %" PRIu64 " only hides its rows",
                           entry->load);
    }
    return table->schema.ttl.seconds > 0 ? tg_fail(why, TG_BUSY, "the row TTL only hides rows") : 0;
}

/* Checks for what users have asked to keep. */
static int check_retained(const struct state *state, const struct table *table, version_t due,
                          struct tg_errmsg *why)
{
    const struct table_retention *retention = &table->retention;
    const struct erasure *erasure = &retention->erasure;
    /* The horizon that the next clean needs; see erasure_confirm. */
    const version_t needed = erasure->pending_until > due ? erasure->pending_until : due;

    for (uint32_t i = 0; i < retention->savepoint_count; i++)
        if (retention->savepoints[i].version < due)
            return tg_fail(why, TG_BUSY, "savepoint %s", retention->savepoints[i].name);
    for (uint32_t i = 0; i < retention->hold_count; i++) {
        const struct hold *hold = &retention->holds[i];
        const struct job *job = export_with_hold(state, hold);

        if (hold->version >= needed)
            continue;
        if (job == NULL)
            return tg_fail(why, TG_BUSY, "hold %s", hold->name);
        return tg_fail(why, TG_BUSY, "export %s is %s", job->name,
                       job->state == JOB_RUNNING ? "behind" : "paused");
    }
    if (horizon_by_count(table, retention->versions) < needed)
        return tg_fail(why, TG_BUSY, "retention_versions is %" PRIu64, retention->versions);
    if (retention->seconds > erasure->seconds / ERASURE_CLEANS_PER_DEADLINE)
        return tg_fail(why, TG_BUSY, "retention_seconds is %" PRIu64, retention->seconds);
    return 0;
}

static int check_replicas(const struct health *health, const struct table *table, uint64_t now_ms,
                          struct tg_errmsg *why)
{
    for (uint32_t i = 0; i < table->tablet_count; i++) {
        const struct tablet *t = table->tablets[i];

        for (const struct replica *r = t->replicas; r < t->replicas + t->replica_count; r++) {
            if (r->node != 0 && !health_has_lease(health, r->node, now_ms))
                return tg_fail(why, TG_BUSY, "participant %u is down", r->node);
            if (r->lagging)
                return tg_fail(why, TG_BUSY, "a replica on participant %u awaits repair", r->node);
        }
    }
    return 0;
}

/* Checks for exports whose files may have deleted rows. A new job gets one deadline for its first round. */
static int check_exports(const struct state *state, const struct table *table, version_t due,
                         uint64_t elapsed_ms, struct tg_errmsg *why)
{
    const struct table_retention *retention = &table->retention;

    for (uint32_t i = 0; i < retention->hold_count; i++) {
        const struct job *job = export_with_hold(state, &retention->holds[i]);

        if (job == NULL || !export_may_have_files(state, job) || job->lake.progress.erased >= due)
            continue;
        if (job->lake.progress.number == 0 &&
            !has_deadline_passed(state, table, job->created_us, elapsed_ms))
            continue;
        if (job->state != JOB_RUNNING || table->in_recycle_bin)
            return tg_fail(why, TG_BUSY, "export %s is paused", job->name);
        if (job->lake.keep_dropped_partitions && table->forgotten_drop > job->lake.progress.erased)
            return tg_fail(why, TG_BUSY, "export %s keeps dropped partitions", job->name);
        if (job->lake.keep_seconds > retention->erasure.seconds / ERASURE_CLEANS_PER_DEADLINE)
            return tg_fail(why, TG_BUSY, "keep_seconds of export %s is %" PRIu64, job->name,
                           job->lake.keep_seconds);
        return tg_fail(why, TG_BUSY, "export %s has yet to replace its files", job->name);
    }
    return 0;
}

bool erasure_is_overdue(const struct state *state, const struct table *table, uint64_t elapsed_ms)
{
    const version_t due = table->purged ? 0 : erasure_due(state, table, elapsed_ms);

    return due > 0 && (table->retention.erasure.erased < due ||
                       check_hidden(state, table, due, elapsed_ms, NULL) != 0 ||
                       check_exports(state, table, due, elapsed_ms, NULL) != 0);
}

void erasure_explain(const struct state *state, const struct health *health,
                     const struct table *table, uint64_t elapsed_ms, uint64_t now_ms,
                     struct tg_errmsg *why)
{
    const version_t due = erasure_due(state, table, elapsed_ms);
    const version_t oldest = retention_next(&table->retention.issued, 0);

    if (check_hidden(state, table, due, elapsed_ms, why) != 0)
        return;
    if (table->retention.erasure.erased < due && (check_retained(state, table, due, why) != 0 ||
                                                  check_replicas(health, table, now_ms, why) != 0))
        return;
    const struct txn *txn = erasure_blocking_txn(state, table);
    if (txn != NULL)
        tg_fail(why, TG_BUSY, "transaction %" PRIu64 " may have a dropped column", txn->id);
    else if (oldest < due)
        tg_fail(why, TG_BUSY, "a read, restore or rebucketing needs version %" PRIu64, oldest);
    else if (check_exports(state, table, due, elapsed_ms, why) == 0)
        tg_fail(why, TG_BUSY, "the replicas have yet to finish a clean");
}
