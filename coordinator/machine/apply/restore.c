/* SPDX-License-Identifier: Apache-2.0 */
/* Restore (docs/internals/maintenance.md). The target is resolved here, so that the log orders it with cleans. */
#include "coordinator/machine/apply/restore.h"

#include <inttypes.h>

#include "common/base/check.h"
#include "coordinator/machine/apply/handlers.h"
#include "coordinator/machine/apply/jobs.h"
#include "coordinator/machine/apply/txn_check.h"
#include "coordinator/machine/apply/txn_transition.h"
#include "coordinator/machine/state/auto_increment.h"
#include "coordinator/machine/state/partitions.h"
#include "coordinator/machine/state/read_point.h"
#include "coordinator/machine/state/table_schemas.h"

static const struct txn *find_precommitted(const struct state *state, const struct table *table)
{
    for (const struct txn *txn = state->txns.open.first; txn != NULL; txn = txn->next)
        for (uint32_t i = 0; txn->state == TXN_PRECOMMITTED && i < txn->table_count; i++)
            if (txn->tables[i].table == table->id)
                return txn;
    return NULL;
}

/* A precommit promises that the commit will succeed. */
static int check_precommitted(const struct state *state, const struct table *table,
                              version_t parent, struct tg_errmsg *msg)
{
    bool narrows = table_restore_narrows(table, parent);
    const struct txn *txn = narrows ? find_precommitted(state, table) : NULL;
    const struct txn *precommitted[PARTITIONS_MAX] = {0};

    partitions_open_txns(state, table, true, precommitted);
    for (uint32_t i = 0; txn == NULL && i < table->partitions.count; i++) {
        const struct partition *partition = &table->partitions.list[i];
        if (partition->dropped == 0 && !partition_exists_at(partition, parent))
            txn = precommitted[i];
    }
    if (txn == NULL)
        return 0;
    return tg_fail(msg, TG_REFUSED,
                   "could not restore table %s: transaction [%" PRIu64
                   "] has precommitted rows that do not fit the %s of version %" PRIu64
                   "; commit or abort it, or use force",
                   table->name, txn->id, narrows ? "columns" : "partitions", parent);
}

static int check_limits(const struct state *state, const struct table *table, version_t parent,
                        struct tg_errmsg *msg)
{
    const struct hidden_loads *hidden = &table->retention.hidden;

    if (table->retention.restore_count == RESTORES_MAX)
        return tg_fail(msg, TG_REFUSED,
                       "table %s retains too many restores (limit %d); clean it first", table->name,
                       RESTORES_MAX);
    if (hidden->count + hidden_loads_restored(hidden, parent) > HIDDEN_LOADS_MAX)
        return tg_fail(msg, TG_REFUSED,
                       "table %s retains too many reverted loads (limit %d); clean it first",
                       table->name, HIDDEN_LOADS_MAX);
    return txn_check_unpublished(state, table, msg);
}

/* Hidden loads belong to the table, so they must not change for the rows of a partition that stays in the
 * recycle bin. That can happen only if the parent is from an earlier time at which it was dropped. */
static int check_recycled(const struct table *table, version_t parent, struct tg_errmsg *msg)
{
    if (hidden_loads_agree(&table->retention.hidden, parent, table->committed))
        return 0;
    for (uint32_t i = 0; i < table->recycled_partition_count; i++) {
        const struct partition *partition =
            partition_by_id(&table->partitions, table->recycled_partitions[i].id);

        if (parent < partition->dropped && partition_is_dropped_at(partition, parent))
            return tg_fail(msg, TG_REFUSED,
                           "could not restore table %s: other loads were reverted at version "
                           "%" PRIu64 ", which could change the rows of partition '%s' in the "
                           "recycle bin; recover or purge that first",
                           table->name, parent, partition->name);
    }
    return 0;
}

static int check_restore(const struct state *state, const struct table *table,
                         const struct command_restore *command, version_t parent,
                         struct tg_errmsg *msg)
{
    if (command->conditional && command->if_version != table->committed)
        return tg_fail(msg, TG_CONFLICT,
                       "could not restore table %s: its current version is %" PRIu64
                       ", not %" PRIu64,
                       table->name, table->committed, command->if_version);
    int err = check_limits(state, table, parent, msg);
    if (err == 0)
        err = check_recycled(table, parent, msg);
    if (err == 0 && table_schema_at(table, parent) != &table->schema)
        err = txn_check_state_growth(state, msg); /* the current schema joins the history */
    if (err == 0)
        err = table_check_schema_restore(table, parent, msg);
    return err != 0 || command->force ? err : check_precommitted(state, table, parent, msg);
}

