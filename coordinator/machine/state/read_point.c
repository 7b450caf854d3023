/* SPDX-License-Identifier: Apache-2.0 */
/* Resolves read requests against the catalog. */
#include "coordinator/machine/state/read_point.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/knob.h"
#include "common/base/log.h"
#include "common/base/time_text.h"
#include "common/catalog/column_time.h"
#include "common/catalog/key_prefix.h"
#include "common/catalog/row_ttl.h"
#include "coordinator/machine/state/backup_holds.h"
#include "coordinator/machine/state/horizon.h"
#include "coordinator/machine/state/table_schemas.h"
#include "coordinator/machine/state/txn_access.h"
#include "coordinator/machine/state/views.h"

enum {
    FORMER_DATABASES_MAX = 8, /* each costs a pass over the history of names */
    FUTURE_US = 500000,       /* tolerated skew of a reader's clock */
    WHOLE_POINT_TABLETS = 128 /* up to this many, a point that can be reused is worth more */
};

/* Prints both times as dates, so that a client that sent seconds for microseconds sees 1970. */
static int fail_before_creation(const struct table *table, uint64_t us, struct tg_errmsg *msg)
{
    char requested[TIME_TEXT_SIZE];
    char created[TIME_TEXT_SIZE];

    time_text_print(us, requested);
    time_text_print(table->created_us, created);
    return tg_fail(msg, TG_NOT_FOUND, "table %s did not exist at %s, it was created at %s",
                   table->name, requested, created);
}

static int resolve_time(struct time_lookup *times, const struct table *table, uint64_t us,
                        bool is_lower_end, version_t *version, struct tg_errmsg *msg)
{
    version_t horizon = table->retention.horizon;
    char requested[TIME_TEXT_SIZE];
    char earliest[TIME_TEXT_SIZE];

    const struct savepoint *savepoint = savepoint_at_time(&table->retention, us);
    if (savepoint != NULL && !is_lower_end) {
        *version = savepoint->version;
        return 0;
    }
    *version = lookup_version(times, table, us);
    if (*version >= horizon)
        return 0;
    time_text_print(us, requested);
    time_text_print(lookup_time(times, table, horizon), earliest);
    return retention_fail_expired(
        msg, horizon, "the history of table %s at %s has expired; the earliest time is %s and",
        table->name, requested, earliest);
}

uint64_t table_name_reused_us(const struct state *state, const struct table *table)
{
    return MAX(table->name_reused_us,
               catalog_stored_database(&state->catalog, table->db)->name_reused_us);
}

int table_check_name(const struct state *state, const struct table *table, uint64_t us,
                     struct tg_errmsg *msg)
{
    return name_history_check(&state->names, catalog_stored_database(&state->catalog, table->db),
                              table->name, us, msg);
}

/* Whether a read of the table can have returned `us` as its X-Tidegate-As-Of. */
static bool is_time_of_table(const struct state *state, struct time_lookup *times,
                             const struct table *table, uint64_t us)
{
    const struct savepoint *savepoint = savepoint_at_time(&table->retention, us);

    if (us == table_name_reused_us(state, table) || (savepoint != NULL && us == savepoint->from_us))
        return true;
    const version_t version = lookup_version(times, table, us);
    return version >= table->retention.horizon && lookup_time(times, table, version) == us;
}

/* Rule 35: a time that the log has misdated is refused. */
static int check_clock(const struct state *state, struct time_lookup *times,
                       const struct table *table, const struct read_bound *bound,
                       struct tg_errmsg *msg)
{
    if (clock_spans_check(&state->clock_spans, bound, NULL) == 0 ||
        is_time_of_table(state, times, table, bound->value))
        return 0;
    return clock_spans_check(&state->clock_spans, bound, msg);
}

/* Resolves one bound of a read to a version. A time before the table's creation is an error, except
 * as the lower bound of a change range, where it means "from the beginning". */
