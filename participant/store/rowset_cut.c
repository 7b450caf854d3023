/* SPDX-License-Identifier: Apache-2.0 */
/* Taking versions away that the log does not have any more. From the last one down, each in one
 * transaction, so that what is left is always a whole chain; its rowsets become staged ones on their
 * way out, which are collected like others. */
#include <stdlib.h>
#include <string.h>

#include "common/base/log.h"
#include "participant/store/rowset_cache.h"
#include "participant/store/rowset_drop.h"
#include "participant/store/rowset_list.h"
#include "participant/store/store_internal.h"
#include "participant/store/store_keys.h"

enum { CUT_JOB_BYTES = 64 * 1024 };

struct truncation {
    struct store *store;
    tablet_id tablet;
    version_t keep;
    uint64_t count; /* versions removed */
    bool done;
    bool may_leak; /* a corrupt version record hid its rowsets */
};

static void release_rowset(struct truncation *truncation, struct lmdb_txn *txn, txn_id txn_number,
                           rowset_id rowset)
{
    struct staged_value value = {.state = STAGED_DROPPING, .extents = true};
    struct store_key key;
    struct buf bytes = BUF_INIT;

    store_key_rowset(&key, truncation->tablet, rowset);
    lmdb_txn_delete(txn, truncation->store->db_rowset, store_key_slice(&key));
    store_key_staged(&key, txn_number, rowset, truncation->tablet);
    staged_value_encode(store_key_slice(&key), &value, &bytes);
    if (bytes.err == 0)
        lmdb_txn_put(txn, truncation->store->db_staged, store_key_slice(&key),
                     slice_of(bytes.data, bytes.len));
    else if (txn->err == 0)
        txn->err = bytes.err;
    buf_close(&bytes);
    rowset_cache_remove(truncation->store->cache, truncation->tablet, rowset);
}

/* Updates the tablet record after its last version was removed. */
static int update_last_version(struct truncation *truncation, struct lmdb_txn *txn)
{
    struct tablet_value value;
    struct store_key key;
    struct slice bytes;
    struct buf encoded = BUF_INIT;

    store_key_tablet(&key, truncation->tablet);
    if (!lmdb_txn_get(txn, truncation->store->db_tablet, store_key_slice(&key), &bytes))
        return txn->err;
    if (tablet_value_decode(store_key_slice(&key), bytes, &value) != 0) {
        /* The next bind rewrites it. */
        lmdb_txn_delete(txn, truncation->store->db_tablet, store_key_slice(&key));
        return txn->err;
    }
    value.last = version_last_recorded(truncation->store, txn, truncation->tablet);
    tablet_value_encode(store_key_slice(&key), &value, &encoded);
    int err = encoded.err;
    if (err == 0)
        lmdb_txn_put(txn, truncation->store->db_tablet, store_key_slice(&key),
                     slice_of(encoded.data, encoded.len));
    buf_close(&encoded);
    return err;
}

/* Removes the last version if it is above `keep`. The record is copied because the first write
 * invalidates pointers into the map. */
static int apply_remove_last(void *data, struct lmdb_txn *txn)
{
    struct truncation *truncation = data;
    struct lmdb_cursor cursor;
    struct store_key key;
    struct version_value value = {0};
    struct buf copy = BUF_INIT;
    uint64_t numbers[2] = {0};
    bool decoded = true;
    int err = 0;

    truncation->done = true;
    if (!lmdb_cursor_open(&cursor, txn, truncation->store->db_version))
        return txn->err;
    store_key_version(&key, truncation->tablet, UINT64_MAX);
    if (lmdb_cursor_seek_back(&cursor, store_key_slice(&key)) &&
        (err = store_key_parse(cursor.key, 2, numbers)) == 0 && numbers[0] == truncation->tablet &&
        numbers[1] > truncation->keep) {
        buf_append(&copy, cursor.value.data, cursor.value.len);
        truncation->done = false;
    }
    lmdb_cursor_close(&cursor);
    if (err == 0)
        err = copy.err;
    store_key_version(&key, truncation->tablet, numbers[1]);
    if (err == 0 && !truncation->done &&
        version_value_decode(store_key_slice(&key), slice_of(copy.data, copy.len), &value) != 0) {
        value.rowset_count = 0;
        decoded = false;
        truncation->may_leak = true;
    }
    for (uint32_t i = 0; err == 0 && !truncation->done && i < value.rowset_count; i++) {
        struct publish_rowset rowset;

        version_value_rowset(&value, i, &rowset);
        release_rowset(truncation, txn, value.txn, rowset.rowset);
    }
    if (err == 0 && !truncation->done) {
        lmdb_txn_delete(txn, truncation->store->db_version, store_key_slice(&key));
        err = update_last_version(truncation, txn);
        /* Stop here: a new version may be bound from now on and must not be removed. */
        truncation->done = decoded && value.prev <= truncation->keep;
        truncation->count++;
    }
    buf_close(&copy);
    return err != 0 ? err : txn->err;
}

/* Drops the tablet's rowsets that no record references. */
static int drop_leaked(struct store *store, tablet_id tablet)
{
    struct rowset_listed *list;
    uint32_t count;
    int err = rowset_list(store, &list, &count);

    for (uint32_t i = 0; err == 0 && i < count; i++)
        if (list[i].tablet == tablet && list[i].standing == ROWSET_STANDING_LEAKED)
            err = rowset_drop_one(store, list[i].txn, tablet, list[i].rowset);
    free(list);
    return err;
}

int rowset_drop_above(struct store *store, tablet_id tablet, version_t keep)
{
    struct truncation truncation = {.store = store, .tablet = tablet, .keep = keep};
    int err = 0;

    pthread_mutex_lock(&store->drop_lock);
    while (err == 0 && !truncation.done)
        err = store_writer_run(store->meta_writer, true, CUT_JOB_BYTES, apply_remove_last,
                               &truncation);
    pthread_mutex_unlock(&store->drop_lock);
    if (err == 0 && truncation.may_leak)
        err = drop_leaked(store, tablet);
    log_warn("store", "truncated tablet=%lu kept=%lu versions=%lu result=%s", tablet, keep,
             truncation.count, tg_err_name(err));
    return err;
}
