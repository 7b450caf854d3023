/* SPDX-License-Identifier: Apache-2.0 */
/* What keeps a partition from being added, dropped or removed. */
#ifndef TG_COORDINATOR_MACHINE_STATE_PARTITIONS_H
#define TG_COORDINATOR_MACHINE_STATE_PARTITIONS_H

#include "coordinator/machine/state/state.h"

enum { PARTITIONS_BYTES_MAX = 2 * 1024 * 1024 /* of a table, so that they fit in a response */ };

/* Whether the load has reported rows in the partition. */
bool partition_has_load(const struct table *table, const struct partition *partition,
                        const struct txn_load *load);
/* An open transaction with a finished load into the partition, or NULL. */
const struct txn *partition_open_txn(const struct state *state, const struct table *table,
                                     const struct partition *partition);
/* Sets txns[i] to an open transaction with a finished load into partition i, if there is one;
 * optionally only by an acknowledged load. `txns` must start all NULL. */
void partitions_open_txns(const struct state *state, const struct table *table,
                          bool acknowledged_only, const struct txn *txns[PARTITIONS_MAX]);
/* Sets in_bin[i] for each partition i that is in the recycle bin. */
void table_mark_recycled(const struct table *table, bool in_bin[PARTITIONS_MAX]);
/* Whether an open transaction has a purged table, or wrote to a partition that no stored version and
 * no entry of the recycle bin has. Neither can return, so the transaction can never commit. */
bool txn_writes_purged_tablet(const struct state *state, const struct txn *txn);
/* Removes the dropped partitions that no stored version, open transaction or entry of the recycle
 * bin refers to. Their replicas are then deleted like those of a purged table. */
void partitions_remove_unused(struct state *state, struct table *table);
/* Records that a transaction of the table has finished. */
void partitions_note_released(struct state *state, const struct table *table);
/* Removes from those tables the provisional partitions that no open transaction has written or can still
 * write. Call it after each command: many finish transactions while they refer to partitions. */
void partitions_remove_provisional(struct state *state);

#endif
