/* SPDX-License-Identifier: Apache-2.0 */
/* Rewrites one extent, or the record of an inline rowset, per transaction. */
#include "participant/storage/store/rowset_patch.h"

#include <string.h>

#include "participant/storage/store/rowset_cache.h"
#include "participant/storage/store/rowset_store.h"
#include "participant/storage/store/store_internal.h"
#include "participant/storage/store/store_keys.h"

struct patch {
    MDB_dbi database;
    const struct rowset_meta *meta;
    uint64_t offset;
    struct slice bytes;
    size_t written;
};

static int apply_patch(void *data, struct lmdb_txn *txn)
{
    struct patch *patch = data;
    struct buf extent = BUF_INIT;
    struct lmdb_cursor cursor;
    struct store_key key;
    uint64_t at[3] = {0};

    patch->written = 0;
    if (!lmdb_cursor_open(&cursor, txn, patch->database))
        return txn->err;
    store_key_block(&key, patch->meta->tablet, patch->meta->rowset, patch->offset);
    if (lmdb_cursor_seek_back(&cursor, store_key_slice(&key)) &&
        store_key_parse(cursor.key, 3, at) == 0 && at[0] == patch->meta->tablet &&
        at[1] == patch->meta->rowset && patch->offset - at[2] < cursor.value.len)
        buf_append(&extent, cursor.value.data, cursor.value.len);
    lmdb_cursor_close(&cursor);
    if (extent.len == 0)
        return txn->err != 0 ? txn->err : extent.err;
    size_t skip = patch->offset - at[2];
    patch->written = extent.len - skip < patch->bytes.len ? extent.len - skip : patch->bytes.len;
    memcpy(extent.data + skip, patch->bytes.data, patch->written);
    store_key_block(&key, at[0], at[1], at[2]);
    lmdb_txn_put_buf(txn, patch->database, store_key_slice(&key), &extent);
    return txn->err;
}

/* Fills a gap. The new extent may overlap the next one, which readers allow. */
static int apply_new_extent(void *data, struct lmdb_txn *txn)
{
    struct patch *patch = data;
    struct store_key key;

    patch->written = patch->bytes.len < EXTENT_64K_BYTES ? patch->bytes.len : EXTENT_64K_BYTES;
    store_key_block(&key, patch->meta->tablet, patch->meta->rowset, patch->offset);
    lmdb_txn_put(txn, patch->database, store_key_slice(&key),
                 slice_of(patch->bytes.data, patch->written));
    return txn->err;
}

/* Inline content ends the record, and the record's checksums do not cover it. */
static int apply_inline(void *data, struct lmdb_txn *txn)
{
    struct patch *patch = data;
    struct buf record = BUF_INIT;
    struct rowset_value value;
    struct store_key key;
    struct slice stored;

    store_key_rowset(&key, patch->meta->tablet, patch->meta->rowset);
    if (!lmdb_txn_get(txn, patch->database, store_key_slice(&key), &stored) ||
        rowset_value_peek(store_key_slice(&key), stored, &value) != 0 ||
        (value.is_inline && value.content.len != patch->meta->bytes))
        return txn->err != 0 ? txn->err : TG_CORRUPT;
    if (!value.is_inline)
        return 0;
    buf_append(&record, stored.data, stored.len);
    if (record.err == 0)
        memcpy(record.data + record.len - value.content.len + patch->offset, patch->bytes.data,
               patch->bytes.len);
    lmdb_txn_put_buf(txn, patch->database, store_key_slice(&key), &record);
    patch->written = patch->bytes.len;
    return txn->err;
}

int rowset_patch(struct store *store, const struct rowset_meta *meta, uint64_t offset,
                 struct slice bytes)
{
    struct patch record = {.database = is_run_part(meta->rowset) ? store->db_run : store->db_rowset,
                           .meta = meta,
                           .offset = offset,
                           .bytes = bytes};

    if (offset > meta->bytes || bytes.len > meta->bytes - offset)
        return TG_CORRUPT;
    int err =
        store_writer_run(store->meta_writer, false, ROWSET_INLINE_BYTES_MAX, apply_inline, &record);
    rowset_cache_remove(store->cache, meta->tablet, meta->rowset);
    for (size_t done = record.written; err == 0 && done < bytes.len;) {
        struct patch patch = {.meta = meta,
                              .offset = offset + done,
                              .bytes = slice_of(bytes.data + done, bytes.len - done)};

        for (int i = BLOCK_CLASSES - 1; i >= 0 && err == 0 && patch.written == 0; i--) {
            patch.database = store->db_block[i];
            err = store_writer_run(store->block_writer[i], false, EXTENT_256K_BYTES, apply_patch,
                                   &patch);
        }
        patch.database = store->db_block[BLOCKS_64K];
        if (err == 0 && patch.written == 0)
            err = store_writer_run(store->block_writer[BLOCKS_64K], false, EXTENT_64K_BYTES,
                                   apply_new_extent, &patch);
        done += patch.written;
    }
    return err;
}
