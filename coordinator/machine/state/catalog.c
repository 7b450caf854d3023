/* SPDX-License-Identifier: Apache-2.0 */
/* Catalog indexes, version lookups and replica slot masks. */
#include "coordinator/machine/state/catalog.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/search.h"
#include "coordinator/machine/state/views.h"

RECORD_DEFINE(salvage, SALVAGE_FIELDS, );
RECORD_DEFINE(auto_claim, AUTO_CLAIM_FIELDS, );
RECORD_DEFINE(auto_tracking, AUTO_TRACKING_FIELDS, );
RECORD_DEFINE(recycled, RECYCLED_FIELDS, );
RECORD_DEFINE(recycled_partition, RECYCLED_PARTITION_FIELDS, );
RECORD_DEFINE(past_recycled, PAST_RECYCLED_FIELDS, );

#define KEPT_COLUMN_FIELDS(F)                       \
    F(UINT(uint32_t), id)                           \
    F(CHARS(NAME_BYTES), name)                      \
    F(RANGE(uint8_t, 1, TYPE_KIND_LAST), type.kind) \
    F(UINT(uint8_t), type.precision)                \
    F(UINT(uint8_t), type.scale)                    \
    F(UINT(uint32_t), type.length)                  \
    F(BOOL, is_instant)                             \
    F(BOOL, is_reshaped)                            \
    F(BOOL, is_dropped)                             \
    F(UINT(version_t), since)
RECORD_DEFINE(kept_column, KEPT_COLUMN_FIELDS, );
RECORD_DEFINE(kept_range, KEPT_RANGE_FIELDS, );
RECORD_DEFINE(kept_partitions, KEPT_PARTITIONS_FIELDS, );

struct database *catalog_database(const struct catalog *catalog, const char *name)
{
    struct database *found;
    HASH_FIND(hh, catalog->databases, name, strlen(name), found);
    return found;
}

struct database *catalog_stored_database(const struct catalog *catalog, db_id id)
{
    struct database *found;
    HASH_FIND(hh_id, catalog->databases_by_id, &id, sizeof id, found);
    return found;
}

struct database *catalog_database_by_id(const struct catalog *catalog, db_id id)
{
    struct database *found = catalog_stored_database(catalog, id);
    return found != NULL && !is_recycled(&found->recycled) ? found : NULL;
}

struct table *catalog_table(const struct database *database, const char *name)
{
    struct table *found;
    HASH_FIND(hh_name, database->tables, name, strlen(name), found);
    return found;
}

struct table *catalog_table_by_id(const struct catalog *catalog, table_id id)
{
    struct table *found;
    HASH_FIND(hh, catalog->tables, &id, sizeof id, found);
    return found;
}

struct table *catalog_stored_table(const struct catalog *catalog, table_id id)
{
    struct table *found = catalog_table_by_id(catalog, id);
    return found != NULL && !found->purged ? found : NULL;
}

struct table *catalog_live_table(const struct catalog *catalog, table_id id)
{
    struct table *found = catalog_table_by_id(catalog, id);
    return table_is_live(found) ? found : NULL;
}

unsigned tablet_id_hash(tablet_id id)
{
    return (unsigned)((id / 1024 * UINT64_C(0x9e3779b97f4a7c15) >> 32) + id % 1024);
}

struct tablet *catalog_tablet(const struct catalog *catalog, tablet_id id)
{
    struct tablet *found;
    const unsigned hash = tablet_id_hash(id); /* the macro evaluates it many times */
    HASH_FIND_BYHASHVALUE(hh, catalog->tablets, &id, sizeof id, hash, found);
    return found;
}

int catalog_find_any_db(const struct catalog *catalog, const char *name, struct database **found,
                        struct tg_errmsg *msg)
{
    *found = catalog_database(catalog, name);
    if (*found == NULL)
        return tg_fail(msg, CAUSE_UNKNOWN_DATABASE, "unknown database, database=%s", name);
    return 0;
}

