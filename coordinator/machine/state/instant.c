/* SPDX-License-Identifier: Apache-2.0 */
/* The encoding of instants, and transactions seen as instants. */
#include "coordinator/machine/state/instant.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "coordinator/machine/state/catalog.h"

static bool validate_instant(void *record)
{
    const struct instant *instant = record;
    return (instant->txn != 0 || instant->table_count == (instant->action != INSTANT_AUDIT)) &&
           (instant->state == INSTANT_COMPLETED) == (instant->completed_us != 0);
}

RECORD_DEFINE(instant_stats, INSTANT_STATS_FIELDS, );
RECORD_DEFINE(instant_table, INSTANT_TABLE_FIELDS, );
RECORD_DEFINE(instant_partition, INSTANT_PARTITION_FIELDS, );
RECORD_DEFINE(instant, INSTANT_FIELDS, .validate = validate_instant);

static uint8_t load_action(const struct catalog *catalog, const struct txn *txn)
{
    for (uint32_t i = 0; i < txn->table_count; i++) {
        const struct table *table = catalog_table_by_id(catalog, txn->tables[i].table);

        if (table == NULL || !table->schema.merge_on_write)
            return INSTANT_DELTACOMMIT;
    }
    return txn->table_count > 0 ? INSTANT_COMMIT : INSTANT_DELTACOMMIT;
}

static void add_load(struct instant_table *entry, const struct txn_load *load)
{
    entry->rows += load->rows;
    entry->input_bytes += load->bytes;
    entry->rowsets += load->tablet_count;
    for (uint32_t i = 0; i < load->tablet_count; i++)
        entry->bytes += load->tablets[i].bytes;
}

static void add_partition(struct instant *instant, const struct partition *partition,
                          struct instant_partition entry)
{
    struct instant_partition *list = instant->partitions;
    uint32_t at = instant->partition_count;

    instant->tables[entry.table_index].partitions++;
    while (at > 0 && list[at - 1].rows < entry.rows)
        at--;
    if (at == INSTANT_PARTITIONS_MAX)
        return;
    if (instant->partition_count < INSTANT_PARTITIONS_MAX)
        instant->partition_count++;
    memmove(list + at + 1, list + at, (instant->partition_count - 1 - at) * sizeof *list);
    memcpy(entry.name, partition->name, sizeof entry.name);
    list[at] = entry;
}

static void add_dropped(const struct table *table, uint32_t table_index, struct instant *instant)
{
    struct instant_partition entry = {.table_index = (uint8_t)table_index,
                                      .change = PARTITION_DROPPED};

    for (uint32_t i = 0; i < table->partitions.count; i++)
        if (partition_is_dropped_by(&table->partitions.list[i],
                                    instant->tables[table_index].version))
            add_partition(instant, &table->partitions.list[i], entry);
}

/* Adds the partition whose tablets start at txn->publish[at], and returns the index after them. */
static uint32_t add_published(const struct catalog *catalog, const struct txn *txn, uint32_t at,
                              uint32_t table_index, struct instant *instant)
{
    const struct tablet *tablet = catalog_tablet(catalog, txn->publish[at].tablet);
    const struct partition *partition = tablet_partition(tablet);
    tablet_id first = tablet->id - tablet->bucket; /* the ids are consecutive */
    bool is_listed = tablet->table->partitions.kind != PARTITION_NONE;
    struct instant_partition entry = {.table_index = (uint8_t)table_index,
                                      .change = txn->publish[at].replace ? PARTITION_REPLACED
                                                                         : PARTITION_WRITTEN};

    while (at < txn->publish_count && txn->publish[at].tablet - first < partition->bucket_count)
        at++;
    for (uint32_t i = 0; is_listed && i < txn->load_count; i++) {
        const struct txn_load *load = &txn->loads[i];

        for (uint32_t j = txn_load_seek(load, first);
             j < load->tablet_count && load->tablets[j].tablet - first < partition->bucket_count;
             j++) {
            entry.rowsets++;
            entry.rows += load->tablets[j].rows;
            entry.bytes += load->tablets[j].bytes;
        }
    }
    if (is_listed)
        add_partition(instant, partition, entry);
    return at;
}

/* Only RECOVER PARTITION returns a partition by restoring the version just before it. */
static void describe_restore(const struct table *table, const struct instant_table *entry,
                             struct instant *instant)
{
    snprintf(instant->reason, sizeof instant->reason, "to version %" PRIu64, entry->parent);
    for (uint32_t i = 0; entry->parent + 1 == entry->version && i < table->partitions.count; i++) {
        const struct partition *partition = &table->partitions.list[i];

        if (partition_is_dropped_at(partition, entry->parent) &&
            !partition_is_dropped_at(partition, entry->version))
            snprintf(instant->reason, sizeof instant->reason, "recovered partition %s",
                     partition->name);
    }
}

