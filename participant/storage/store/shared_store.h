/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the block that the rowsets of a small load share (rowset.h), once for all local tablets.
 * See "Shared rowsets" in docs/internals/storage.md. These functions block, and are thread-safe. A
 * cursor or a binder belongs to one thread. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_SHARED_STORE_H
#define TG_PARTICIPANT_STORAGE_STORE_SHARED_STORE_H

#include "common/base/endian.h"
#include "participant/storage/store/pack.h"
#include "participant/storage/store/store.h"

/* A block with the metadata of all its rows, whose tablet is 0. */
#define SHARED_BLOCK_FIELDS(F) \
    F(UINT(rowset_id), rowset) \
    F(INLINE(pack_rowset), stored)
RECORD_DECLARE(shared_block, SHARED_BLOCK_FIELDS);

enum { SHARED_PACK_BLOCKS_MAX = 1024 };
#define SHARED_PACK_FIELDS(F) F(LIST(RECORD(shared_block), count, SHARED_PACK_BLOCKS_MAX), blocks)
RECORD_DECLARE(shared_pack, SHARED_PACK_FIELDS);

/* Where a table's block is. `last` is 0 for a block on its own, and `id` is then its rowset id. */
#define SHARED_PLACE_FIELDS(F)                              \
    F(UINT(table_id), table)                                \
    F(UINT(version_t), last) /* a pack's highest version */ \
    F(UINT(uint64_t), id)    /* tells packs apart */
RECORD_DECLARE(shared_place, SHARED_PLACE_FIELDS);

/* Keeps the last pack that was read, since blocks are mostly read in order. Starts zeroed. */
struct shared_cursor {
    struct shared_place place;
    struct shared_pack pack;
};
void shared_cursor_close(struct shared_cursor *cursor);

/* Whether this node stores the rowsets with this id in a shared block. False on errors. */
bool shared_store_has(struct store *store, rowset_id rowset);
/* Returns the length of the longest prefix of rowsets[0..count) that this node stores in shared
 * blocks. Returns 0 if the store cannot be read. */
uint32_t shared_store_count_leading(struct store *store, const rowset_id *rowsets, uint32_t count);

/* Reads a tablet's rowset from disk into a zeroed `out`, which must be closed in any case, and
 * checks it against `digest`. Errors: TG_NOT_FOUND (not sealed here for this tablet), TG_CORRUPT,
 * TG_NOMEM, TG_IO. */
int shared_store_read(struct store *store, struct shared_cursor *cursor, tablet_id tablet,
                      const struct publish_rowset *rowset, struct pack_rowset *out);

/* Stores the shared rowsets that a pack from another replica embeds, as bound, and leaves them
 * empty in the pack. The caller holds the tablet and has checked the content's digests. Sets
 * *count. */
int shared_store_import(struct store *store, struct pack *pack, uint32_t *count);

/* Compresses the bound blocks of a table up to a version, if there are enough of them. Adds to
 * the bytes read and written. */
int shared_store_pack(struct store *store, table_id table, version_t until, uint64_t *read,
                      uint64_t *written);

/* Deletes the blocks that no tablet needs any more, of one table or of all (0). Skips packs with
 * versions above `until`. Needs no free space. Adds to *freed, unless that is NULL. */
int shared_store_sweep(struct store *store, table_id table, version_t until, uint64_t *freed);

/* Counts the loads that have a block here. */
int shared_store_count(struct store *store, uint64_t *count);

/* ---- for this module, within a transaction of the meta environment ---- */
struct lmdb_txn;
struct rowset_cached;

/* What is known about a block. There is a staged record for tablet 0 while any holder is staged. */
#define SHARED_STATE_FIELDS(F)                       \
    F(UINT(txn_id), txn)                             \
    F(UINT(version_t), version) /* 0 until a bind */ \
    F(RAW(struct digest), digest)                    \
    F(INLINE(shared_place), place)                   \
    F(BUF(ROWSET_RANGES_MAX *SHARED_HOLDER_BYTES), holders)