int catalog_check_user_db(const char *name, struct tg_errmsg *msg)
{
    if (strcmp(name, SYSTEM_DB) == 0)
        return tg_fail(msg, TG_REFUSED,
                       "database '%s' is reserved for the archive; use another database", name);
    return 0;
}

int catalog_find_db(const struct catalog *catalog, const char *name, struct database **found,
                    struct tg_errmsg *msg)
{
    int err = catalog_check_user_db(name, msg);
    return err != 0 ? err : catalog_find_any_db(catalog, name, found, msg);
}

bool catalog_has_name(const struct database *database, const char *name)
{
    return catalog_table(database, name) != NULL || views_find(database, name) != NULL;
}

int catalog_find_table(const struct database *database, const char *name, struct table **found,
                       struct tg_errmsg *msg)
{
    *found = catalog_table(database, name);
    if (*found == NULL && views_find(database, name) != NULL)
        return views_fail_no_table(name, msg);
    if (*found == NULL)
        return tg_fail(msg, CAUSE_UNKNOWN_TABLE, "table not found, tableName=%s", name);
    return 0;
}

void catalog_add_database(struct catalog *catalog, struct database *database)
{
    HASH_ADD(hh_id, catalog->databases_by_id, id, sizeof database->id, database);
    if (is_recycled(&database->recycled))
        return;
    TG_CHECK(catalog_database(catalog, database->name) == NULL);
    HASH_ADD_KEYPTR(hh, catalog->databases, database->name, strlen(database->name), database);
}

/* A purged table is indexed by id only, so that its name can be reused. */
void catalog_add_table(struct catalog *catalog, struct table *table)
{
    table_measure_definition(table);
    HASH_ADD(hh, catalog->tables, id, sizeof table->id, table);
    if (table->purged)
        return;
    struct database *database = catalog_stored_database(catalog, table->db);
    TG_CHECK(database != NULL);
    table->in_recycle_bin = is_recycled(&table->recycled) || is_recycled(&database->recycled);
    if (is_recycled(&table->recycled))
        return;
    TG_CHECK(!catalog_has_name(database, table->name));
    HASH_ADD_KEYPTR(hh_name, database->tables, table->name, strlen(table->name), table);
}

static int compare_table_ids(const struct table *a, const struct table *b)
{
    return (a->id > b->id) - (a->id < b->id);
}

static void add_name(struct catalog *catalog, struct table *table, const char name[NAME_BYTES])
{
    struct database *database = catalog_database_by_id(catalog, table->db);
    TG_CHECK(!catalog_has_name(database, name));
    memcpy(table->name, name, NAME_BYTES);
    /* Iteration must have the same order as after restoring a snapshot. */
    HASH_ADD_KEYPTR_INORDER(hh_name, database->tables, table->name, strlen(table->name), table,
                            compare_table_ids);
}

static void remove_name(struct catalog *catalog, struct table *table)
{
    struct database *database = catalog_stored_database(catalog, table->db);
    HASH_DELETE(hh_name, database->tables, table);
}

void catalog_rename_table(struct catalog *catalog, struct table *table, const char name[NAME_BYTES])
{
    remove_name(catalog, table);
    add_name(catalog, table, name);
}

void catalog_recycle_table(struct catalog *catalog, struct table *table, struct recycled recycled)
{
    TG_CHECK(table_is_live(table));
    remove_name(catalog, table);
    table->recycled = recycled;
    table->in_recycle_bin = true;
}

void catalog_recover_table(struct catalog *catalog, struct table *table,
                           const char name[NAME_BYTES])
{
    TG_CHECK(is_recycled(&table->recycled) && !table->purged);
    add_name(catalog, table, name);
    table->recycled = (struct recycled){0};
    table->in_recycle_bin = false;
}

