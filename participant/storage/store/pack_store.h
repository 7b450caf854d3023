/* SPDX-License-Identifier: Apache-2.0 */
/* Stores packs, keyed by their last version, and the checkpoint that summarizes them. A tablet's
 * packs form a numbered series; a snapshot clone writes a new series next to the current one. These
 * functions block. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_PACK_STORE_H
#define TG_PARTICIPANT_STORAGE_STORE_PACK_STORE_H

#include "participant/storage/store/pack.h"
#include "participant/storage/store/store.h"

/* All zero until a tablet is first packed or trimmed. */
#define CHECKPOINT_FIELDS(F)                                                                \
    F(UINT(version_t), version)  /* of the last packed or trimmed entry */                  \
    F(RAW(struct digest), chain) /* the version chain up to `version` */                    \
    F(UINT(uint32_t), resident)  /* entries up to `version` that stay in the version map */ \
    F(UINT(version_t), trimmed)  /* the changelog is complete above this */                 \
    F(UINT(uint64_t), series)                                                               \
    F(UINT(uint64_t), bytes)               /* of the packs and of ENTRY_EXTERNAL rowsets */ \
    F(ADDED(UINT(uint64_t)), shared_bytes) /* estimated own bytes of the packs' shared rowsets */
RECORD_DECLARE(checkpoint, CHECKPOINT_FIELDS);

struct encoded_pack {
    version_t prev, last;
    struct buf bytes;
};

/* Reads the pack that has the first entry above `after`. Errors: TG_EXPIRED (trimmed), TG_NOT_FOUND
 * (not packed), TG_NOMEM, TG_IO, and TG_CORRUPT, which affects the versions up to *corrupt_last. */
int pack_store_read(struct store *store, tablet_id tablet, version_t after, struct pack *pack,
                    version_t *corrupt_last);
/* Finds the last entry up to `version`, which is below the checkpoint, and its chain. Errors are
 * those of pack_store_read. */
int pack_store_chain(struct store *store, tablet_id tablet, version_t version, version_t *last,
                     struct digest *chain);

/* Finds an unused series number. */
int pack_store_new_series(struct store *store, tablet_id tablet, uint64_t *series);
/* Adds a pack to a series that no checkpoint names yet, and its stored size to *bytes. */
int pack_store_stage(struct store *store, tablet_id tablet, uint64_t series,
                     const struct encoded_pack *pack, uint64_t *bytes);
/* Deletes a series, unless the checkpoint names it. */
int pack_store_drop_series(struct store *store, tablet_id tablet, uint64_t series);
/* Deletes all series that no checkpoint names. Call at startup. */
int pack_store_drop_staged(struct store *store);

/* ---- for this module, within a transaction of the meta environment ---- */
struct lmdb_txn;

/* Yields a zeroed checkpoint if there is none, and also with TG_CORRUPT. */
int checkpoint_get(struct store *store, struct lmdb_txn *txn, tablet_id tablet,
                   struct checkpoint *checkpoint);
void checkpoint_put(struct store *store, struct lmdb_txn *txn, tablet_id tablet,
                    const struct checkpoint *checkpoint);

int pack_get(struct store *store, struct lmdb_txn *txn, tablet_id tablet, version_t after,
             struct pack *pack, version_t *corrupt_last);
/* Writes a pack to a series, and returns its stored size. */
uint64_t pack_put(struct store *store, struct lmdb_txn *txn, tablet_id tablet, uint64_t series,
                  const struct encoded_pack *pack);
/* Deletes the packs that end in (after, until], and returns their stored size. */
uint64_t pack_delete(struct store *store, struct lmdb_txn *txn, tablet_id tablet, uint64_t series,
                     version_t after, version_t until);
/* Deletes all earlier series, and returns the stored size of this one. */
uint64_t pack_switch_series(struct store *store, struct lmdb_txn *txn, tablet_id tablet,
                            uint64_t series);

#endif