RECORD_DECLARE(shared_state, SHARED_STATE_FIELDS);

/* A holder is a tablet that has the rowset on this node: │ tablet 8 │ own bytes 2 │ flags 1 │. A
 * repair stages a bound rowset again. */
enum { SHARED_HOLDER_SHARE = 8, SHARED_HOLDER_FLAGS = 10, SHARED_HOLDER_BYTES = 11 };
enum { SHARED_STAGED = 1, SHARED_BOUND = 2 };

/* Returns NULL if the tablet is no holder. */
static inline uint8_t *shared_holder_find(const struct buf *holders, tablet_id tablet)
{
    for (size_t at = 0; at < holders->len; at += SHARED_HOLDER_BYTES)
        if (load_u64le(holders->data + at) == tablet)
            return holders->data + at;
    return NULL;
}

/* Reads the state of a shared block. Errors: TG_NOT_FOUND, TG_CORRUPT, TG_NOMEM, txn->err. Only
 * success leaves anything to close. */
int shared_state_get(struct store *store, struct lmdb_txn *txn, rowset_id rowset,
                     struct shared_state *state);
void shared_state_close(struct shared_state *state);

/* Fills an empty cache entry with a whole block, whose content is not verified. Errors are those of
 * shared_state_get. */
int shared_get(struct store *store, struct lmdb_txn *txn, struct shared_cursor *cursor,
               rowset_id rowset, struct rowset_cached *whole);

/* A block that is ready to be stored. */
struct shared_seal {
    rowset_id rowset;
    struct shared_state state;
    struct buf value; /* empty if the content is not at hand */
};
/* Prepares a block for shared_seal_apply. `tablets` are in the order of its ranges. Needs no
 * transaction. Close the seal in any case. Errors: TG_INVALID, TG_NOMEM. */
int shared_seal_init(struct shared_seal *seal, const struct rowset_meta *meta, struct slice content,
                     const tablet_id *tablets, uint32_t count);
void shared_seal_close(struct shared_seal *seal);
/* Stages the rowsets, and replaces a stored block that is corrupt. Errors other than txn->err
 * change nothing: TG_DIGEST (another block has this id), TG_STALE (the content is needed),
 * TG_NOMEM. */
int shared_seal_apply(struct store *store, struct lmdb_txn *txn, const struct shared_seal *seal);

/* Changes the holders of one block after another, and writes each state once. Starts zeroed but for
 * `store` and `txn`. Errors are recorded in txn->err. */
struct shared_binder {
    struct store *store;
    struct lmdb_txn *txn;
    rowset_id rowset;
    struct shared_state state; /* zeroed if the rowset is not shared */
    bool changed;
};
/* Whether the transaction's rowset is staged for the tablet or, with `or_bound`, was bound by it.
 * Sets its digest and rowset_own_bytes if so. */
bool shared_binder_find(struct shared_binder *binder, txn_id txn, tablet_id tablet,
                        rowset_id rowset, bool or_bound, struct digest *digest, uint64_t *bytes);
/* Binds the tablet's rowset. Returns false, and does nothing, unless the tablet is a holder. */
bool shared_binder_bind(struct shared_binder *binder, tablet_id tablet, rowset_id rowset,
                        version_t version);
void shared_binder_close(struct shared_binder *binder);

/* Unstages the shared rowsets of a transaction (UINT64_MAX for all) with an id (0 for all), for one
 * tablet or, if that is 0, for all that are not held. A block without holders is deleted. Appends
 * the rowset ids to `changed`, for shared_evict after the commit. Errors are recorded in
 * txn->err. */
void shared_unstage(struct store *store, struct lmdb_txn *txn, txn_id txn_number, rowset_id rowset,
                    tablet_id tablet, struct buf *changed);
/* Removes the blocks that shared_unstage listed in `rowsets` from the cache, and closes the
 * list. */
void shared_evict(struct store *store, struct buf *rowsets);

#endif
