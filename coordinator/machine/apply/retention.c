/* SPDX-License-Identifier: Apache-2.0 */
/* Savepoints, holds, clean and requested actions. The log orders them, and each is checked against the
 * others here, so an expired version never becomes readable again. */
#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/failpoint.h"
#include "common/base/invariant.h"
#include "coordinator/machine/apply/handlers.h"
#include "coordinator/machine/apply/instants.h"
#include "coordinator/machine/apply/revert.h"
#include "coordinator/machine/apply/txn_check.h"
#include "coordinator/machine/apply/users.h"
#include "coordinator/machine/state/erasure.h"
#include "coordinator/machine/state/horizon.h"
#include "coordinator/machine/state/partitions.h"
#include "coordinator/machine/state/table_schemas.h"
#include "coordinator/machine/state/time_lookup.h"
#include "coordinator/machine/state/undo_history.h"

#define APPEND(list, count, item)                                         \
    do {                                                                  \
        (list) = tg_must_reallocarray(list, (count) + 1, sizeof *(list)); \
        (list)[(count)++] = (item);                                       \
    } while (0)
#define REMOVE(list, count, at) \
    memmove(at, (at) + 1, (size_t)((list) + --(count) - (at)) * sizeof *(list))

static struct table *find_table(const struct state *state, table_id id, struct apply_result *result)
{
    struct table *table = catalog_table_by_id(&state->catalog, id);
    if (table_is_live(table))
        return table;
    tg_fail(&result->msg, TG_NOT_FOUND, "table %" PRIu64 " has been dropped", id);
    return NULL;
}

/* Makes participants reject older read points and report their pins again. */
static void raise_read_epoch(struct state *state, struct table *table)
{
    table->retention.read_epoch = ++state->read_epoch;
}

/* Records an action that takes effect at once. Returns its requested time. */
static uint64_t record_instant(struct state *state, const struct table *table,
                               enum instant_action action, version_t version, const char *name,
                               const char *reason)
{
    struct instant *instant = instant_request(state, table, action, version);
    uint64_t requested_us = instant->requested_us;

    snprintf(instant->label, sizeof instant->label, "%s", name);
    snprintf(instant->reason, sizeof instant->reason, "%s", reason);
    instant_complete(state, instant);
    return requested_us;
}

/* ---- Savepoints ---- */

int apply_savepoint_create(struct state *state, const struct command_keep *command,
                           struct apply_result *result)
{
    struct table *table = find_table(state, command->table, result);
    if (table == NULL)
        return TG_NOT_FOUND;
    struct table_retention *retention = &table->retention;
    const struct savepoint *existing = savepoint_find(retention, command->name);
    if (existing != NULL)
        return tg_fail(&result->msg, TG_EXISTS,
                       "savepoint \"%s\" of table %s already exists, at version %" PRIu64
                       "; choose another name, or drop it, which lets that version expire",
                       command->name, table->name, existing->version);
    if (retention->savepoint_count == SAVEPOINTS_MAX)
        return tg_fail(
            &result->msg, TG_REFUSED,
            "table %s has too many savepoints (limit %d); drop one, which lets its version expire",
            table->name, SAVEPOINTS_MAX);
    if (txn_check_state_size(state, &result->msg) != 0)
        return TG_LIMIT;
    version_t version = command->has_version ? command->version : table->visible;
    int err = horizon_check(table, version, false, &result->msg);
    if (err != 0)
        return err;

    const struct savepoint *same = savepoint_of_version(retention, version);
    struct savepoint savepoint = {.version = version,
                                  .from_us = table_version_time(table, version),
                                  .until_us = same != NULL ? same->until_us : 0};
    if (same == NULL && version <= table->times_archived && table->times_archived > 0) {
        if (command->until_us == 0)
            return tg_fail(&result->msg, TG_BUSY, "table %s has changed; retry", table->name);
        savepoint.from_us = command->from_us;
        savepoint.until_us = command->until_us;
    }
    memcpy(savepoint.name, command->name, sizeof savepoint.name);
    savepoint.created_us = result->time_us =
        record_instant(state, table, INSTANT_SAVEPOINT, version, command->name, "");
    APPEND(retention->savepoints, retention->savepoint_count, savepoint);
    return 0;
}

int apply_savepoint_drop(struct state *state, const struct command_keep *command,
                         struct apply_result *result)
{
    struct table *table = find_table(state, command->table, result);
    if (table == NULL)
        return TG_NOT_FOUND;
    struct table_retention *retention = &table->retention;
    struct savepoint *savepoint = savepoint_find(retention, command->name);
    if (savepoint == NULL)
        return tg_fail(&result->msg, TG_NOT_FOUND, "table %s has no savepoint \"%s\"", table->name,
                       command->name);
    result->time_us = record_instant(state, table, INSTANT_SAVEPOINT, savepoint->version,
                                     command->name, "dropped");
    REMOVE(retention->savepoints, retention->savepoint_count, savepoint);
    raise_read_epoch(state, table);
    return 0;
}

