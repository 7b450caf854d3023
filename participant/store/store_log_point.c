/* SPDX-License-Identifier: Apache-2.0 */
/* The latest point of the coordinators' log that this node has seen. */
#include "common/base/log.h"
#include "participant/store/store_internal.h"
#include "participant/store/store_keys.h"

void store_note_log_point(struct store *store, const struct log_point *point)
{
    pthread_mutex_lock(&store->point_lock);
    if (log_point_is_after(point, &store->point))
        store->point = *point;
    pthread_mutex_unlock(&store->point_lock);
}

struct log_point store_log_point(struct store *store)
{
    pthread_mutex_lock(&store->point_lock);
    const struct log_point point = store->point;
    pthread_mutex_unlock(&store->point_lock);
    return point;
}

void store_put_log_point(struct store *store, struct lmdb_txn *txn)
{
    const struct log_point point = store_log_point(store);
    const struct slice key = slice_str("log_point");
    struct buf record = BUF_INIT, bytes = BUF_INIT;

    if (point.closed_us == 0)
        return;
    record_encode(log_point_record, &point, &record);
    record_value_encode(key, buf_slice(&record), &bytes);
    if (record.err != 0)
        bytes.err = record.err;
    buf_close(&record);
    lmdb_txn_put_buf(txn, store->db_meta, key, &bytes);
}

/* A corrupt point is no reason to lose the replicas. The other participants have theirs. */
int store_load_log_point(struct store *store)
{
    const struct slice key = slice_str("log_point");
    struct slice bytes, record;
    struct lmdb_txn txn;
    int err = lmdb_txn_read(&store->meta, &txn);

    if (err != 0)
        return err;
    if (lmdb_txn_get(&txn, store->db_meta, key, &bytes) &&
        (record_value_decode(key, bytes, &record) != 0 ||
         record_decode(log_point_record, record, &store->point) != 0))
        log_warn("store", "log_point_corrupt");
    err = txn.err;
    lmdb_txn_abort(&txn);
    return err;
}
