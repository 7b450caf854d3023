/* SPDX-License-Identifier: Apache-2.0 */
/* A revert is exact only if nothing has replaced the rows of its target since. The table may change while a
 * participant works, so the leader checks the target first, and apply checks the plan at the begin and again at
 * the commit. */
#include "coordinator/machine/state/revert.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/search.h"
#include "coordinator/machine/state/horizon.h"
#include "coordinator/machine/state/read_point.h"
#include "coordinator/machine/state/undone_alter.h"

const struct revert *revert_of_target(const struct table *table, version_t target)
{
    for (uint32_t i = 0; i < table->retention.revert_count; i++)
        if (table->retention.reverts[i].target == target)
            return &table->retention.reverts[i];
    return NULL;
}

version_t revert_load(const struct table *table, version_t target)
{
    const struct revert *revert = revert_find(&table->retention, target);

    return table->schema.key_model != KEY_DUPLICATE ? 0 : revert != NULL ? revert->load : target;
}

/* Whether loads that this revert did not see may have left some of its keys inexact. */
static bool may_be_inexact(const struct table *table, version_t version)
{
    const struct revert *revert = revert_find(&table->retention, version);

    return revert != NULL && revert->read + 1 < version &&
           (revert->replays_updates || table->schema.has_sequence || table->schema.merge_on_write);
}

version_t revert_base(const struct table *table, version_t target, version_t at)
{
    const struct table_retention *retention = &table->retention;
    version_t first = target;

    if (table->schema.key_model != KEY_UNIQUE)
        return target - 1;
    for (uint32_t i = retention->revert_count; i-- > 0 && retention->reverts[i].version >= first;) {
        const struct revert *revert = &retention->reverts[i];

        /* If no later revert reaches past the target, it is undone like a load, whatever it is,
         * unless that would return to inexact keys. */
        if (revert->version <= at &&
            (revert->version != target || first < target || may_be_inexact(table, revert->target)))
            first = MIN(first, revert->target);
    }
    return first - 1;
}

/* Notes that a revert which is in effect undoes `target`. */
static void note_undone(const struct table_retention *retention, version_t target, bool *undone,
                        struct msg_revert *message)
{
    const struct revert *revert = revert_find(retention, target);

    if (revert != NULL)
        undone[revert - retention->reverts] = true;
    else
        message->passed[message->passed_count++] = target;
}

static void list_emptied(const struct table *table, struct msg_revert *message)
{
    message->emptied = tg_must_calloc(table->partitions.count + 1, sizeof *message->emptied);
    for (uint32_t i = 0; i < table->partitions.count; i++) {
        const struct partition *partition = &table->partitions.list[i];
        uint32_t count = partition->truncation_count;

        while (count > 0 && partition->truncations[count - 1] >= message->written)
            count--;
        if (count > 0 && partition->truncations[count - 1] > message->base)
            message->emptied[message->emptied_count++] =
                (struct revert_emptied){partition->id, partition->truncations[count - 1]};
    }
}

void revert_describe(const struct table *table, struct msg_revert *message)
{
    _Static_assert(REVERT_PASSED_MAX > 2 * REVERTS_MAX, "it may list every revert and its target");
    const struct table_retention *retention = &table->retention;
    const struct revert *revert;

    message->base = revert_base(table, message->version, message->at);
    message->written = message->version;
    if (table->schema.key_model != KEY_UNIQUE)
        return;
    while (message->base + 1 < message->written &&
           (revert = revert_find(retention, message->written)) != NULL)
        message->written = revert->target;
    list_emptied(table, message);

    bool *undone = tg_must_calloc(retention->revert_count + 1, sizeof *undone);
    message->passed = tg_must_calloc(2 * retention->revert_count + 1, sizeof *message->passed);
    note_undone(retention, message->version, undone, message);
    for (uint32_t i = retention->revert_count;
         i-- > 0 && (revert = &retention->reverts[i])->version > message->base;) {
        if (revert->version > message->at)
            continue;
        message->passed[message->passed_count++] = revert->version;
        if (!undone[i])
            note_undone(retention, revert->target, undone, message);
    }
    free(undone);
    qsort(message->passed, message->passed_count, sizeof *message->passed, compare_u64);
}

static int fail_replaced(version_t target, version_t by, const char *how, const char *partition,
                         struct tg_errmsg *msg)
{
    return tg_fail(msg, TG_CONFLICT,
                   "version %" PRIu64 " %s %s%s%s%s; restore version %" PRIu64
                   " instead only if every later load and change should be undone too%s",
                   by, how, partition != NULL ? "partition '" : "the table",
                   partition != NULL ? partition : "", partition != NULL ? "'" : "",
                   by > target ? " afterwards" : "", target - 1,
                   by > target ? ", and otherwise delete or reload the rows"
                               : ", and otherwise reload the affected rows from that version");
}