/* ---- Holds ---- */

/* Backups and connectors need holds, and must be able to read a cluster whose state is full. */
enum { HOLDS_WHEN_FULL = 16 };

int apply_hold_set(struct state *state, const struct command_keep *command,
                   struct apply_result *result)
{
    struct table *table = find_table(state, command->table, result);
    if (table == NULL)
        return TG_NOT_FOUND;
    struct table_retention *retention = &table->retention;
    struct hold *existing = hold_find(retention, command->name);
    struct hold hold = {.version = table->visible, .ttl_s = HOLD_TTL_S_DEFAULT};
    if (existing != NULL)
        hold = *existing;
    else if (retention->hold_count >= HOLDS_MAX)
        return tg_fail(&result->msg, TG_REFUSED,
                       "table %s has too many holds (limit %d); drop one whose consumer no longer "
                       "needs its versions",
                       table->name, HOLDS_MAX);
    else if (retention->hold_count >= HOLDS_WHEN_FULL &&
             txn_check_state_size(state, &result->msg) != 0)
        return TG_LIMIT;
    /* The scans of all users share a hold, so any reader may extend that. */
    const bool is_shared = hold_is_for_scans(command->name);
    const bool may_reduce =
        existing == NULL ||
        hold_authorize(state, table, existing, is_shared ? NULL : &result->msg) == 0;
    if (!may_reduce && !is_shared)
        return TG_REFUSED;
    if (existing == NULL && !is_shared)
        memcpy(hold.user, state->acting_user, sizeof hold.user);
    if (command->has_version && (command->version < hold.version || !is_shared))
        hold.version = command->version;
    if (command->ttl_s > (may_reduce ? 0 : hold.ttl_s))
        hold.ttl_s = command->ttl_s;
    int err = horizon_check(table, hold.version, true, &result->msg);
    if (err != 0)
        return err;

    memcpy(hold.name, command->name, sizeof hold.name);
    hold.expires_ms = state->elapsed_ms + (uint64_t)hold.ttl_s * 1000;
    if (existing != NULL)
        *existing = hold;
    else
        APPEND(retention->holds, retention->hold_count, hold);
    return 0;
}

int apply_hold_drop(struct state *state, const struct command_keep *command,
                    struct apply_result *result)
{
    struct table *table = find_table(state, command->table, result);
    if (table == NULL)
        return TG_NOT_FOUND;
    struct hold *hold = hold_find(&table->retention, command->name);
    if (hold == NULL)
        return tg_fail(&result->msg, TG_NOT_FOUND, "table %s has no hold \"%s\"", table->name,
                       command->name);
    if (hold_authorize(state, table, hold, &result->msg) != 0)
        return TG_REFUSED;
    REMOVE(table->retention.holds, table->retention.hold_count, hold);
    return 0;
}

int apply_hold_expire(struct state *state, const struct command_keep *command,
                      struct apply_result *result)
{
    struct table *table = find_table(state, command->table, result);
    if (table == NULL)
        return TG_NOT_FOUND;
    struct hold *hold = hold_find(&table->retention, command->name);
    if (hold == NULL || hold->expires_ms > state->elapsed_ms)
        return tg_fail(&result->msg, TG_STALE, "hold \"%s\" was renewed or dropped", command->name);
    FAILPOINT("hold.before_expiry");
    if (!hold_is_for_scans(hold->name))
        record_instant(state, table, INSTANT_CLEAN, hold->version, hold->name, "hold expired");
    REMOVE(table->retention.holds, table->retention.hold_count, hold);
    return 0;
}

/* ---- Clean ---- */

/* Savepoints before `end` copy the time of their successor while the state has it. */
static void complete_savepoints(struct table *table, version_t end)
{
    for (uint32_t i = 0; i < table->retention.savepoint_count; i++) {
        struct savepoint *savepoint = &table->retention.savepoints[i];
        if (savepoint->until_us == 0 && savepoint->version >= table->retention.horizon &&
            savepoint->version < end)
            savepoint->until_us = table_version_time(table, savepoint->version + 1);
    }
}

/* The times stay in the table's timeline, whose pages leave memory only once the archive has them. */
int apply_timeline_evict(struct state *state, const struct command_timeline_evict *command,
                         struct apply_result *result)
{
    const uint32_t kept = command->times_kept;
    const uint64_t lost_us = command->discards_lost ? 0 : state->txns.evicted_labels.lost_us;

