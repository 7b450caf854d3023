/* SPDX-License-Identifier: Apache-2.0 */
/* Databases, tables, tablets and versions in a snapshot. */
#include "coordinator/machine/snapshot/snapshot_sections.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/loop_progress.h"
#include "common/codec/msgpack.h"
#include "coordinator/machine/state/invariants.h"
#include "coordinator/machine/state/table_schemas.h"
#include "coordinator/machine/state/views.h"

/* ---- Replicas and tablets ---- */

enum { WIRE_HEALTHY, WIRE_LAGGING, WIRE_CATCHING_UP, WIRE_JOINING, WIRE_JOINING_CATCHING_UP };

static void encode_status(const void *record, struct buf *out)
{
    const struct replica *replica = record;
    if (replica->joining)
        mp_uint(out, replica->catching_up ? WIRE_JOINING_CATCHING_UP : WIRE_JOINING);
    else if (replica->lagging)
        mp_uint(out, replica->catching_up ? WIRE_CATCHING_UP : WIRE_LAGGING);
    else
        mp_uint(out, WIRE_HEALTHY);
}

static void decode_status(struct cursor *cursor, void *record)
{
    struct replica *replica = record;
    uint64_t status = mp_read_uint_max(cursor, WIRE_JOINING_CATCHING_UP);
    replica->lagging = status != WIRE_HEALTHY;
    replica->catching_up = status == WIRE_CATCHING_UP || status == WIRE_JOINING_CATCHING_UP;
    replica->joining = status >= WIRE_JOINING;
}

static const struct record_hooks status_hooks = {.encode = encode_status, .decode = decode_status};

/* An unknown chain is encoded as nil. */
static void write_chain(bool known, const struct digest *chain, struct buf *out)
{
    if (known)
        mp_bin(out, chain->bytes, sizeof chain->bytes);
    else
        mp_nil(out);
}

static bool read_chain(struct cursor *cursor, struct digest *chain)
{
    if (mp_read_nil(cursor))
        return false;
    struct slice bytes = mp_read_bin(cursor, sizeof chain->bytes);
    if (bytes.len == sizeof chain->bytes)
        memcpy(chain->bytes, bytes.data, bytes.len);
    else
        cursor_fail(cursor, TG_CORRUPT);
    return true;
}

static void encode_missed_chain(const void *record, struct buf *out)
{
    const struct replica *replica = record;
    write_chain(replica->missed_known, &replica->missed_chain, out);
}

static void decode_missed_chain(struct cursor *cursor, void *record)
{
    struct replica *replica = record;
    replica->missed_known = read_chain(cursor, &replica->missed_chain);
}

static const struct record_hooks missed_chain_hooks = {.encode = encode_missed_chain,
                                                       .decode = decode_missed_chain};

#define REPLICA_FIELDS(F)                    \
    F(UINT(node_id), node)                   \
    F(COMPUTED(bool, status_hooks), lagging) \
    F(BOOL, diverged)                        \
    F(UINT(version_t), first_missing)        \
    F(UINT(version_t), last_missing)         \
    F(UINT(rowset_id), written_from)         \
    F(COMPUTED(struct digest, missed_chain_hooks), missed_chain)
static RECORD_DEFINE(replica, REPLICA_FIELDS, );

static void encode_chain(const void *record, struct buf *out)
{
    const struct tablet *tablet = record;
    write_chain(tablet->chain_known, &tablet->chain, out);
}

static void decode_chain(struct cursor *cursor, void *record)
{
    struct tablet *tablet = record;
    tablet->chain_known = read_chain(cursor, &tablet->chain);
}

static const struct record_hooks chain_hooks = {.encode = encode_chain, .decode = decode_chain};

static void encode_salvage(const void *pointer, struct buf *out)
{
    const struct salvage *salvage = *(struct salvage *const *)pointer;
    if (salvage != NULL)
        record_encode(salvage_record, salvage, out);
    else
        mp_nil(out);
}

static void decode_salvage(struct cursor *cursor, void *pointer)
{
    struct salvage **salvage = pointer;
    if (mp_read_nil(cursor))
        return;
    *salvage = tg_must_calloc(1, sizeof **salvage);
    record_read(salvage_record, cursor, *salvage);
}

