/* SPDX-License-Identifier: Apache-2.0 */
/* Deletes rowsets, versions and tablets once the coordinators authorize it
 * (docs/internals/transactions.md, rule 10: only the log authorizes garbage collection). These
 * functions block, so call them from a background thread. A drop interrupted by a crash can be
 * repeated safely. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_ROWSET_DROP_H
#define TG_PARTICIPANT_STORAGE_STORE_ROWSET_DROP_H

#include <stdbool.h>
#include <stddef.h>

#include "participant/storage/store/store.h"

/* Drops the unbound rowsets of a dead transaction and rejects its later pieces. A concurrent bind
 * either wins or loses atomically. After TG_NOSPACE or TG_IO, retry. */
int rowset_drop_txn(struct store *store, txn_id txn);

/* Drops one rowset, even a bound one, so that a repair can stage it again. A version that binds it
 * still references it. A shared one is only unstaged; sealing it again replaces a corrupt block. */
int rowset_drop_one(struct store *store, txn_id txn, tablet_id tablet, rowset_id rowset);

/* Drops a rowset's extents from offset `from` onward. */
int rowset_drop_extents(struct store *store, tablet_id tablet, rowset_id rowset, uint64_t from);

/* Drops a tablet's changelog and sealed rowsets. */
int rowset_drop_tablet(struct store *store, tablet_id tablet);
/* The same, but calls `begun` once the drop can no longer be undone, and before it deletes bound data.
 * `begun` runs on the calling thread, and must not use the store. */
int rowset_drop_tablet_notify(struct store *store, tablet_id tablet,
                              void (*begun)(void *data, tablet_id tablet), void *data);
/* Whether rowset_drop_tablet was interrupted. No version can be bound until it is repeated. */
int rowset_drop_tablet_unfinished(struct store *store, tablet_id tablet, bool *unfinished);

/* Lists up to `max` transactions above `after` that have unbound rowsets here, in ascending order.
 * *count < max means there are no more. */
int rowset_drop_list(struct store *store, txn_id after, txn_id *txns, uint32_t max,
                     uint32_t *count);

/* ---- for this module ---- */
struct lmdb_txn;

struct dropped_rowset {
    txn_id txn;
    tablet_id tablet;
    rowset_id rowset;
    bool extents;
    uint64_t from; /* drop extents starting at or after this offset */
};
/* Replaces a rowset's record with a staged one that marks its extents for deletion. */
void rowset_drop_mark(struct store *store, struct lmdb_txn *txn,
                      const struct dropped_rowset *victim);
/* Deletes the victims that still have the mark of rowset_drop_mark. */
int rowset_drop_marked(struct store *store, const struct dropped_rowset *victims, size_t count);
/* Drops the tablet's rowsets that no record references. Scans the whole store. */
int rowset_drop_leaked(struct store *store, tablet_id tablet);
/* Records that the tablet needs rowset_drop_leaked, until that has succeeded. */
void rowset_drop_mark_leaked(struct store *store, struct lmdb_txn *txn, tablet_id tablet);
/* The first tablet above `after` that needs rowset_drop_leaked; 0 if there is none, or on error. */
tablet_id rowset_drop_next_leaked(struct store *store, tablet_id after);

#endif