    result->repeated = command->pages <= state->timeline.archived_pages && kept == 0;
    timeline_evict(&state->timeline, command->pages);
    for (struct table *table = state->catalog.tables; kept > 0 && table != NULL;
         table = table->hh.next) {
        const uint64_t count = (table_evictable_times(table, kept, lost_us) / kept + 7) / 8 * kept;
        if (count == 0)
            continue;
        table->times_archived = MAX(table->times_archived, table->times_dropped) + count;
        complete_savepoints(table, table->times_archived);
        time_index_evict(&table->times, table->times_archived - table->times_dropped);
    }
    return 0;
}

/* Forgets the times of expired versions, except those that the erasure deadline still needs. */
static void trim_times(const struct state *state, struct table *table)
{
    version_t first = table->retention.horizon;

    if (table->retention.erasure.seconds > 0)
        first = MIN(first, erasure_due(state, table, state->elapsed_ms));
    if (first > table->times_dropped)
        table->times_dropped += time_index_trim(&table->times, first - 1 - table->times_dropped);
}

/* `instant` is that of the requested clean, or NULL. */
static void raise_horizon(struct state *state, struct table *table, version_t wanted,
                          struct instant *instant)
{
    struct table_retention *retention = &table->retention;
    version_t horizon = horizon_allowed(state, table, wanted);

    if (instant != NULL) {
        instant->tables[0].version = horizon;
        instant->stats.versions += horizon - retention->horizon;
    }
    if (horizon == retention->horizon)
        return;
    complete_savepoints(table, horizon);
    retention->horizon = horizon;
    TG_CHECK_INVARIANTS(table_retention_check(retention, table->visible));
    trim_times(state, table);
    table_forget_before(table, horizon);
    raise_read_epoch(state, table);
}

struct pending_action {
    struct table *table;
    struct table_action *action;
    struct instant *instant;
};

static bool find_action(const struct state *state, table_id table, uint64_t id,
                        struct pending_action *found, struct apply_result *result)
{
    found->table = find_table(state, table, result);
    if (found->table == NULL)
        return false;
    found->action = table_action_find(&found->table->retention, id);
    found->instant = timeline_pending(&state->timeline, table, id);
    if (found->action != NULL && found->instant != NULL)
        return true;
    tg_fail(&result->msg, TG_NOT_FOUND, "action %" PRIu64 " has already completed", id);
    return false;
}

/* The horizon is computed here, so that an ALTER TABLE or a hold just ahead in the log counts. */
int apply_clean_begin(struct state *state, const struct command_clean_begin *command,
                      struct apply_result *result)
{
    struct pending_action pending;
    struct table *table = find_table(state, command->table, result);
    if (table == NULL)
        return TG_NOT_FOUND;
    version_t before = table->retention.horizon;
    if (command->action == 0)
        raise_horizon(state, table, horizon_wanted(state, table, 0, state->elapsed_ms), NULL);
    else if (find_action(state, table->id, command->action, &pending, result))
        raise_horizon(state, table, pending.action->horizon, pending.instant);
    else
        return TG_NOT_FOUND;
    result->table = table->id;
    result->expired = command->action == 0 ? table->retention.horizon - before : 0;
    return 0;
}

static void forget_restores(struct table_retention *retention)
{
    while (retention->restore_count > 0 &&
           retention->restores[0].version <= retention->issued.horizon) {
        retention->expired_restore = retention->restores[0].version;
        REMOVE(retention->restores, retention->restore_count, &retention->restores[0]);
    }
}

int apply_clean_end(struct state *state, const struct command_clean_end *command,
                    struct apply_result *result)
{
    struct table *table = find_table(state, command->table, result);
    if (table == NULL)
        return TG_NOT_FOUND;
    struct retention *issued = &table->retention.issued;
    if (command->record.seq != issued->seq + 1 || !retention_is_subset(&command->record, issued) ||
        !table_retention_allows(&table->retention, &command->record))
        return tg_fail(&result->msg, TG_STALE,
                       "retention record %" PRIu64 " of table %s is out of date",
                       command->record.seq, table->name);
    const uint32_t expired_columns = retention_count_expired_columns(issued);
    retention_close(issued);
    TG_CHECK_MEMORY(retention_copy(issued, &command->record) == 0);
    undo_history_keep_expired(&table->retention);
    forget_restores(&table->retention);
    TG_CHECK_INVARIANTS(table_retention_check(&table->retention, table->visible));
    partitions_remove_unused(state, table);
    revert_forget(table);
    table_expire_schemas(table);
    if (table->retention.erasure.seconds > 0 &&
        retention_count_expired_columns(issued) > expired_columns)
        erasure_note_expired_columns(table);
    return 0;
}

/* ---- Clustering ---- */