void catalog_purge_table(struct catalog *catalog, struct table *table)
{
    TG_CHECK(!table->purged);
    if (!is_recycled(&table->recycled))
        remove_name(catalog, table);
    table->purged = true;
    table->in_recycle_bin = false;
}

static void set_recycled(struct database *database, struct recycled recycled)
{
    database->recycled = recycled;
    for (struct table *table = database->tables; table != NULL; table = table->hh_name.next)
        table->in_recycle_bin = is_recycled(&recycled);
}

void catalog_recycle_database(struct catalog *catalog, struct database *database,
                              struct recycled recycled)
{
    TG_CHECK(!is_recycled(&database->recycled));
    HASH_DELETE(hh, catalog->databases, database);
    set_recycled(database, recycled);
}

void catalog_recover_database(struct catalog *catalog, struct database *database,
                              const char name[NAME_BYTES])
{
    TG_CHECK(is_recycled(&database->recycled));
    HASH_DELETE(hh_id, catalog->databases_by_id, database);
    memcpy(database->name, name, NAME_BYTES);
    set_recycled(database, (struct recycled){0});
    catalog_add_database(catalog, database);
}

void catalog_remove_database(struct catalog *catalog, struct database *database)
{
    TG_CHECK(database->tables == NULL);
    HASH_DELETE(hh_id, catalog->databases_by_id, database);
    if (!is_recycled(&database->recycled))
        HASH_DELETE(hh, catalog->databases, database);
    views_close(database);
    record_close(expired_precommits_record, &database->expired_precommits);
    free(database);
}

struct recycled_partition *table_recycled_partition(const struct table *table,
                                                    partition_id partition)
{
    for (uint32_t i = 0; i < table->recycled_partition_count; i++)
        if (table->recycled_partitions[i].id == partition)
            return &table->recycled_partitions[i];
    return NULL;
}

void table_unrecycle_partition(struct table *table, partition_id partition)
{
    struct recycled_partition *entry = table_recycled_partition(table, partition);

    if (entry == NULL)
        return;
    const struct recycled_partition *last =
        &table->recycled_partitions[--table->recycled_partition_count];
    memmove(entry, entry + 1, (size_t)(last - entry) * sizeof *entry);
}

void catalog_add_tablet(struct catalog *catalog, struct tablet *tablet)
{
    TG_CHECK(catalog_tablet(catalog, tablet->id) == NULL);
    HASH_ADD_BYHASHVALUE(hh, catalog->tablets, id, sizeof tablet->id, tablet_id_hash(tablet->id),
                         tablet);
    /* uthash would wait for chains of ten, and each commit looks up its tablets many times. */
    if (HASH_COUNT(catalog->tablets) > tablet->hh.tbl->num_buckets)
        HASH_EXPAND_BUCKETS(hh, tablet->hh.tbl, unused);
    for (uint32_t i = 0; i < tablet->loss_count; i++)
        tablet->table->last_lost = MAX(tablet->table->last_lost, tablet->losses[i].last);
    catalog->lagging_count += (uint32_t)__builtin_popcount(tablet_lagging(tablet));
    catalog_update_lagging(catalog, tablet);
}

void catalog_update_lagging(struct catalog *catalog, struct tablet *tablet)
{
    bool is_listed = tablet->lagging_prev != NULL;
    if (is_listed == (tablet_lagging(tablet) != 0))
        return;
    if (is_listed)
        DL_DELETE2(catalog->lagging, tablet, lagging_prev, lagging_next);
    else
        DL_APPEND2(catalog->lagging, tablet, lagging_prev, lagging_next);
    if (is_listed)
        tablet->lagging_prev = tablet->lagging_next = NULL;
}

static void tablet_free(struct tablet *tablet)
{
    if (tablet == NULL)
        return;
    free(tablet->touched);
    free(tablet->losses);
    free(tablet->salvage);
    free(tablet);
}