static const struct record_hooks salvage_hooks = {.encode = encode_salvage,
                                                  .decode = decode_salvage};

#define LOST_VERSIONS_FIELDS(F) \
    F(UINT(version_t), after)   \
    F(UINT(version_t), last)
static RECORD_DEFINE(lost_versions, LOST_VERSIONS_FIELDS, );

#define TABLET_FIELDS(F)                                                  \
    F(UINT(tablet_id), id)                                                \
    F(ARRAY(RECORD(replica), replica_count, REPLICAS_MAX), replicas)      \
    F(UINT(version_t), first_touched)                                     \
    F(LIST(UINT(version_t), touched_count, UINT32_MAX), touched)          \
    F(LIST(RECORD(lost_versions), loss_count, TABLET_LOSSES_MAX), losses) \
    F(UINT(uint32_t), loss_generation)                                    \
    F(UINT(version_t), changes_lost)                                      \
    F(CUSTOM(struct salvage *, salvage_hooks), salvage)                   \
    F(BOOL, disputed)                                                     \
    F(COMPUTED(struct digest, chain_hooks), chain)                        \
    F(ADDED(RANGE(uint8_t, 0, REPLICATION_MAX)), own_replication)         \
    F(ADDED(UINT(rowset_id)), lowered_at)
static RECORD_DEFINE(tablet, TABLET_FIELDS, );

/* ---- Tables and databases ---- */

static void encode_tablet(const void *pointer, struct buf *out)
{
    record_encode(tablet_record, *(struct tablet *const *)pointer, out);
}

static void decode_tablet(struct cursor *cursor, void *pointer)
{
    struct tablet **tablet = pointer;
    *tablet = tg_must_calloc(1, sizeof **tablet);
    record_read(tablet_record, cursor, *tablet);
    (*tablet)->touched_capacity = (*tablet)->touched_count;
}

static const struct record_hooks tablet_hooks = {.encode = encode_tablet, .decode = decode_tablet};

static void encode_times(const void *index, struct buf *out)
{
    time_index_encode(index, out);
}

static void decode_times(struct cursor *cursor, void *index)
{
    time_index_decode(cursor, index);
}

static const struct record_hooks times_hooks = {.encode = encode_times, .decode = decode_times};

static bool link_partitions(struct table *table)
{
    const struct partition_map *map = &table->partitions;
    if (!partition_map_is_valid(map, &table->schema, table->tablet_count))
        return false;
    for (uint32_t i = 0; i < map->count; i++) {
        const struct partition *partition = &map->list[i];
        if (partition->bucket_count == 0 ||
            (partition->dropped > table->committed && partition->dropped != PARTITION_STAGED))
            return false;
        for (uint32_t bucket = 0; bucket < partition->bucket_count; bucket++) {
            table->tablets[partition->first_tablet + bucket]->partition = partition->id;
            table->tablets[partition->first_tablet + bucket]->bucket = bucket;
        }
    }
    return map->kind != PARTITION_NONE || map->count > 0;
}

static bool validate_table(void *record)
{
    struct table *table = record;
    if (!link_partitions(table))
        return false;
    if (table->distribution == NULL) /* readers pass it to memcpy */
        table->distribution = tg_must_calloc(0, sizeof *table->distribution);
    for (uint32_t i = 0; i < table->distribution_count; i++) {
        if (table->distribution[i] >= table->schema.column_count)
            return false;
    }
    for (uint32_t i = 0; i < table->tablet_count; i++)
        table->tablets[i]->table = table;
    return table_check(table) == NULL && table_schemas_are_valid(table);
}

#define AUTO_RANGE_FIELDS(F)                     \
    F(RANGE(uint64_t, 0, AUTO_VALUES_END), next) \
    F(RANGE(uint64_t, 0, AUTO_VALUES_END), end)  \
    F(UINT(txn_id), txn)                         \
    F(UINT(rowset_id), load)                     \
    F(ADDED(RECORD(auto_span)), supplied)
static RECORD_DEFINE(auto_range, AUTO_RANGE_FIELDS, );

