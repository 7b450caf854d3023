/* SPDX-License-Identifier: Apache-2.0 */
/* The end of a partition's life. */
#include "coordinator/state/partitions.h"

/* A partition's tablets have consecutive ids. */
static bool load_writes(const struct txn_load *load, tablet_id first, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        if (txn_load_part(load, first + i) != NULL)
            return true;
    return false;
}

const struct txn *partition_open_txn(const struct state *state, const struct table *table,
                                     const struct partition *partition, bool precommitted_only)
{
    tablet_id first = table->tablets[partition->first_tablet]->id;

    for (const struct txn *txn = state->txns.open.first; txn != NULL; txn = txn->next) {
        if (precommitted_only && txn->state != TXN_PRECOMMITTED)
            continue;
        for (uint32_t i = 0; i < txn->load_count; i++)
            if (txn->loads[i].table == table->id &&
                load_writes(&txn->loads[i], first, partition->bucket_count))
                return txn;
    }
    return NULL;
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

/* No transaction can still be publishing to one: the horizon stays below unconfirmed versions. */
void partitions_remove_unused(struct state *state, struct table *table)
{
    for (uint32_t i = table->partitions.count; i-- > 0;) {
        struct partition *partition = &table->partitions.list[i];

        forget_gaps(partition, &table->retention.issued);
        if (partition->dropped != 0 && partition->dropped != PARTITION_STAGED &&
            !is_stored(partition, &table->retention.issued) &&
            partition_open_txn(state, table, partition, false) == NULL)
            catalog_remove_partition(&state->catalog, table, i);
    }
}
