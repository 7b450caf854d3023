/* SPDX-License-Identifier: Apache-2.0 */
/* Batches in the `version` database. Consecutive versions of a tablet that are
 * bound in one transaction share a record, under the key of the last one. A small load can touch
 * many tablets, and a record for each would cost more than its rows.
 *
 * So the record of a version above the checkpoint is the first one at or after its key. A version
 * up to the checkpoint, and any in `external`, has a record of its own. The key of a corrupt record
 * does not tell where it starts, so it stands for all versions after the record before it. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_VERSION_BATCH_H
#define TG_PARTICIPANT_STORAGE_STORE_VERSION_BATCH_H

#include "participant/storage/store/lmdb_txn.h"
#include "participant/storage/store/store_keys.h"

/* All functions here take a transaction of the meta environment, which keeps their errors. */

/* Writes the batch, unless it is empty, and empties it. */
void version_batch_put(struct store *store, struct lmdb_txn *txn, tablet_id tablet,
                       struct version_batch *batch);

/* Reads the tablet's first record at or after `version`, and sets *last from its key. Returns 0,
 * TG_NOT_FOUND or TG_CORRUPT. */
int version_batch_seek(struct store *store, struct lmdb_txn *txn, tablet_id tablet,
                       version_t version, version_t *last, struct version_values *values);

/* Ensures that no record has versions both up to and above `version`. Returns false if a corrupt
 * one may. */
bool version_batch_split(struct store *store, struct lmdb_txn *txn, tablet_id tablet,
                         version_t version);

/* Call when a corrupt record is overwritten or deleted, with the last bound version before the
 * change. If that version is left without a record, writes a corrupt one, so that its loss is found
 * and a repair can bind it again. */
void version_batch_keep_corrupt(struct store *store, struct lmdb_txn *txn, tablet_id tablet,
                                version_t version);

#endif