void table_strip(struct table *table)
{
    partition_map_close(&table->partitions);
    record_close(kept_partitions_record, &table->kept);
    record_close(freshness_record, &table->freshness);
    table_forget_kafka_offsets(table);
    free(table->recycled_partitions);
    free(table->past_recycled);
    free(table->truncations);
    free(table->auto_ranges);
    record_close(auto_tracking_record, &table->auto_tracking);
    time_index_close(&table->times);
    free(table->distribution);
    free(table->comment);
    record_close(index_list_record, &table->indexes);
    record_close(table_retention_record, &table->retention);
    schema_close(&table->schema);
    record_close(schema_history_record, &table->history);
    table->recycled_partitions = NULL;
    table->recycled_partition_count = 0;
    table->past_recycled = NULL;
    table->past_recycled_count = 0;
    table->truncations = NULL;
    table->auto_ranges = NULL;
    table->distribution = NULL;
    table->comment = NULL;
    table->truncation_count = table->auto_range_count = table->distribution_count = 0;
}

void table_free(struct table *table)
{
    for (uint32_t i = 0; table->tablets != NULL && i < table->tablet_count; i++)
        tablet_free(table->tablets[i]);
    free(table->tablets);
    table_strip(table);
    free(table);
}

static void unindex_tablet(struct catalog *catalog, struct tablet *tablet)
{
    catalog->lagging_count -= (uint32_t)__builtin_popcount(tablet_lagging(tablet));
    if (tablet->lagging_prev != NULL)
        DL_DELETE2(catalog->lagging, tablet, lagging_prev, lagging_next);
    HASH_DELETE(hh, catalog->tablets, tablet);
}

void catalog_remove_partitions(struct catalog *catalog, struct table *table, const bool *removed)
{
    struct partition_map *map = &table->partitions;
    uint32_t kept = 0;

    table->tablet_count = 0;
    for (uint32_t i = 0; i < map->count; i++) {
        struct partition partition = map->list[i];
        struct tablet **tablets = table->tablets + partition.first_tablet;

        partition.first_tablet = table->tablet_count;
        for (uint32_t bucket = 0; bucket < partition.bucket_count; bucket++) {
            if (removed[i]) {
                unindex_tablet(catalog, tablets[bucket]);
                tablet_free(tablets[bucket]);
            } else {
                table->tablets[table->tablet_count++] = tablets[bucket];
            }
        }
        if (removed[i])
            record_close(partition_record, &partition);
        else
            map->list[kept++] = partition;
    }
    map->count = kept;
}

static void remove_table(struct catalog *catalog, struct table *table)
{
    TG_CHECK(table->purged && table->txn_refs == 0);
    for (uint32_t i = 0; i < table->tablet_count; i++)
        unindex_tablet(catalog, table->tablets[i]);
    HASH_DELETE(hh, catalog->tables, table);
    table_free(table);
}

void catalog_table_ref(struct table *table)
{
    table->txn_refs++;
}

void catalog_table_unref(struct catalog *catalog, struct table *table)
{
    TG_CHECK(table->txn_refs > 0);
    if (--table->txn_refs == 0 && table->purged)
        remove_table(catalog, table);
}

/* Also frees a partly decoded catalog. */
void catalog_close(struct catalog *catalog)
{
    struct database *database;
    struct database *next_database;
    HASH_ITER(hh_id, catalog->databases_by_id, database, next_database)
    HASH_CLEAR(hh_name, database->tables);
    HASH_CLEAR(hh, catalog->tablets);
    struct table *table;
    struct table *next_table;
    HASH_ITER(hh, catalog->tables, table, next_table)
    {
        HASH_DELETE(hh, catalog->tables, table);
        table_free(table);
    }
    HASH_CLEAR(hh, catalog->databases);
    HASH_ITER(hh_id, catalog->databases_by_id, database, next_database)
    {
        HASH_DELETE(hh_id, catalog->databases_by_id, database);
        views_close(database);
        record_close(expired_precommits_record, &database->expired_precommits);
        free(database);
    }
    *catalog = (struct catalog){0};
}