static int resolve(const struct state *state, struct time_lookup *times, const struct table *table,
                   struct read_bound bound, bool is_lower_end, uint64_t now_us, version_t *version,
                   struct tg_errmsg *msg)
{
    switch (bound.at) {
    case READ_LATEST:
        *version = table->visible;
        return 0;
    case READ_EARLIEST:
        *version = table->retention.horizon;
        return 0;
    case READ_SAVEPOINT: {
        const struct savepoint *savepoint = savepoint_find(&table->retention, bound.savepoint);
        if (savepoint == NULL)
            return tg_fail(msg, TG_NOT_FOUND, "table %s has no savepoint \"%s\"", table->name,
                           bound.savepoint);
        *version = savepoint->version;
        return horizon_check(table, *version, is_lower_end, msg);
    }
    case READ_VERSION:
        *version = bound.value;
        return horizon_check(table, *version, is_lower_end, msg);
    case READ_TIME:
        if (bound.value > now_us && bound.value - now_us > FUTURE_US)
            return tg_fail(msg, TG_FUTURE,
                           "timestamp %" PRIu64 " us is %" PRIu64 " us in the future", bound.value,
                           bound.value - now_us);
        if (bound.value > state->timestamp_us)
            return tg_fail(msg, TG_NOT_YET,
                           "timestamp %" PRIu64
                           " us is not closed yet: transactions may still complete at or before it",
                           bound.value);
        if (check_clock(state, times, table, &bound, msg) != 0)
            return TG_REFUSED;
        if (bound.value < table->created_us && !is_lower_end)
            return fail_before_creation(table, bound.value, msg);
        if (table_check_name(state, table, bound.value, msg) != 0)
            return TG_EXPIRED;
        return resolve_time(times, table, bound.value, is_lower_end, version, msg);
    }
    return tg_fail(msg, TG_INVALID, "unknown kind of read bound %d", (int)bound.at);
}

int table_resolve_bound(const struct state *state, struct time_lookup *times,
                        const struct table *table, struct read_bound bound, version_t *version,
                        struct tg_errmsg *msg)
{
    return resolve(state, times, table, bound, false, state->timestamp_us, version, msg);
}

/* Whether another table had this one's name in `db`, and reached the version under it. */
static bool had_version(const struct name_history *history, db_id db, const struct table *table,
                        version_t version)
{
    for (uint32_t i = 0; i < history->count; i++) {
        const struct name_change *old = &history->list[i];

        if (old->db == db && old->version >= version && old->id != table->id &&
            strcmp(old->from, table->name) == 0)
            return true;
    }
    return false;
}

/* Whether a client may have got the number from another table under the same names. Version 0 is
 * empty in all tables. Of a purged database, only the highest version of any table is known. */
static bool is_ambiguous(const struct state *state, const struct table *table, version_t version)
{
    const struct name_history *history = &state->names;
    const struct database *db = catalog_stored_database(&state->catalog, table->db);
    uint32_t searches = 0;

    if (version == 0)
        return false;
    for (uint32_t i = 0; db->name_reused_us != 0 && i < history->count; i++) {
        const struct name_change *old = &history->list[i];

        if (old->db != 0 || old->version < version || old->id == db->id ||
            strcmp(old->from, db->name) != 0)
            continue;
        const struct database *former = catalog_stored_database(&state->catalog, old->id);
        if (former == NULL || ++searches > FORMER_DATABASES_MAX)
            return true;
        const struct table *other = catalog_table(former, table->name);
        if ((other != NULL && other->visible >= version) ||
            had_version(history, former->id, table, version))
            return true;
    }
    return table->name_reused_us != 0 && had_version(history, db->id, table, version);
}

int table_check_unambiguous(const struct state *state, const struct table *table, uint64_t number,
                            struct tg_errmsg *msg)
{
    if (!is_ambiguous(state, table, number))
        return 0;
    return tg_fail(msg, TG_CONFLICT,
                   "version %" PRIu64 " in the condition may be that of another table that was "
                   "named %s; give the X-Tidegate-As-Of of your read instead of its version",
                   number, table->name);
}

int table_resolve_condition(const struct state *state, const struct table *table, uint64_t *number,
                            struct tg_errmsg *msg)
{
    const struct read_bound time = {.at = READ_TIME, .value = *number};
    struct tg_errmsg reason = {0};

