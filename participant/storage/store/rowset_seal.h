/* SPDX-License-Identifier: Apache-2.0 */
/* Sealing commits the rowset metadata of a message in one transaction, after all its extents are
 * durable (docs/internals/transactions.md, rule 6: seals are atomic). Private to this module. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_ROWSET_SEAL_H
#define TG_PARTICIPANT_STORAGE_STORE_ROWSET_SEAL_H

#include "common/proto/msg_replicate.h"
#include "participant/storage/store/rowset_store.h"

/* Verifies and commits the message's seals. See rowset_store_replicate for `done`. */
void rowset_seal_begin(struct store *store, const struct msg_replicate *message,
                       rowset_store_done done, void *data);

struct store_work;
/* Like rowset_seal_begin, but if the seals are valid and have no extents, returns their work item
 * for the meta writer and does not call `done`. The work item's own `done` only frees it. Otherwise
 * returns NULL. */
struct store_work *rowset_seal_prepare(struct store *store, const struct msg_replicate *message,
                                       rowset_store_done done, void *data);
/* Whether the prepared seals would be written if they were committed now. */
bool rowset_seal_would_write(struct store_work *prepared);
/* Commits prepared seals as rowset_seal_begin does. */
void rowset_seal_submit(struct store_work *prepared, rowset_store_done done, void *data);

enum seal_found {
    SEAL_FOUND_NOTHING,
    SEAL_FOUND_LEFTOVER, /* incomplete, being dropped, or corrupt */
    SEAL_FOUND_SEALED    /* complete, bound or not; its digest is set */
};
struct lmdb_txn;
/* Looks up a rowset on disk. Errors are recorded in txn->err. */
enum seal_found rowset_seal_find(struct store *store, struct lmdb_txn *txn, txn_id txn_number,
                                 tablet_id tablet, rowset_id rowset, struct digest *digest);

#endif