bool catalog_has_lagging(const struct catalog *catalog, node_id node)
{
    for (const struct tablet *tablet = catalog->lagging; tablet != NULL;
         tablet = tablet->lagging_next) {
        int slot = tablet_slot(tablet, node);
        /* A purged table is never repaired, and a precommit can keep its record for days. */
        if (slot >= 0 && tablet->replicas[slot].lagging && !tablet->table->purged)
            return true;
    }
    return false;
}

uint32_t catalog_repairs_left(const struct catalog *catalog)
{
    uint32_t count = 0;

    for (const struct tablet *tablet = catalog->lagging; tablet != NULL;
         tablet = tablet->lagging_next)
        if (!tablet->table->purged)
            count += (uint32_t)__builtin_popcount(tablet_lagging(tablet));
    return count;
}

uint64_t partitions_bytes(const struct partition_map *map)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < map->count; i++) {
        const struct partition *partition = &map->list[i];
        bytes += sizeof *partition + partition->truncation_count * sizeof(version_t) +
                 partition->gap_count * sizeof *partition->gaps;
        for (uint32_t r = 0; r < partition->range_count; r++)
            bytes += sizeof partition->ranges[r] + partition->ranges[r].from.len +
                     partition->ranges[r].to.len;
    }
    return bytes;
}

RECORD_DEFINE(past_schema, PAST_SCHEMA_FIELDS, );

#define UNDONE_COLUMN_FIELDS(F)                   \
    F(RANGE(uint32_t, 1, COLUMN_IDS_MAX - 1), id) \
    F(UINT(uint8_t), type.kind)                   \
    F(UINT(uint8_t), type.precision)              \
    F(UINT(uint8_t), type.scale)                  \
    F(UINT(uint32_t), type.length)                \
    F(BOOL, has_initial)
RECORD_DEFINE(undone_column, UNDONE_COLUMN_FIELDS, );
RECORD_DEFINE(schema_history, SCHEMA_HISTORY_FIELDS, );

uint64_t schema_history_bytes(const struct schema_history *history)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < history->count; i++)
        bytes += schema_bytes(&history->list[i].schema);
    return bytes;
}

void table_measure_definition(struct table *table)
{
    table->definition_bytes = schema_bytes(&table->schema) + schema_history_bytes(&table->history) +
                              index_list_bytes(&table->indexes) +
                              (table->comment != NULL ? strlen(table->comment) : 0);
}

static uint64_t kept_bytes(const struct kept_partitions *kept)
{
    uint64_t bytes = kept->column_count * sizeof *kept->columns;

    for (uint32_t i = 0; i < kept->range_count; i++)
        bytes += sizeof *kept->ranges + kept->ranges[i].keys.from.len + kept->ranges[i].keys.to.len;
    return bytes;
}

uint64_t catalog_bytes(const struct catalog *catalog)
{
    uint64_t bytes = HASH_CNT(hh_id, catalog->databases_by_id) * sizeof(struct database);
    for (const struct database *db = catalog->databases_by_id; db != NULL; db = db->hh_id.next)
        bytes += views_bytes(db) + db->expired_precommits.count * sizeof(struct expired_precommit);
    for (const struct table *table = catalog->tables; table != NULL; table = table->hh.next) {
        bytes += sizeof *table + table->definition_bytes + kept_bytes(&table->kept) +
                 table->freshness.incomplete.count * sizeof(struct incomplete_table) +
                 table->kafka_offsets.count * sizeof(struct kafka_position) +
                 table->truncation_count * sizeof(version_t) + time_index_bytes(&table->times) +
                 table_retention_bytes(&table->retention) + partitions_bytes(&table->partitions) +
                 table->auto_range_count * sizeof *table->auto_ranges +
                 table->past_recycled_count * sizeof *table->past_recycled +
                 table->recycled_partition_count * sizeof *table->recycled_partitions;
        for (uint32_t i = 0; i < table->tablet_count; i++)
            bytes += sizeof(struct tablet) + table->tablets[i]->touched_count * sizeof(version_t) +
                     table->tablets[i]->loss_count * sizeof(struct lost_versions);
    }
    return bytes;
}