    if (*number < TIME_TEXT_FIRST_US)
        return 0;
    const int err =
        table_resolve_bound(state, &(struct time_lookup){0}, table, time, number, &reason);
    if (err == 0)
        return 0;
    if (err == TG_REFUSED)
        return tg_fail(msg, TG_CONFLICT, "condition failed for table %s: %s", table->name,
                       reason.text);
    return tg_fail(msg, TG_CONFLICT,
                   "condition failed: table %s was replaced since time %" PRIu64
                   ", or retains no version of that time; read the table again and retry",
                   table->name, time.value);
}

/* A lagging replica that lacks no version of the tablet may have some that the log has lost. */
static bool can_serve(const struct tablet *tablet, const struct replica *replica, version_t version)
{
    if (!replica->joining && replica->first_missing > tablet_last_touched(tablet))
        return replica->first_missing > version;
    return replica->first_missing > tablet_required_version(tablet, version);
}

/* Lists replicas in order of preference: healthy ones, lagging ones that have the required version,
 * then the rest. This is only a hint; each replica checks the required version itself. */
static void fill_tablet(const struct tablet *tablet, version_t version,
                        struct read_point_tablet *out)
{
    *out = (struct read_point_tablet){.tablet = tablet->id,
                                      .loss_generation = tablet->loss_generation,
                                      .clustered = tablet_partition(tablet)->clustering.mark,
                                      .required_version = tablet_required_version(tablet, version)};
    for (int turn = 0; turn < 3; turn++) {
        for (unsigned i = 0; i < tablet->replica_count && i < REPLICAS_MAX; i++) {
            const struct replica *replica = &tablet->replicas[i];
            int rank = !replica->lagging ? 0 : can_serve(tablet, replica, version) ? 1 : 2;
            if (rank == turn && replica->node != 0)
                out->replicas[out->replica_count++] = replica->node;
        }
        if (turn < 2)
            out->ready = out->replica_count;
    }
}

version_t table_changes_after(const struct table *table)
{
    version_t after = table->retention.horizon;

    for (uint32_t i = 0; i < table->tablet_count; i++)
        after = MAX(after, table->tablets[i]->changes_lost);
    return after;
}

static int resolve_after(const struct state *state, struct time_lookup *times,
                         const struct table *table, const struct msg_read_point *message,
                         uint64_t now_us, struct msg_read_point_reply *reply, struct tg_errmsg *msg)
{
    struct read_bound after = message->after;
    bool onward = message->listing == READ_LIST_ALL;
    bool is_empty = (after.at == READ_VERSION && after.value == 0) ||
                    (after.at == READ_TIME && after.value < table->created_us);
    int err = 0;

    reply->changes_after = table_changes_after(table);
    if (after.at == READ_EARLIEST)
        reply->after = reply->changes_after;
    else if (onward || !is_empty)
        err = resolve(state, times, table, after, onward, now_us, &reply->after, msg);
    else if (after.at == READ_TIME && (err = check_clock(state, times, table, &after, msg)) == 0)
        err = table_check_name(state, table, after.value, msg);
    if (err != 0 || !onward || reply->after >= reply->changes_after)
        return err;
    /* A feed must not pass over changes that were declared lost while their rows remain. */
    return retention_fail_expired(msg, reply->changes_after,
                                  "changes after version %" PRIu64
                                  " of table %s were declared lost;",
                                  reply->after, table->name);
}

static version_t next_readable(const struct table_retention *retention, version_t after)
{
    version_t next = MAX(after + 1, retention->horizon);

    for (uint32_t i = 0; next > after + 1 && i < retention->savepoint_count; i++)
        if (retention->savepoints[i].version > after)
            next = MIN(next, retention->savepoints[i].version);
    return next;
}

/* Whether `version` has a column that was dropped at `before`. Its values are new to a consumer. */
static bool revives_column(const struct table *table, version_t before, version_t version)
{
    if (before >= table->history.narrowed)
        return false;
    const struct schema *old = table_schema_at(table, before);
    const struct schema *schema = table_schema_at(table, version);
    if (schema == old)
        return false;
    int16_t places[COLUMN_IDS_MAX];
    schema_locate_ids(old, places);
    for (uint32_t i = 0; i < schema->column_count; i++)
        if (schema->columns[i].id < old->next_column_id && places[schema->columns[i].id] < 0)
            return true;
    return false;
}