/* Returns a dropped partition to the table's last committed version. */
static void revive_partition(struct table *table, struct partition *partition)
{
    TG_CHECK_MEMORY(partition_add_gap(partition, (struct partition_gap){partition->dropped,
                                                                        table->committed}) == 0);
    partition->dropped = 0;
    partition->changed = table->committed;
    table_unrecycle_partition(table, partition->id);
}

static void restore_partition(struct table *table, struct partition *partition, version_t parent)
{
    bool existed = partition_exists_at(partition, parent);

    if (existed == partition_exists_at(partition, table->committed))
        return;
    if (existed)
        revive_partition(table, partition);
    else
        partition->dropped = partition->changed = table->committed;
}

/* Undoing a revert of a DUPLICATE table changes rows without giving a tablet a version. Feeds and
 * rebucketings must still see that the partition has changed. */
static void mark_changed_since(struct table *table, version_t parent)
{
    for (uint32_t i = 0; i < table->partitions.count; i++) {
        struct partition *partition = &table->partitions.list[i];

        if (partition->changed > parent && partition_exists_at(partition, parent))
            partition->changed = table->committed;
    }
}

static void commit_restore(struct state *state, struct table *table, version_t parent,
                           struct apply_result *result)
{
    struct table_retention *retention = &table->retention;

    TG_CHECK(retention_keeps(&retention->issued, parent));
    const struct txn *txn = txn_commit_restore(state, table, parent);
    retention->restores = tg_must_reallocarray(retention->restores, retention->restore_count + 1,
                                               sizeof *retention->restores);
    retention->restores[retention->restore_count++] = (struct restore){table->committed, parent};
    if (!hidden_loads_agree(&retention->hidden, parent, table->committed - 1))
        mark_changed_since(table, parent);
    table_restore_hidden(table, parent);
    txn_report(txn, result);
    result->table = table->id;
    result->time_us = txn->commit_us;
}

/* A restore of the latest version involves no replica, and the feed reports it as a difference. */
int restore_dropped_partition(struct state *state, struct table *table, struct partition *partition,
                              struct apply_result *result)
{
    const version_t last = partition->dropped - 1;

    if (table->history.narrowed > last)
        return tg_fail(&result->msg, TG_REFUSED,
                       "could not recover partition '%s': version %" PRIu64
                       " restored other columns of table %s, which may not hold its rows; restore "
                       "version %" PRIu64 " instead, which also undoes every later load",
                       partition->name, table->history.narrowed, table->name, last);
    int err = check_limits(state, table, table->committed, &result->msg);
    if (err != 0)
        return err;
    commit_restore(state, table, table->committed, result);
    revive_partition(table, partition);
    auto_increment_restored(table, last);
    return 0;
}

int apply_restore(struct state *state, const struct command_restore *command,
                  struct apply_result *result)
{
    struct database *database;
    struct table *table;
    version_t parent = 0;
    int err = catalog_find_db(&state->catalog, command->db, &database, &result->msg);

    if (err == 0)
        err = catalog_find_table(database, command->table, &table, &result->msg);
    if (err == 0)
        err = table_resolve_bound(state, table, command->to, &parent, &result->msg);
    if (err == 0)
        err = check_restore(state, table, command, parent, &result->msg);
    if (err != 0)
        return err;

    commit_restore(state, table, parent, result);
    for (uint32_t i = 0; i < table->partitions.count; i++) {
        struct partition *partition = &table->partitions.list[i];
        restore_partition(table, partition, parent);
        if (table->partitions.kind == PARTITION_NONE && partition->dropped == 0)
            table->default_buckets = partition->bucket_count;
    }
    const uint32_t schema_id = table->schema.id;
    table_restore_schema(table, parent);
    if (table->schema.id != schema_id)
        jobs_follow_schema(state, table);
    auto_increment_restored(table, parent);
    return 0;
}