/* Whether the restore changed no row, but only took back the ALTER TABLE of a rejected file. Below
 * feature level 6, UNDO_DDL leaves such restores. */
static bool only_undoes_alter(const struct state *state, const struct table *table,
                              const struct restore *restore)
{
    return state_has(state, FEATURE_SAFE_DEFAULTS) && restore->parent + 2 == restore->version &&
           table_is_extended_by(table, restore->parent + 1);
}

/* DELETE and UPDATE rewrite the partitions of a DUPLICATE table, which the catalog records as an overwrite. */
static const char *how_emptied(const struct table *table)
{
    return table->schema.key_model == KEY_DUPLICATE
               ? "(a DELETE, UPDATE, TRUNCATE or overwrite) rewrote"
               : "truncated or overwrote";
}

/* The last restore from version `first` on that a revert cannot cross, or 0. */
static version_t last_restore(const struct state *state, const struct table *table, version_t first)
{
    const struct restore *restores = table->retention.restores;

    for (uint32_t i = table->retention.restore_count; i-- > 0 && restores[i].version >= first;)
        if (!only_undoes_alter(state, table, &restores[i]))
            return restores[i].version;
    return 0;
}

/* RECOVER PARTITION commits a restore of the latest version. Returns NULL for any other version. */
static const char *recovered_partition(const struct table *table, version_t version)
{
    const struct restore *restore = restore_find(&table->retention, version);

    if (restore == NULL || restore->parent != version - 1)
        return NULL;
    for (uint32_t i = 0; i < table->partitions.count; i++)
        if (partition_is_dropped_at(&table->partitions.list[i], version - 1) &&
            !partition_is_dropped_at(&table->partitions.list[i], version))
            return table->partitions.list[i].name;
    return NULL;
}

static int check_table(const struct state *state, const struct table *table, version_t target,
                       struct tg_errmsg *msg)
{
    const version_t truncated = table_last_truncation(table, table->committed);
    const version_t restored = last_restore(state, table, target);

    if (table->schema.key_model == KEY_AGGREGATE)
        return tg_fail(msg, TG_REFUSED,
                       "an AGGREGATE table combines the values of its loads; load the same rows "
                       "with the header 'negative: true' to undo sums, or restore an earlier "
                       "version");
    if (restored >= target && restored > truncated && recovered_partition(table, restored) != NULL)
        return fail_replaced(target, restored, "recovered", recovered_partition(table, restored),
                             msg);
    if (MAX(truncated, restored) >= target)
        return fail_replaced(target, MAX(truncated, restored),
                             restored > truncated ? "restored" : how_emptied(table), NULL, msg);
    for (uint32_t i = 0; i < table->partitions.count; i++) {
        const struct partition *partition = &table->partitions.list[i];

        if (partition_is_dropped_by(partition, target) ||
            partition_is_truncated_by(partition, target))
            return fail_replaced(target, target, "replaced or dropped", partition->name, msg);
    }
    return 0;
}

static int fail_expired(version_t target, version_t base, version_t earliest, struct tg_errmsg *msg)
{
    return tg_fail(msg, TG_EXPIRED,
                   "%sthat needs version %" PRIu64
                   " and all later changes, but the earliest version is %" PRIu64,
                   base + 1 < target ? "it overlaps another revert, so " : "", base, earliest);
}

static int wrap(const struct table *table, version_t target, int err, struct tg_errmsg *msg)
{
    return err == 0 ? 0
                    : tg_wrap(msg, err, "could not revert version %" PRIu64 " of table %s", target,
                              table->name);
}

int revert_check_target(const struct state *state, const struct table *table, version_t target,
                        struct tg_errmsg *msg)
{
    if (target > table->visible)
        return horizon_check(table, target, true, msg);
    const version_t earliest = table_changes_after(table);
    const version_t base = revert_base(table, target, table->visible);

    return wrap(table, target,
                base < earliest ? fail_expired(target, base, earliest, msg)
                                : check_table(state, table, target, msg),
                msg);
}

