/* SPDX-License-Identifier: Apache-2.0 */
/* The removal of partitions. */
#include "coordinator/machine/state/partitions.h"

#include <sys/param.h>

#include "common/base/check.h"
#include "coordinator/machine/state/dependents.h"

/* A partition's tablets have consecutive ids. */
bool partition_has_load(const struct table *table, const struct partition *partition,
                        const struct txn_load *load)
{
    const tablet_id first = table->tablets[partition->first_tablet]->id;
    const uint32_t at = txn_load_seek(load, first);

    return at < load->tablet_count && load->tablets[at].tablet - first < partition->bucket_count;
}

const struct txn *partition_open_txn(const struct state *state, const struct table *table,
                                     const struct partition *partition)
{
    for (struct dependent d = {0}; dependents_next(state, table, &d);)
        if (d.load != NULL && partition_has_load(table, partition, d.load))
            return d.txn;
    return NULL;
}

static void note_partitions(const struct state *state, const struct txn *txn,
                            const struct txn_load *load, const struct txn *txns[PARTITIONS_MAX])
{
    for (uint32_t at = 0; at < load->tablet_count;) {
        const struct tablet *tablet = catalog_tablet(&state->catalog, load->tablets[at].tablet);

        TG_CHECK(tablet != NULL);
        const struct partition *partition = tablet_partition(tablet);
        const struct txn **first = &txns[partition - tablet->table->partitions.list];
        *first = *first != NULL ? *first : txn;
        at = txn_load_seek(load, tablet->id - tablet->bucket + partition->bucket_count);
    }
}

void partitions_open_txns(const struct state *state, const struct table *table,
                          bool acknowledged_only, const struct txn *txns[PARTITIONS_MAX])
{
    for (struct dependent d = {0}; dependents_next(state, table, &d);)
        if (d.kind == DEPENDENT_ACKNOWLEDGED || (d.kind == DEPENDENT_OPEN && !acknowledged_only))
            note_partitions(state, d.txn, d.load, txns);
}

void table_mark_recycled(const struct table *table, bool in_bin[PARTITIONS_MAX])
{
    const struct partition_map *map = &table->partitions;

    for (uint32_t i = 0; i < table->recycled_partition_count; i++)
        in_bin[partition_by_id(map, table->recycled_partitions[i].id) - map->list] = true;
}

static void forget_gaps(struct partition *partition, const struct retention *stored)
{
    uint32_t count = 0;

    for (uint32_t i = 0; i < partition->gap_count; i++)
        if (retention_keeps_any(stored, partition->gaps[i].dropped,
                                partition->gaps[i].restored - 1))
            partition->gaps[count++] = partition->gaps[i];
    partition->gap_count = count;
}

/* Whether a stored version has the dropped partition. */
static bool is_stored(const struct partition *partition, const struct retention *stored)
{
    version_t from = partition->created;

    for (uint32_t i = 0; i < partition->gap_count; i++) {
        if (retention_keeps_any(stored, from, partition->gaps[i].dropped - 1))
            return true;
        from = partition->gaps[i].restored;
    }
    return retention_keeps_any(stored, from, partition->dropped - 1);
}

static bool partition_is_purged(const struct table *table, const struct partition *partition)
{
    if (partition->dropped == 0 || partition->dropped == PARTITION_STAGED)
        return false;
    for (uint32_t i = 0; i < table->recycled_partition_count; i++)
        if (table->recycled_partitions[i].id == partition->id)
            return false;
    return !is_stored(partition, &table->retention.issued);
}

bool txn_writes_purged_tablet(const struct state *state, const struct txn *txn)
{
    for (uint32_t i = 0; i < txn->load_count; i++) {
        const struct txn_load *load = &txn->loads[i];

        if (catalog_stored_table(&state->catalog, load->table) == NULL)
            return true;
        for (uint32_t at = 0; at < load->tablet_count;) {
            const struct tablet *tablet = catalog_tablet(&state->catalog, load->tablets[at].tablet);

            TG_CHECK(tablet != NULL);
            const struct partition *partition = tablet_partition(tablet);
            if (partition_is_purged(tablet->table, partition))
                return true;
            at = txn_load_seek(load, tablet->id - tablet->bucket + partition->bucket_count);
        }
    }
    return false;
}

/* No transaction can still be publishing to one: the horizon stays below unconfirmed versions. */
void partitions_remove_unused(struct state *state, struct table *table)
{
    bool unused[PARTITIONS_MAX] = {0};
    bool in_bin[PARTITIONS_MAX] = {0};
    bool any = false;

    /* The replicas of these keep their latest rows under any retention record. */
    table_mark_recycled(table, in_bin);
    for (uint32_t i = 0; i < table->partitions.count; i++) {
        struct partition *partition = &table->partitions.list[i];

        forget_gaps(partition, &table->retention.issued);
        unused[i] = partition->dropped != 0 && partition->dropped != PARTITION_STAGED &&
                    !in_bin[i] && !is_stored(partition, &table->retention.issued);
        any = any || unused[i];
    }
    if (!any)
        return;
    const struct txn *open[PARTITIONS_MAX] = {0};
    partitions_open_txns(state, table, false, open);
    for (uint32_t i = 0; i < table->partitions.count; i++) {
        const version_t dropped = table->partitions.list[i].dropped;

        unused[i] = unused[i] && open[i] == NULL;
        if (unused[i] && dropped > table->forgotten_drop)
            table->forgotten_drop = dropped;
    }
    catalog_remove_partitions(&state->catalog, table, unused);
}

/* The first transaction with a load into the table that has not reported its tablets. */
static txn_id first_running(const struct state *state, const struct table *table)
{
    txn_id first = UINT64_MAX;

    for (struct dependent d = {0}; dependents_next(state, table, &d);)
        if (d.load != NULL && d.load->state == LOAD_RUNNING)
            first = MIN(first, d.txn->id);
    return first;
}

static bool is_being_rebucketed(const struct table_retention *retention, partition_id partition)
{
    for (uint32_t i = 0; i < retention->action_count; i++)
        if (retention->actions[i].copy.source == partition)
            return true;
    return false;
}

static void remove_provisional(struct state *state, struct table *table)
{
    const struct partition_map *map = &table->partitions;
    const txn_id running = first_running(state, table);
    const struct txn *open[PARTITIONS_MAX] = {0};
    bool unused[PARTITIONS_MAX] = {0};

    partitions_open_txns(state, table, false, open);
    table->lacks_provisional = true;
    for (uint32_t i = 0; i < map->count; i++) {
        if (!partition_is_provisional(&map->list[i]))
            continue;
        unused[i] = open[i] == NULL && map->list[i].wanted_below <= running &&
                    !is_being_rebucketed(&table->retention, map->list[i].id);
        table->lacks_provisional &= unused[i];
    }
    catalog_remove_partitions(&state->catalog, table, unused);
}

void partitions_note_released(struct state *state, const struct table *table)
{
    if (table->lacks_provisional)
        return;
    buf_append(&state->released_tables, &table->id, sizeof table->id);
    TG_CHECK_MEMORY(state->released_tables.err == 0);
}

void partitions_remove_provisional(struct state *state)
{
    const table_id *ids = (const void *)state->released_tables.data;

    for (size_t i = 0; i < state->released_tables.len / sizeof *ids; i++) {
        struct table *table = catalog_stored_table(&state->catalog, ids[i]);

        if (table != NULL && !table->lacks_provisional)
            remove_provisional(state, table);
    }
    buf_close(&state->released_tables);
}