static void fill_versions(struct time_lookup *times, const struct table *table,
                          struct msg_read_point_reply *reply)
{
    /* The request starts again for each segment that it fetches from the archive. */
    const bool is_old = MAX(reply->after + 1, table->retention.horizon) <= table->times_archived;
    const uint64_t limit = is_old ? 2 * TIME_SEGMENT_TIMES : READ_VERSIONS_MAX;
    uint64_t max = MIN(reply->version - reply->after, limit);
    version_t version = reply->after;

    reply->versions = tg_must_calloc(max + 1, sizeof *reply->versions);
    while (version < reply->version && reply->version_count < max && times->missed == NULL) {
        struct read_point_version *entry = &reply->versions[reply->version_count++];

        entry->version = next_readable(&table->retention, version);
        entry->revives_column = revives_column(table, version, entry->version);
        reply->revives_column |= entry->revives_column;
        version = entry->version;
        entry->time_us = lookup_time(times, table, version);
        if (version <= reply->changes_after)
            entry->kind = VERSION_SNAPSHOT;
        else if (restore_find(&table->retention, version) != NULL)
            entry->kind = VERSION_RESTORE;
        else
            entry->replace = table_last_truncation(table, version) == version;
    }
    reply->more = version < reply->version;
    reply->version = version;
}

/* Returns NULL unless the changes of the version are listed. */
static struct read_point_version *find_version(struct msg_read_point_reply *reply,
                                               version_t version)
{
    if (version <= MAX(reply->after, reply->changes_after) || version > reply->version ||
        reply->version_count == 0)
        return NULL;
    return &reply->versions[reply->version_count - 1 - (reply->version - version)];
}

static void mark_reverts(const struct table_retention *retention,
                         struct msg_read_point_reply *reply)
{
    for (uint32_t i = retention->revert_count;
         i-- > 0 && retention->reverts[i].version > reply->after;) {
        struct read_point_version *entry = find_version(reply, retention->reverts[i].version);

        if (entry != NULL) {
            entry->kind = VERSION_REVERT;
            entry->load = retention->reverts[i].load;
        }
    }
}

/* Flags the version if the feed includes it. */
static bool mark_replacement(struct msg_read_point_reply *reply, version_t version)
{
    struct read_point_version *entry = find_version(reply, version);

    if (entry != NULL)
        entry->replaces_partitions = true;
    return entry != NULL;
}

static int fill_partition(const struct table *table, const struct partition *partition,
                          bool with_changes, bool needs_tablets, struct msg_read_point_reply *reply)
{
    if (with_changes ? partition->dropped != 0 && partition->dropped <= reply->after
                     : partition_is_dropped_at(partition, reply->version))
        return 0;
    if (partition->rebucketed && partition->created > reply->version)
        return 0;
    struct read_point_version *swap =
        partition->rebucketed ? find_version(reply, partition->created) : NULL;
    if (swap != NULL)
        swap->kind = VERSION_NO_ROWS;
    struct partition *copy = partition_map_append(&reply->partitions, partition);
    if (copy == NULL)
        return TG_NOMEM;
    copy->origin = partition->origin;
    copy->dropped = partition->dropped;
    mark_replacement(reply, partition->dropped);
    for (uint32_t i = 0; with_changes && i < partition->gap_count; i++) {
        mark_replacement(reply, partition->gaps[i].dropped);
        if (partition_add_gap(copy, partition->gaps[i]) != 0)
            return TG_NOMEM;
    }
    for (uint32_t i = 0; with_changes && i < partition->truncation_count; i++)
        if (mark_replacement(reply, partition->truncations[i]))
            partition_add_truncation(copy, partition->truncations[i]);
    /* Tablets are most of the response, and a feed usually needs those of few partitions. */
    bool is_unchanged = with_changes && !reply->revives_column && partition->dropped == 0 &&
                        MAX(partition->written, partition->changed) <= reply->after;
    if (table->partitions.kind != PARTITION_NONE && !needs_tablets &&
        (partition->written == 0 || is_unchanged))
        copy->bucket_count = 0;
    for (uint32_t i = 0; i < copy->bucket_count; i++)
        fill_tablet(table->tablets[partition->first_tablet + i], reply->version,
                    &reply->tablets[reply->tablet_count++]);
    return 0;
}

