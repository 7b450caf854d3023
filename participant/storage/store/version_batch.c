/* SPDX-License-Identifier: Apache-2.0 */
/* Writes, finds and splits batches of versions. */
#include "participant/storage/store/version_batch.h"

#include "participant/storage/store/pack_store.h"
#include "participant/storage/store/store_internal.h"

void version_batch_put(struct store *store, struct lmdb_txn *txn, tablet_id tablet,
                       struct version_batch *batch)
{
    struct store_key key;

    if (batch->count == 0)
        return;
    store_key_version(&key, tablet, batch->last);
    version_batch_finish(store_key_slice(&key), batch);
    lmdb_txn_put_buf(txn, store->db_version, store_key_slice(&key), &batch->bytes);
    *batch = (struct version_batch){0};
}

int version_batch_seek(struct store *store, struct lmdb_txn *txn, tablet_id tablet,
                       version_t version, version_t *last, struct version_values *values)
{
    struct lmdb_cursor cursor;
    struct store_key key;
    uint64_t at[2];
    int err = TG_NOT_FOUND;

    *last = 0;
    values->count = 0;
    if (!lmdb_cursor_open(&cursor, txn, store->db_version))
        return err;
    store_key_version(&key, tablet, version);
    if (lmdb_cursor_seek(&cursor, store_key_slice(&key)) &&
        store_key_parse(cursor.key, 2, at) == 0 && at[0] == tablet) {
        *last = at[1];
        err = version_values_decode(cursor.key, cursor.value, values);
    }
    lmdb_cursor_close(&cursor);
    return err;
}

bool version_batch_split(struct store *store, struct lmdb_txn *txn, tablet_id tablet,
                         version_t version)
{
    struct version_values values;
    struct version_batch batch = {0};
    version_t last;
    int err = version_batch_seek(store, txn, tablet, version, &last, &values);

    if (version == 0 || err == TG_NOT_FOUND || last == version)
        return true;
    if (err != 0)
        return false;
    if (values.items[0].version > version)
        return true;
    for (uint32_t i = 0; i < values.count; i++) {
        const struct version_value *value = &values.items[i];
        struct publish_rowset rowset;

        if (value->version > version && value->prev <= version)
            version_batch_put(store, txn, tablet, &batch);
        version_value_rowset(value, 0, &rowset);
        version_batch_add(&batch, value, &rowset);
    }
    version_batch_put(store, txn, tablet, &batch);
    return true;
}

void version_batch_keep_corrupt(struct store *store, struct lmdb_txn *txn, tablet_id tablet,
                                version_t version)
{
    struct checkpoint checkpoint;
    struct store_key key;
    struct slice present;

    store_key_version(&key, tablet, version);
    if (checkpoint_get(store, txn, tablet, &checkpoint) == 0 && version > checkpoint.version &&
        !lmdb_txn_get(txn, store->db_version, store_key_slice(&key), &present))
        lmdb_txn_put(txn, store->db_version, store_key_slice(&key), slice_of("", 1));
}