int revert_check_in_effect(const struct state *state, const struct table *table,
                           const struct revert *revert, struct tg_errmsg *msg)
{
    const struct table_retention *retention = &table->retention;
    version_t last = revert->version;
    bool is_undone = false;

    for (uint32_t i = retention->restore_count; i-- > 0;) {
        const struct restore *restore = &retention->restores[i];

        /* A restore of the latest version, as by RECOVER PARTITION, undoes nothing. */
        if (restore->version > revert->version && restore->parent != restore->version - 1 &&
            !only_undoes_alter(state, table, restore))
            return tg_fail(msg, TG_CONFLICT,
                           "version %" PRIu64 " of table %s was reverted by version %" PRIu64
                           ", but version %" PRIu64 " restored the table to version %" PRIu64
                           " afterwards; if that brought its rows back, delete or reload them",
                           revert->target, table->name, revert->version, restore->version,
                           restore->parent);
    }
    for (uint32_t i = 0; i < retention->revert_count; i++) {
        if (retention->reverts[i].target != last)
            continue;
        last = retention->reverts[i].version;
        is_undone = !is_undone;
    }
    if (!is_undone)
        return 0;
    return tg_fail(msg, TG_CONFLICT,
                   "version %" PRIu64 " of table %s was reverted, and version %" PRIu64
                   " undid that; to revert it again, revert version %" PRIu64,
                   revert->target, table->name, last, last);
}

/* `emptied` has the truncations that have left the list, and the list those that are not visible yet. */
static int check_partition(const struct table *table, const struct partition *partition,
                           version_t target, struct tg_errmsg *msg)
{
    if (partition == NULL)
        return tg_fail(msg, TG_CONFLICT, "a partition that it wrote was dropped afterwards");
    const uint32_t count = partition->truncation_count;
    const version_t emptied =
        MAX(partition->emptied, count > 0 ? partition->truncations[count - 1] : 0);
    const char *name = table->partitions.kind != PARTITION_NONE ? partition->name : NULL;

    if (partition->dropped != 0)
        return fail_replaced(target, partition->dropped,
                             name != NULL ? "dropped or rebucketed" : "rebucketed", name, msg);
    return emptied >= target ? fail_replaced(target, emptied, how_emptied(table), name, msg) : 0;
}

static int check_room(const struct table *table, version_t target, struct tg_errmsg *msg)
{
    const struct table_retention *retention = &table->retention;
    const version_t load = revert_load(table, target);

    if (retention->revert_count == REVERTS_MAX)
        return tg_fail(msg, TG_REFUSED,
                       "it retains too many reverts (limit %d); clean it first, which deletes its "
                       "old versions",
                       REVERTS_MAX);
    if (load != 0 && retention->hidden.count >= HIDDEN_BY_REVERTS_MAX &&
        !hidden_loads_has(&retention->hidden, load, table->committed))
        return tg_fail(
            msg, TG_REFUSED,
            "it still stores too many reverted loads (limit %d); rewrite it with "
            "`tidegate recluster --buckets %u`, and clean it; also drop older savepoints "
            "and purge its dropped partitions; its history is then lost",
            HIDDEN_BY_REVERTS_MAX, table->default_buckets);
    return 0;
}

static int check_plan(const struct state *state, const struct table *table,
                      const struct revert_options *plan, struct tg_errmsg *msg)
{
    const version_t target = plan->version;
    const struct table_retention *retention = &table->retention;
    const struct revert *earlier = revert_of_target(table, target);
    const version_t base = revert_base(table, target, plan->read);
    const version_t last =
        retention->revert_count > 0 ? retention->reverts[retention->revert_count - 1].version : 0;

    if (target > plan->read || plan->read > table->visible)
        return tg_fail(msg, TG_INVALID, "it was planned at version %" PRIu64, plan->read);
    /* The participant's pin keeps these versions, unless it has lost its lease. */
    if (base < retention->issued.horizon)
        return fail_expired(target, base, retention->horizon, msg);
    if (earlier != NULL)
        return tg_fail(msg, TG_CONFLICT, "version %" PRIu64 " has already reverted it",
                       earlier->version);
    /* Its rows would give way to those of the other revert, which may hold the target's values. */
    if (table->schema.key_model == KEY_UNIQUE && last > plan->read)
        return tg_fail(msg, TG_CONFLICT,
                       "version %" PRIu64 " reverted another version meanwhile; repeat the request",
                       last);
    int err = check_table(state, table, target, msg);
    if (err == 0 && plan->partition_count == 0)
        err = tg_fail(msg, TG_REFUSED,
                      "it changed no rows; to undo a schema change, restore version %" PRIu64
                      ", which also undoes every later load",
                      target - 1);
    for (uint32_t i = 0; i < plan->partition_count && err == 0; i++)
        err = check_partition(table, partition_by_id(&table->partitions, plan->partitions[i].id),
                              target, msg);
    return err != 0 ? err : check_room(table, target, msg);
}

int revert_check_plan(const struct state *state, const struct table *table,
                      const struct revert_options *plan, struct tg_errmsg *msg)
{
    return wrap(table, plan->version, check_plan(state, table, plan, msg), msg);
}