bool read_point_is_pruned(const struct table *table, const struct msg_read_point *message)
{
    bool has_hint = message->keys.from_count + message->keys.to_count > 0 ||
                    message->wants_outline || message->ranges.is_set;

    return has_hint && !message->with_changes && table->partitions.kind != PARTITION_NONE &&
           table->tablet_count > KNOB(WHOLE_POINT_TABLETS);
}

/* Invalid keys select all partitions. The participant parses them again, and reports the error. */
static void find_range_at(int32_t offset, const struct read_keys *keys,
                          const struct msg_read_point_reply *reply, struct buf *low,
                          struct buf *high)
{
    const struct time_zone zone = {.offset = offset};
    struct key_prefix from, to = {0};

    if (key_prefix_parse(&reply->schema, &zone, keys->from, keys->from_count, &from, NULL) == 0 &&
        key_prefix_parse(&reply->schema, &zone, keys->to, keys->to_count, &to, NULL) == 0)
        key_prefix_partition_range(&reply->partitions, &from, keys->is_get ? &from : &to, low,
                                   high);
    key_prefix_close(&from);
    key_prefix_close(&to);
}

/* The leader reads no time zone files. If zones more than a day apart give the same range, the keys
 * that matter have no UTC offset. Otherwise all partitions are selected. */
static void find_partition_range(const struct read_keys *keys,
                                 const struct msg_read_point_reply *reply, struct buf *low,
                                 struct buf *high)
{
    enum { FAR = 13 * 3600 };
    struct buf other_low = BUF_INIT, other_high = BUF_INIT;

    find_range_at(keys->any_zone ? -FAR : keys->zone_offset, keys, reply, low, high);
    if (!keys->any_zone)
        return;
    find_range_at(FAR, keys, reply, &other_low, &other_high);
    if (!slice_equal(buf_slice(low), buf_slice(&other_low)) ||
        !slice_equal(buf_slice(high), buf_slice(&other_high)))
        buf_clear(high);
    buf_close(&other_low);
    buf_close(&other_high);
}

static int fill_partitions(const struct table *table, const struct msg_read_point *message,
                           const bool *written, struct msg_read_point_reply *reply)
{
    struct buf low = BUF_INIT, high = BUF_INIT, chosen = BUF_INIT;
    const struct read_ranges *ranges = &reply->ranges;
    const bool is_pruned = read_point_is_pruned(table, message);
    size_t tablets = 0;

    if (is_pruned && message->ranges.is_set)
        record_copy(read_ranges_record, &message->ranges, &reply->ranges);
    if (is_pruned)
        find_partition_range(&message->keys, reply, &low, &high);
    for (uint32_t i = 0; i < table->partitions.count; i++) {
        const struct partition *partition = &table->partitions.list[i];

        if (message->by_id.partition != 0 && message->by_id.partition != partition->id)
            continue;
        if (high.len > 0 && !partition_overlaps(partition, buf_slice(&low), buf_slice(&high)))
            continue;
        if (ranges->is_set && !partition_overlaps_any(partition, ranges->bounds, ranges->count))
            continue;
        buf_append(&chosen, &i, sizeof i);
        tablets += partition->bucket_count;
    }
    reply->tablets = tg_must_calloc(tablets + 1, sizeof *reply->tablets);
    int err = low.err != 0 || high.err != 0 ? TG_NOMEM : chosen.err;
    const uint32_t *indexes = (const void *)chosen.data;
    for (size_t i = 0; err == 0 && i < chosen.len / sizeof *indexes; i++)
        err = fill_partition(table, &table->partitions.list[indexes[i]], message->with_changes,
                             written != NULL && written[indexes[i]], reply);
    buf_close(&low);
    buf_close(&high);
    buf_close(&chosen);
    return err;
}