/* ---- Versions ---- */

/* The number of entries <= at in an ascending list. */
static uint32_t count_up_to(const version_t *list, uint32_t count, version_t at)
{
    uint32_t index;

    BINARY_SEARCH(index, count, list[index] <= at);
    return index;
}

/* Removes the entries before the last one that is <= at. */
static void remove_superseded(version_t *list, uint32_t *count, version_t at)
{
    uint32_t up_to = count_up_to(list, *count, at);
    if (up_to <= 1)
        return;
    *count -= up_to - 1;
    memmove(list, list + up_to - 1, *count * sizeof *list);
}

void table_restore_hidden(struct table *table, version_t parent)
{
    version_t recoverable = 0;

    for (uint32_t i = 0; i < table->recycled_partition_count; i++) {
        const partition_id id = table->recycled_partitions[i].id;
        recoverable = MAX(recoverable, partition_by_id(&table->partitions, id)->dropped - 1);
    }
    hidden_loads_restore(&table->retention.hidden, parent, table->committed, recoverable);
}

void table_forget_kafka_offsets(struct table *table)
{
    kafka_offsets_forget(&table->kafka_offsets);
    kafka_offsets_forget(&table->held_kafka_offsets);
}

version_t table_add_version(struct table *table, bool truncate)
{
    TG_CHECK(table_is_live(table) && table->visible <= table->committed);
    table->committed++;
    if (truncate) {
        table->truncations = tg_must_reallocarray(
            table->truncations, table->truncation_count + (size_t)1, sizeof *table->truncations);
        table->truncations[table->truncation_count++] = table->committed;
        table_restore_hidden(table, 0);
        table_forget_kafka_offsets(table);
    }
    return table->committed;
}

version_t table_last_truncation(const struct table *table, version_t at)
{
    uint32_t count = count_up_to(table->truncations, table->truncation_count, at);
    return count > 0 ? table->truncations[count - 1] : 0;
}

struct partition *tablet_partition(const struct tablet *tablet)
{
    const struct partition_map *map = &tablet->table->partitions;
    if (map->count > 0 && map->list[map->count - 1].id == tablet->partition) /* most loads */
        return &map->list[map->count - 1];
    struct partition *partition = partition_by_id(map, tablet->partition);
    TG_CHECK(partition != NULL);
    return partition;
}

void partition_add_truncation(struct partition *partition, version_t version)
{
    partition->truncations = tg_must_reallocarray(
        partition->truncations, partition->truncation_count + (size_t)1, sizeof version);
    partition->truncations[partition->truncation_count++] = version;
}

version_t tablet_last_truncation(const struct tablet *tablet)
{
    return tablet_partition(tablet)->emptied;
}

void table_forget_before(struct table *table, version_t horizon)
{
    TG_CHECK(horizon <= table->visible);
    remove_superseded(table->truncations, &table->truncation_count, horizon);
    for (uint32_t i = 0; i < table->partitions.count; i++) {
        struct partition *partition = &table->partitions.list[i];
        remove_superseded(partition->truncations, &partition->truncation_count, horizon);
    }
}

void tablet_touch(struct tablet *tablet, version_t version)
{
    TG_CHECK(version <= tablet->table->committed);
    if (tablet->touched_count == tablet->touched_capacity) {
        uint32_t capacity = tablet->touched_capacity > 0 ? tablet->touched_capacity * 2 : 4;
        tablet->touched = tg_must_reallocarray(tablet->touched, capacity, sizeof *tablet->touched);
        tablet->touched_capacity = capacity;
    }
    TG_CHECK(tablet_last_touched(tablet) < version);
    if (tablet->touched_count == 0)
        tablet->first_touched = version;
    tablet->touched[tablet->touched_count++] = version;
}

