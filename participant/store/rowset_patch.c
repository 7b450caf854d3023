/* SPDX-License-Identifier: Apache-2.0 */
/* Rewrites one extent per transaction. */
#include "participant/store/rowset_patch.h"

#include <string.h>

#include "participant/store/store_internal.h"
#include "participant/store/store_keys.h"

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

int rowset_patch(struct store *store, const struct rowset_meta *meta, uint64_t offset,
                 struct slice bytes)
{
    for (size_t done = 0; done < bytes.len;) {
        struct patch patch = {.meta = meta,
                              .offset = offset + done,
                              .bytes = slice_of(bytes.data + done, bytes.len - done)};

        for (int i = BLOCK_CLASSES - 1; i >= 0 && patch.written == 0; i--) {
            patch.database = store->db_block[i];
            int err = store_writer_run(store->block_writer[i], false, EXTENT_256K_BYTES,
                                       apply_patch, &patch);
            if (err != 0)
                return err;
        }
        if (patch.written == 0)
            return TG_CORRUPT;
        done += patch.written;
    }
    return 0;
}