static int fill_table(const struct table *table, const struct msg_read_point *message,
                      const bool *written, struct msg_read_point_reply *reply)
{
    reply->table = table->id;
    reply->distribution = tg_must_calloc(table->distribution_count, sizeof(uint32_t));
    if (index_list_add_all(&reply->indexes, &table->indexes) != 0)
        return TG_NOMEM;
    reply->distribution_count = table->distribution_count;
    memcpy(reply->distribution, table->distribution, table->distribution_count * sizeof(uint32_t));
    if (reply->version_count > 0)
        mark_reverts(&table->retention, reply);
    hidden_loads_copy(&table->retention.hidden,
                      message->with_changes ? reply->after : reply->version, reply->version,
                      &reply->hidden);
    reply->partitions = partition_map_like(&table->partitions);
    table_map_columns(table, &reply->schema, reply->distribution, reply->distribution_count);
    table_map_columns(table, &reply->schema, reply->partitions.columns,
                      reply->partitions.column_count);
    return fill_partitions(table, message, written, reply);
}

static int find_table(const struct state *state, const struct msg_read_point *message,
                      struct table **table, struct tg_errmsg *msg)
{
    const struct read_by_id *ids = &message->by_id;
    struct database *database;
    int err;

    if (ids->table == 0) {
        err = catalog_find_any_db(&state->catalog, message->db, &database, msg);
        if (err == 0 && message->bound.at == READ_TIME &&
            views_find(database, message->table) != NULL)
            err = name_history_check(&state->names, database, message->table, message->bound.value,
                                     msg);
        return err != 0 ? err : catalog_find_table(database, message->table, table, msg);
    }
    const struct job *job = jobs_find(&state->jobs, ids->job);
    if (job_may_read_dropped(state, job) && job->targets[0].table == ids->table) {
        *table = catalog_stored_table(&state->catalog, ids->table);
        return 0;
    }
    err = backup_find_table(state, ids->table, ids->user, table, msg);
    if (err == 0 && ids->partition != 0 &&
        partition_by_id(&(*table)->partitions, ids->partition) == NULL)
        return tg_fail(msg, TG_NOT_FOUND, "table %s has no partition %" PRIu64, (*table)->name,
                       ids->partition);
    return err;
}

/* Whether the name of the table meant another when the version completed. */
static bool precedes_name(const struct state *state, struct time_lookup *times,
                          const struct table *table, version_t version)
{
    return version >= table->retention.horizon && version <= table->visible &&
           table_version_time(table, version) < table_name_reused_us(state, table) &&
           table_check_name(state, table, lookup_time(times, table, version), NULL) != 0;
}

static void describe_name(const struct state *state, struct time_lookup *times,
                          const struct table *table, const struct msg_read_point *message,
                          struct msg_read_point_reply *reply)
{
    if (message->by_id.table != 0)
        return;
    if (message->bound.at == READ_TIME && precedes_name(state, times, table, reply->version))
        reply->named_us = message->bound.value;
    /* A version that was committed under this name stays readable by its number. */
    reply->is_ambiguous = message->bound.at == READ_VERSION &&
                          is_ambiguous(state, table, reply->version) &&
                          precedes_name(state, times, table, reply->version);
    if (message->with_changes && message->after.at == READ_VERSION && reply->after > 0)
        reply->after_precedes_name =
            message->bound.at == READ_LATEST || message->bound.at == READ_TIME
                ? precedes_name(state, times, table, reply->after + 1) ||
                      is_ambiguous(state, table, reply->after)
                : precedes_name(state, times, table, reply->after) &&
                      is_ambiguous(state, table, reply->after);
    if (message->bound.at != READ_LATEST)
        return;
    if (reply->version == table->visible && precedes_name(state, times, table, reply->version))
        reply->named_us = table_name_reused_us(state, table);
}