int apply_clustering_mark(struct state *state, const struct command_clustering_mark *command,
                          struct apply_result *result)
{
    const struct table *table = find_table(state, command->table, result);
    if (table == NULL)
        return TG_NOT_FOUND;
    struct partition *partition = partition_by_id(&table->partitions, command->partition);
    if (partition == NULL || command->issued > partition->clustering.mark)
        return tg_fail(&result->msg, TG_STALE, "the clustering mark is out of date");
    struct clustering *clustering = &partition->clustering;
    if (command->issued > clustering->issued)
        clustering->issued = command->issued;
    if (command->mark > clustering->mark) {
        clustering->mark = command->mark;
        clustering->read_epoch = ++state->read_epoch;
    }
    return 0;
}

static void request_clustering(struct table *table, const struct partition *only,
                               struct table_action *action, struct instant *instant)
{
    if (only != NULL) {
        action->partition = only->id;
        snprintf(instant->label, sizeof instant->label, "%s", only->name);
    }
    action->version = table->visible;
    action->bulk_only = instant->automatic && table->retention.clustering_loads == CLUSTERING_AUTO;
    for (uint32_t i = 0; i < table->partitions.count; i++)
        if (table_action_covers(action, table->partitions.list[i].id))
            table->partitions.list[i].clustering.loads = 0;
}

/* ---- Requested actions ---- */

int apply_action_request(struct state *state, const struct command_action_request *command,
                         struct apply_result *result)
{
    struct table *table = find_table(state, command->table, result);
    if (table == NULL)
        return TG_NOT_FOUND;
    enum instant_action instant_action = command->kind == ACTION_CLEAN     ? INSTANT_CLEAN
                                         : command->kind == ACTION_COMPACT ? INSTANT_COMPACTION
                                                                           : INSTANT_CLUSTERING;
    const struct partition *partition = partition_by_name(&table->partitions, command->partition);
    if (partition == NULL && command->partition[0] != '\0')
        return tg_fail(&result->msg, TG_NOT_FOUND, "Unknown partition '%s' in table '%s'",
                       command->partition, table->name);
    if ((command->kind == ACTION_REBUCKET) != (command->buckets > 0))
        return tg_fail(&result->msg, TG_INVALID,
                       "a rebucketing, and no other action, needs buckets");
    if (command->kind == ACTION_REBUCKET &&
        table_action_count(&table->retention, ACTION_REBUCKET) > 0)
        return tg_fail(&result->msg, TG_CONFLICT,
                       "table %s is already being rebucketed; retry when that has completed",
                       table->name);
    if (table_action_count(&table->retention, command->kind) >= ACTIONS_PER_KIND_MAX)
        return tg_fail(&result->msg, TG_LIMIT,
                       "table %s has %d unfinished %s requests; retry when one has completed",
                       table->name, ACTIONS_PER_KIND_MAX, instant_action_name(instant_action));

    struct instant *instant = instant_request(state, table, instant_action, table->visible);
    struct table_action action = {
        .id = instant->requested_us, .kind = command->kind, .requested_ms = state->elapsed_ms};
    action.buckets = command->buckets;
    instant->automatic = command->automatic;
    if (instant_action == INSTANT_CLUSTERING)
        request_clustering(table, partition, &action, instant);
    if (action.kind == ACTION_CLEAN) {
        action.horizon = horizon_wanted(state, table, command->keep, state->elapsed_ms);
        raise_horizon(state, table, action.horizon, instant);
        /* Even if nothing expired: the pins of reads that have ended must not count. */
        raise_read_epoch(state, table);
    }
    APPEND(table->retention.actions, table->retention.action_count, action);
    result->time_us = action.id;
    return 0;
}

static bool is_clean_with_deadline(const struct pending_action *pending)
{
    return pending->action->kind == ACTION_CLEAN && pending->table->retention.erasure.seconds > 0;
}

int apply_action_start(struct state *state, const struct command_action *command,
                       struct apply_result *result)
{
    struct pending_action pending;
    if (!find_action(state, command->table, command->id, &pending, result))
        return TG_NOT_FOUND;
    if (is_clean_with_deadline(&pending) && !pending.action->started)
        pending.action->scope = erasure_scope(state, pending.table);
    pending.action->started = true;
    pending.instant->state = INSTANT_INFLIGHT;
    return 0;
}

int apply_action_end(struct state *state, const struct command_action *command,
                     struct apply_result *result)
{
    struct pending_action pending;
    if (!find_action(state, command->table, command->id, &pending, result))
        return TG_NOT_FOUND;
    if (is_clean_with_deadline(&pending)) {
        pending.table->retention.erasure.cleaned_ms = state->elapsed_ms;
        pending.table->retention.erasure.cleaned_seq = 0;
        if (command->reached_all)
            erasure_confirm(pending.table, &pending.action->scope);
    }
    uint64_t versions = pending.instant->stats.versions;
    pending.instant->stats = command->stats;
    pending.instant->stats.versions = versions;
    instant_complete(state, pending.instant);
    REMOVE(pending.table->retention.actions, pending.table->retention.action_count, pending.action);
    return 0;
}