static void describe_revert(const struct revert_options *plan, struct instant *instant)
{
    instant->action = INSTANT_REVERT;
    instant->tables[0].parent = plan->version;
    instant->tables[0].rows = 0;
    for (uint32_t i = 0; i < plan->partition_count; i++)
        instant->tables[0].rows += plan->partitions[i].rows;
    if (instant->reason[0] == '\0')
        snprintf(instant->reason, sizeof instant->reason, "of version %" PRIu64, plan->version);
}

void instant_of_txn(const struct catalog *catalog, const struct txn *txn, uint32_t first,
                    struct instant *instant)
{
    *instant = (struct instant){.action = load_action(catalog, txn),
                                .state = INSTANT_INFLIGHT,
                                .requested_us = txn->begin_us,
                                .txn = txn->id,
                                .txn_state = txn->state,
                                .table_count = MIN(txn->table_count - first, INSTANT_TABLES_MAX)};
    instant->tables_left_off = txn->table_count - instant->table_count;
    memcpy(instant->label, txn->label, strnlen(txn->label, LABEL_BYTES - 1));
    memcpy(instant->user, txn->user, strnlen(txn->user, NAME_BYTES - 1));
    if (txn->reason != NULL)
        memcpy(instant->reason, txn->reason, strnlen(txn->reason, INSTANT_REASON_BYTES - 1));
    for (uint32_t i = 0; i < txn->load_count && instant->comment[0] == '\0'; i++)
        if (txn->loads[i].commit_options.comment != NULL)
            snprintf(instant->comment, sizeof instant->comment, "%s",
                     txn->loads[i].commit_options.comment);
    for (uint32_t i = 0; i < instant->table_count; i++) {
        struct instant_table *entry = &instant->tables[i];

        entry->table = txn->tables[first + i].table;
        entry->version = txn->tables[first + i].version;
        entry->parent = txn->tables[first + i].parent;
        for (uint32_t j = 0; j < txn->load_count; j++)
            if (txn->loads[j].table == entry->table)
                add_load(entry, &txn->loads[j]);
        if (txn->tables[first + i].truncate && entry->version != 0)
            add_dropped(catalog_table_by_id(catalog, entry->table), i, instant);
        if (txn->tables[first + i].truncate)
            instant->action = INSTANT_REPLACECOMMIT;
        if (txn->tables[first + i].restore) {
            instant->action = INSTANT_RESTORE;
            describe_restore(catalog_table_by_id(catalog, entry->table), entry, instant);
        }
    }
    for (uint32_t at = 0; at < txn->publish_count;) {
        const uint32_t index = txn->publish[at].table_index - first;

        at =
            index < instant->table_count ? add_published(catalog, txn, at, index, instant) : at + 1;
    }
    if (txn->state == TXN_PREPARE && txn->load_count > 0 &&
        txn->loads[0].commit_options.staged != 0)
        instant->action = INSTANT_CLUSTERING;
    if (txn->load_count > 0 && txn->loads[0].commit_options.revert.version != 0)
        describe_revert(&txn->loads[0].commit_options.revert, instant);
    if (txn->state == TXN_ABORTED)
        instant->action = INSTANT_ROLLBACK;
    if (txn->state == TXN_VISIBLE || txn->state == TXN_ABORTED) {
        instant->state = INSTANT_COMPLETED;
        instant->completed_us = txn->visible_us;
    } else if (txn->state == TXN_PREPARE && txn->load_count == 0) {
        instant->state = INSTANT_REQUESTED;
    }
}

const struct instant_table *instant_find_table(const struct instant *instant, table_id table)
{
    for (uint32_t i = 0; i < instant->table_count; i++)
        if (instant->tables[i].table == table)
            return &instant->tables[i];
    return NULL;
}

const char *instant_action_name(enum instant_action action)
{
    static const char *const names[INSTANT_ACTION_END] = {[INSTANT_DELTACOMMIT] = "deltacommit",
                                                          [INSTANT_REPLACECOMMIT] = "replacecommit",
                                                          [INSTANT_ROLLBACK] = "rollback",
                                                          [INSTANT_COMPACTION] = "compaction",
                                                          [INSTANT_LOGCOMPACTION] = "logcompaction",
                                                          [INSTANT_CLEAN] = "clean",
                                                          [INSTANT_INDEXING] = "indexing",
                                                          [INSTANT_RESTORE] = "restore",
                                                          [INSTANT_CLUSTERING] = "clustering",
                                                          [INSTANT_SAVEPOINT] = "savepoint",
                                                          [INSTANT_ARCHIVE] = "archive",
                                                          [INSTANT_AUDIT] = "audit",
                                                          [INSTANT_COMMIT] = "commit",
                                                          [INSTANT_EXPORT] = "export",
                                                          [INSTANT_REVERT] = "revert"};

    return names[action];
}

const char *instant_state_name(enum instant_state state)
{
    static const char *const names[] = {[INSTANT_REQUESTED] = "REQUESTED",
                                        [INSTANT_INFLIGHT] = "INFLIGHT",
                                        [INSTANT_COMPLETED] = "COMPLETED"};

    return names[state];
}
