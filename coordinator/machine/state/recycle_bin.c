/* SPDX-License-Identifier: Apache-2.0 */
/* The entries of the recycle bin, and who may use them. */
#include "coordinator/machine/state/recycle_bin.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"

typedef void visitor(void *data, const struct recycle_entry *entry);

static void visit_table(const struct catalog *catalog, struct table *table, visitor *visit,
                        void *data)
{
    struct recycle_entry entry = {.kind = RECYCLE_TABLE,
                                  .id = table->id,
                                  .name = table->name,
                                  .database = catalog_stored_database(catalog, table->db),
                                  .table = table,
                                  .recycled = &table->recycled};

    if (is_recycled(&table->recycled))
        visit(data, &entry);
    entry.kind = RECYCLE_PARTITION;
    for (uint32_t i = 0; i < table->recycled_partition_count; i++) {
        entry.id = table->recycled_partitions[i].id;
        entry.partition = partition_by_id(&table->partitions, entry.id);
        TG_CHECK(entry.partition != NULL);
        entry.name = entry.partition->name;
        entry.recycled = &table->recycled_partitions[i].recycled;
        visit(data, &entry);
    }
}

void recycle_bin_each(const struct catalog *catalog, visitor *visit, void *data)
{
    for (struct database *db = catalog->databases_by_id; db != NULL; db = db->hh_id.next)
        if (is_recycled(&db->recycled))
            visit(data, &(struct recycle_entry){.kind = RECYCLE_DATABASE,
                                                .id = db->id,
                                                .name = db->name,
                                                .database = db,
                                                .recycled = &db->recycled});
    for (struct table *table = catalog->tables; table != NULL; table = table->hh.next)
        if (!table->purged &&
            (is_recycled(&table->recycled) || table->recycled_partition_count > 0))
            visit_table(catalog, table, visit, data);
}

static void note_expiry(void *data, const struct recycle_entry *entry)
{
    uint64_t *next_ms = data;

    *next_ms = MIN(*next_ms, entry->recycled->expires_ms);
}

uint64_t recycle_bin_next_expiry(const struct catalog *catalog)
{
    uint64_t next_ms = UINT64_MAX;

    recycle_bin_each(catalog, note_expiry, &next_ms);
    return next_ms;
}

uint32_t recycle_entry_privileges(const struct state *state, const struct recycle_entry *entry,
                                  const char *user)
{
    const struct users *users = &state->users;
    const struct recycled *recycled = entry->recycled;
    const char *db = entry->database->name;
    const uint32_t on_name =
        users_privileges(users, user, db, entry->table != NULL ? entry->table->name : "");

    if (entry->kind == RECYCLE_PARTITION && table_is_live(entry->table))
        return on_name;
    const uint32_t on_scope =
        users_privileges(users, user, is_recycled(&entry->database->recycled) ? "" : db, "");
    return users_is_owner(users, user, recycled->user, recycled->dropped_us)
               ? on_scope | (on_name & recycled->privileges)
               : on_scope;
}

bool recycle_entry_allows(const struct state *state, const struct recycle_entry *entry,
                          const char *user)
{
    const uint32_t need = entry->kind == RECYCLE_PARTITION ? PRIV_ALTER : PRIV_DROP;

    return (recycle_entry_privileges(state, entry, user) & need) != 0;
}

const char *recycle_kind_name(enum recycle_kind kind)
{
    return kind == RECYCLE_DATABASE ? "database" : kind == RECYCLE_TABLE ? "table" : "partition";
}

const char *recycle_hint(const struct table *table)
{
    return table->in_recycle_bin ? " (in the recycle bin; purge it if it will never be needed)"
                                 : "";
}

struct recycled recycled_describe(const struct state *state, db_id db, const char *table,
                                  uint64_t time_us, uint32_t keep_s)
{
    const char *db_name = catalog_stored_database(&state->catalog, db)->name;
    struct recycled recycled = {
        .dropped_us = time_us,
        .expires_ms = state->elapsed_ms + (uint64_t)keep_s * 1000,
        .privileges = users_privileges(&state->users, state->acting_user, db_name, table)};

    TG_CHECK(is_recycled(&recycled) && db != SYSTEM_DB_ID);
    memcpy(recycled.user, state->acting_user, sizeof recycled.user);
    return recycled;
}

void recycle_add_entry(struct table *table, struct recycled_partition entry)
{
    TG_CHECK(table->recycled_partition_count < table->partitions.count);
    table->recycled_partitions = tg_must_reallocarray(
        table->recycled_partitions, table->recycled_partition_count + 1u, sizeof entry);
    table->recycled_partitions[table->recycled_partition_count++] = entry;
}

void recycle_partition(struct state *state, struct table *table, partition_id partition,
                       uint64_t time_us, uint32_t keep_s)
{
    if (keep_s > 0)
        recycle_add_entry(table, (struct recycled_partition){
                                     .id = partition,
                                     .recycled = recycled_describe(state, table->db, table->name,
                                                                   time_us, keep_s)});
}

void recycle_forget_past(struct table *table, uint64_t now_ms, partition_id purged)
{
    const uint32_t count = table->past_recycled_count;

    table->past_recycled_count = 0;
    for (uint32_t i = count - MIN(count, PARTITIONS_MAX); i < count; i++) {
        const struct past_recycled past = table->past_recycled[i];

        if (past.entry.recycled.expires_ms > now_ms && past.entry.id != purged)
            table->past_recycled[table->past_recycled_count++] = past;
    }
}