/* A table can change its zone once it has no TIMESTAMP column, but earlier versions keep their instants. */
static struct table_zones zones_at(const struct state *state, const struct table *table,
                                   version_t version)
{
    const struct schema *schema = table_schema_at(table, version);
    struct table_zones zones = state_table_zones(state, table);
    char zone[NAME_BYTES];

    row_ttl_zone(&schema->ttl, zone);
    if (zone[0] != '\0' && schema != &table->schema && column_time_has_timestamp(schema))
        strcpy(zones.table, zone);
    return zones;
}

int catalog_read_base(const struct state *state, struct time_lookup *times,
                      const struct msg_read_point *message, uint64_t now_us, const bool *written,
                      struct msg_read_point_reply *reply, struct tg_errmsg *msg)
{
    struct table *table = NULL;
    int err = find_table(state, message, &table, msg);
    if (err != 0 && msg != NULL && msg->cause == CAUSE_NOT_A_TABLE)
        msg->number = state->timestamp_us;
    if (err == 0)
        err = resolve(state, times, table, message->bound, false, now_us, &reply->version, msg);
    if (err == 0 && message->with_changes)
        err = resolve_after(state, times, table, message, now_us, reply, msg);
    if (err != 0 || times->missed != NULL)
        return err;
    if (message->with_changes) {
        if (reply->after > reply->version)
            return tg_fail(msg, TG_INVALID,
                           "the range of changes is empty: it starts after version %" PRIu64
                           " and ends with version %" PRIu64,
                           reply->after, reply->version);
        if (table->history.undone_id != 0)
            reply->first_added_column = table_schema_at(table, reply->after)->next_column_id;
        if (message->listing != READ_LIST_NONE)
            fill_versions(times, table, reply);
        else
            reply->revives_column = revives_column(table, reply->after, reply->version);
    } else {
        reply->after = MIN(table->retention.horizon, reply->version);
    }
    if (reply->version > table_published(table))
        reply->first_unpublished = table_published(table) + 1;
    describe_name(state, times, table, message, reply);
    reply->read_epoch = state->read_epoch;
    reply->precedes_delayed = reply->version < table->delayed;
    reply->feature_level = state->feature_level;
    reply->zones = zones_at(state, table, reply->version);
    err = table_schema_between(table, message->with_changes ? reply->after : reply->version,
                               reply->version, &reply->schema, msg);
    if (err == 0)
        err = fill_table(table, message, written, reply);
    /* The rows of a version depend on its time only through a TTL. */
    times->is_optional =
        times->missed == NULL && !message->with_changes && reply->schema.ttl.seconds == 0;
    const uint64_t time_us = lookup_time(times, table, reply->version);
    reply->time_us = times->missed == NULL ? time_us : 0;
    if (reply->schema.ttl.seconds > 0)
        reply->ttl_us = message->bound.at == READ_TIME     ? message->bound.value
                        : message->bound.at == READ_LATEST ? now_us
                                                           : reply->time_us;
    if (reply->ttl_us != 0)
        reply->ttl_us = clock_spans_ttl_time(&state->clock_spans, reply->ttl_us);
    return err != TG_NOMEM ? err : tg_fail(msg, err, "%s", tg_strerror(err));
}

int catalog_read_point(const struct state *state, struct time_lookup *times,
                       const struct msg_read_point *message, uint64_t now_us,
                       struct msg_read_point_reply *reply, struct tg_errmsg *msg)
{
    return catalog_read_base(state, times, message, now_us, NULL, reply, msg);
}

int catalog_read_outline(const struct state *state, struct time_lookup *times,
                         const struct table *table, const struct msg_read_point *message,
                         struct msg_read_point_reply *reply, struct tg_errmsg *msg)
{
    struct msg_read_point outline = *message;
    version_t version;

    TG_CHECK(read_point_is_pruned(table, message));
    /* This state may be too old to decide that. The next request will. */
    if (table_resolve_bound(state, times, table, message->bound, &version, NULL) != 0)
        outline.bound = (struct read_bound){.at = READ_LATEST};
    outline.ranges = (struct read_ranges){.is_set = true};
    return catalog_read_point(state, times, &outline, state->timestamp_us, reply, msg);
}