#define TABLE_FIELDS(F)                                                                       \
    F(UINT(table_id), id)                                                                     \
    F(UINT(db_id), db)                                                                        \
    F(CHARS(NAME_BYTES), name)                                                                \
    F(RECORD(schema), schema)                                                                 \
    F(TEXT(TABLE_COMMENT_MAX), comment)                                                       \
    F(LIST(UINT(uint32_t), distribution_count, COLUMNS_MAX), distribution)                    \
    F(RANGE(uint32_t, 1, BUCKETS_MAX), default_buckets)                                       \
    F(RANGE(uint8_t, 1, REPLICATION_MAX), replication)                                        \
    F(BOOL, write_all)                                                                        \
    F(BOOL, occ)                                                                              \
    F(RECORD(table_retention), retention)                                                     \
    F(BOOL, purged)                                                                           \
    F(RECORD(partition_map), partitions)                                                      \
    F(RECORD(dynamic_properties), dynamic)                                                    \
    F(UINT(uint64_t), dynamic_seq)                                                            \
    F(UINT(uint64_t), created_us)                                                             \
    F(UINT(uint64_t), placement_epoch)                                                        \
    F(LIST(CUSTOM(struct tablet *, tablet_hooks), tablet_count, TABLE_TABLETS_MAX), tablets)  \
    F(UINT(version_t), committed)                                                             \
    F(UINT(version_t), visible)                                                               \
    F(UINT(uint64_t), row_estimate)                                                           \
    F(LIST(UINT(version_t), truncation_count, UINT32_MAX), truncations)                       \
    F(UINT(version_t), times_dropped)                                                         \
    F(CUSTOM(struct time_index, times_hooks), times)                                          \
    F(ADDED(LIST(RECORD(auto_range), auto_range_count, AUTO_RANGES_MAX)), auto_ranges)        \
    F(ADDED(RECORD(schema_history)), history)                                                 \
    F(ADDED(RECORD(index_list)), indexes)                                                     \
    F(ADDED(RECORD(auto_tracking)), auto_tracking)                                            \
    F(ADDED(UINT(version_t)), unpublished)                                                    \
    F(ADDED(RECORD(recycled)), recycled)                                                      \
    F(ADDED(LIST(RECORD(recycled_partition), recycled_partition_count, PARTITIONS_MAX)),      \
      recycled_partitions)                                                                    \
    F(ADDED(BOOL), replication_grows)                                                         \
    F(ADDED(UINT(uint64_t)), name_reused_us)                                                  \
    F(ADDED(LIST(RECORD(past_recycled), past_recycled_count, PARTITIONS_MAX)), past_recycled) \
    F(ADDED(UINT(version_t)), forgotten_drop)                                                 \
    F(ADDED(UINT(version_t)), column_removed)                                                 \
    F(ADDED(UINT(version_t)), delayed)                                                        \
    F(ADDED(BOOL), is_from_backup)                                                            \
    F(ADDED(BOOL), has_auto_buckets)                                                          \
    F(ADDED(UINT(version_t)), times_archived)                                                 \
    F(ADDED(UINT(version_t)), deleted)                                                        \
    F(ADDED(UINT(uint64_t)), deleting_job)                                                    \
    F(ADDED(UINT(version_t)), others_deleted)                                                 \
    F(ADDED(RECORD(kept_partitions)), kept)                                                   \
    F(ADDED(BOOL), is_unexported)                                                             \
    F(ADDED(RECORD(freshness)), freshness)                                                    \
    F(ADDED(RECORD(lost_values)), lost_values)                                                \
    F(ADDED(UINT(version_t)), redefined)                                                      \
    F(ADDED(RECORD(kafka_offsets)), kafka_offsets)                                            \
    F(ADDED(BOOL), allows_offset_gaps)                                                        \
    F(ADDED(RANGE(uint8_t, LISTED_NONE, LISTED_NAMED)), listed_rows)                          \
    F(ADDED(RANGE(uint8_t, EARLIER_FILES_NONE, EARLIER_FILES_NAMED)), earlier_files)          \
    F(ADDED(UINT(uint64_t)), files_mark)                                                      \
    F(ADDED(UINT(uint64_t)), guessed_from)
static RECORD_DEFINE(table, TABLE_FIELDS, .validate = validate_table);