void tablet_forget_touches(struct tablet *tablet)
{
    version_t needed = table_published(tablet->table);
    for (unsigned i = 0; i < tablet->replica_count; i++) {
        if (tablet->replicas[i].catching_up && tablet->replicas[i].last_missing < needed)
            needed = tablet->replicas[i].last_missing;
    }
    remove_superseded(tablet->touched, &tablet->touched_count, needed);
}

version_t tablet_required_version(const struct tablet *tablet, version_t at)
{
    uint32_t count = count_up_to(tablet->touched, tablet->touched_count, at);
    if (count > 0)
        return tablet->touched[count - 1];
    if (tablet->first_touched == 0 || at < tablet->first_touched)
        return 0;
    const struct lost_versions *loss = tablet_find_loss(tablet, at);
    return loss != NULL ? loss->after : at;
}

version_t tablet_next_touched(const struct tablet *tablet, version_t after)
{
    uint32_t count = count_up_to(tablet->touched, tablet->touched_count, after);
    return count < tablet->touched_count ? tablet->touched[count] : 0;
}

void tablet_add_loss(struct tablet *tablet, struct lost_versions loss)
{
    struct lost_versions *list =
        tg_must_reallocarray(tablet->losses, tablet->loss_count + (size_t)1, sizeof *list);
    uint32_t first = 0; /* list[first..end) overlap or adjoin the new loss */
    while (first < tablet->loss_count && list[first].last < loss.after)
        first++;
    uint32_t end = first;
    for (; end < tablet->loss_count && list[end].after <= loss.last; end++) {
        loss.after = list[end].after < loss.after ? list[end].after : loss.after;
        loss.last = list[end].last > loss.last ? list[end].last : loss.last;
    }
    memmove(list + first + 1, list + end, (tablet->loss_count - end) * sizeof *list);
    list[first] = loss;
    tablet->loss_count = first + 1 + (tablet->loss_count - end);
    if (tablet->loss_count > TABLET_LOSSES_MAX)
        memmove(list, list + 1, --tablet->loss_count * sizeof *list);
    tablet->losses = list;
    tablet->table->last_lost = MAX(tablet->table->last_lost, loss.last);
}

const struct lost_versions *tablet_find_loss(const struct tablet *tablet, version_t version)
{
    for (uint32_t i = 0; i < tablet->loss_count; i++) {
        if (tablet->losses[i].after < version && version <= tablet->losses[i].last)
            return &tablet->losses[i];
    }
    return NULL;
}

bool table_version_is_lost(const struct table *table, version_t version)
{
    for (uint32_t i = 0; version <= table->last_lost && i < table->tablet_count; i++) {
        if (tablet_find_loss(table->tablets[i], version) != NULL)
            return true;
    }
    return false;
}

version_t table_version_at(const struct table *table, uint64_t us)
{
    return table->times_dropped + time_index_rank(&table->times, us);
}

uint64_t table_version_time(const struct table *table, version_t version)
{
    if (version < table->retention.horizon || version <= table->times_archived) {
        const struct savepoint *savepoint = savepoint_of_version(&table->retention, version);
        if (savepoint != NULL)
            return savepoint->from_us;
    }
    return version == 0 ? table->created_us
                        : time_index_get(&table->times, version - 1 - table->times_dropped);
}

/* ---- Replica slots ---- */

uint8_t tablet_all(const struct tablet *tablet)
{
    uint8_t all = 0;
    for (unsigned i = 0; i < tablet->replica_count && i < REPLICAS_MAX; i++)
        all |= (uint8_t)((unsigned)(tablet->replicas[i].node != 0) << i);
    return all;
}

uint8_t tablet_healthy(const struct tablet *tablet)
{
    unsigned healthy = 0;
    for (unsigned i = 0; i < tablet->replica_count && i < REPLICAS_MAX; i++)
        if (tablet->replicas[i].node != 0 && !tablet->replicas[i].lagging)
            healthy |= 1u << i;
    return (uint8_t)healthy;
}