#define DATABASE_FIELDS(F)                                         \
    F(UINT(db_id), id)                                             \
    F(CHARS(NAME_BYTES), name)                                     \
    F(UINT(uint64_t), created_us)                                  \
    F(ADDED(RECORD(recycled)), recycled)                           \
    F(ADDED(LIST(RECORD(view_def), view_count, VIEWS_MAX)), views) \
    F(ADDED(UINT(uint64_t)), name_reused_us)                       \
    F(ADDED(UINT(uint64_t)), names_forgotten_us)                   \
    F(ADDED(RECORD(expired_precommits)), expired_precommits)
static RECORD_DEFINE(database, DATABASE_FIELDS, );

/* ---- The catalog ---- */

void catalog_encode(const struct catalog *catalog, struct buf *out)
{
    mp_array(out, 2);
    mp_array(out, HASH_CNT(hh_id, catalog->databases_by_id));
    for (const struct database *database = catalog->databases_by_id; database != NULL;
         database = database->hh_id.next)
        record_encode(database_record, database, out);
    mp_array(out, HASH_CNT(hh, catalog->tables));
    for (const struct table *table = catalog->tables; table != NULL; table = table->hh.next)
        record_encode(table_record, table, out);
}

static void decode_database(struct cursor *cursor, struct catalog *catalog)
{
    struct database *database = tg_must_calloc(1, sizeof *database);
    record_read(database_record, cursor, database);
    if (cursor->err == 0 &&
        (catalog_stored_database(catalog, database->id) != NULL || !views_are_sorted(database) ||
         (is_recycled(&database->recycled) ? database->id == SYSTEM_DB_ID
                                           : catalog_database(catalog, database->name) != NULL)))
        cursor_fail(cursor, TG_CORRUPT);
    if (cursor->err == 0) {
        catalog_add_database(catalog, database);
    } else {
        views_close(database);
        record_close(expired_precommits_record, &database->expired_precommits);
        free(database);
    }
}

/* The table's ids and name must be unused, and its database must exist. */
static bool fits_catalog(const struct catalog *catalog, const struct table *table)
{
    for (uint32_t i = 0; i < table->tablet_count; i++) {
        if (catalog_tablet(catalog, table->tablets[i]->id) != NULL)
            return false;
    }
    if (catalog_table_by_id(catalog, table->id) != NULL)
        return false;
    const struct database *database = catalog_stored_database(catalog, table->db);
    return table->purged || (database != NULL && (is_recycled(&table->recycled) ||
                                                  !catalog_has_name(database, table->name)));
}

/* Apply relies on the next completion time being later than all recorded ones. */
static bool times_are_closed(const struct state *state, const struct table *table)
{
    return table->visible == 0 || table_version_time(table, table->visible) <= state->timestamp_us;
}

static void decode_table(struct cursor *cursor, struct state *state, bool strip)
{
    struct catalog *catalog = &state->catalog;
    struct table *table = tg_must_calloc(1, sizeof *table);
    loop_progress_report();
    record_read(table_record, cursor, table);
    if (cursor->err == 0 && !(fits_catalog(catalog, table) && times_are_closed(state, table)))
        cursor_fail(cursor, TG_CORRUPT);
    if (cursor->err != 0) {
        table_free(table);
        return;
    }
    if (strip)
        table_strip(table);
    catalog_add_table(catalog, table);
    for (uint32_t i = 0; i < table->tablet_count; i++)
        catalog_add_tablet(catalog, table->tablets[i]);
}

static int compare_tablets(const struct tablet *a, const struct tablet *b)
{
    return (a->id > b->id) - (a->id < b->id);
}

void catalog_decode(struct cursor *cursor, struct state *state, bool strip)
{
    struct catalog *catalog = &state->catalog;
    mp_expect_array(cursor, 2);
    /* Their limits are left to apply, which exempts the archive and its purged predecessors. */
    uint32_t databases = mp_read_array(cursor, UINT32_MAX);
    for (uint32_t i = 0; cursor->err == 0 && i < databases; i++)
        decode_database(cursor, catalog);
    uint32_t tables = mp_read_array(cursor, UINT32_MAX);
    for (uint32_t i = 0; cursor->err == 0 && i < tables; i++)
        decode_table(cursor, state, strip);
    HASH_SRT(hh, catalog->tablets, compare_tablets); /* the order in which they were created */
}