uint8_t tablet_complete(const struct tablet *tablet)
{
    unsigned slots = tablet_healthy(tablet);
    for (unsigned i = 0; i < tablet->replica_count; i++)
        if (tablet->replicas[i].precommitted < tablet->precommitted)
            slots &= ~(1u << i);
    return (uint8_t)slots;
}

uint8_t tablet_joining(const struct tablet *tablet)
{
    uint8_t joining = 0;
    for (unsigned i = 0; i < tablet->replica_count && i < REPLICAS_MAX; i++)
        joining |= (uint8_t)((unsigned)tablet->replicas[i].joining << i);
    return joining;
}

uint8_t tablet_lagging(const struct tablet *tablet)
{
    uint8_t mask = 0;
    for (unsigned i = 0; i < tablet->replica_count && i < REPLICAS_MAX; i++)
        mask |= (uint8_t)((unsigned)tablet->replicas[i].lagging << i);
    return mask;
}

uint8_t tablet_catching_up(const struct tablet *tablet)
{
    uint8_t slots = 0;
    for (unsigned i = 0; i < tablet->replica_count && i < REPLICAS_MAX; i++)
        slots |= (uint8_t)((unsigned)tablet->replicas[i].catching_up << i);
    return slots;
}

uint8_t tablet_awaited(const struct tablet *tablet, version_t version)
{
    uint8_t awaited = 0;
    for (unsigned i = 0; i < tablet->replica_count && i < REPLICAS_MAX; i++) {
        const struct replica *replica = &tablet->replicas[i];
        bool awaits =
            replica->node != 0 &&
            (!replica->lagging || (replica->catching_up && version > replica->last_missing));
        awaited |= (uint8_t)((unsigned)awaits << i);
    }
    return awaited;
}

uint8_t tablet_publish_targets(const struct tablet *tablet, version_t version)
{
    uint8_t all = tablet_all(tablet);
    unsigned targets = all & (unsigned)~tablet_lagging(tablet);
    if (targets == 0)
        return all;
    for (unsigned i = 0; i < tablet->replica_count && i < REPLICAS_MAX; i++) {
        const struct replica *replica = &tablet->replicas[i];
        if (replica->lagging && !replica->joining && version < replica->first_missing)
            targets |= 1u << i;
    }
    return (uint8_t)(targets & all);
}

static uint32_t majority(const struct tablet *tablet)
{
    return tablet_replication(tablet) / 2u + 1;
}

uint32_t tablet_write_quorum(const struct tablet *tablet)
{
    if (!tablet->table->write_all)
        return majority(tablet);
    unsigned present = tablet_all(tablet) & (unsigned)~tablet_joining(tablet);
    uint32_t count = (uint32_t)__builtin_popcount(present);
    return count < tablet_replication(tablet) ? count : tablet_replication(tablet);
}

bool tablet_published(const struct tablet *tablet, uint8_t confirmed, bool one_is_enough)
{
    unsigned healthy = confirmed & tablet_healthy(tablet);
    uint32_t needed = one_is_enough ? 1 : majority(tablet);
    return (uint32_t)__builtin_popcount(healthy) >= needed;
}

int tablet_slot(const struct tablet *tablet, node_id node)
{
    for (int i = 0; i < tablet->replica_count; i++) {
        if (node != 0 && tablet->replicas[i].node == node)
            return i;
    }
    return -1;
}

uint8_t tablet_planned(const struct tablet *tablet, rowset_id rowset)
{
    uint8_t planned = 0;
    for (unsigned i = 0; i < tablet->replica_count; i++) {
        const struct replica *replica = &tablet->replicas[i];
        bool had = replica->node != 0 && rowset >= replica->written_from;
        planned |= (uint8_t)((unsigned)had << i);
    }
    return planned;
}
