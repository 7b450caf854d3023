/* SPDX-License-Identifier: Apache-2.0 */
/* The points of the coordinators' log that this node has seen. They are stored with commits that
 * happen anyway, and with one of their own only if the node is idle. */
#include "common/base/log.h"
#include "participant/storage/store/store_internal.h"
#include "participant/storage/store/store_keys.h"

enum { POINTS_BYTES = 512 /* estimated write size */ };

struct log_point store_note_log_point(struct store *store, const struct log_point *point)
{
    struct stored_points *self = &store->points;
    struct log_point latest = {0};

    pthread_mutex_lock(&self->lock);
    self->is_dirty |= log_points_add(&self->seen, point);
    if (self->seen.count > 0)
        latest = self->seen.list[self->seen.count - 1];
    pthread_mutex_unlock(&self->lock);
    return latest;
}

struct log_points store_log_points(struct store *store)
{
    pthread_mutex_lock(&store->points.lock);
    const struct log_points points = store->points.seen;
    pthread_mutex_unlock(&store->points.lock);
    return points;
}

void store_trim_log_points(struct store *store, const struct log_points *checked)
{
    pthread_mutex_lock(&store->points.lock);
    log_points_trim(&store->points.seen, checked);
    pthread_mutex_unlock(&store->points.lock);
}

static int save_apply(struct store_work *work, struct lmdb_txn *txn)
{
    store_put_log_points(((struct stored_points *)work)->store, txn);
    return txn->err;
}

static void save_done(struct store_work *work, int err)
{
    struct stored_points *self = (struct stored_points *)work;

    pthread_mutex_lock(&self->lock);
    self->is_saving = false;
    self->is_dirty |= err != 0;
    pthread_mutex_unlock(&self->lock);
}

void store_touch_log_points(struct store *store)
{
    pthread_mutex_lock(&store->points.lock);
    store->points.is_dirty = true;
    store->points.was_put = false;
    pthread_mutex_unlock(&store->points.lock);
}

void store_save_log_points(struct store *store, bool is_last)
{
    struct stored_points *self = &store->points;
    const bool has_space = store_writer_has_space(store->meta_writer, POINTS_BYTES);

    pthread_mutex_lock(&self->lock);
    const bool saves =
        has_space && self->is_dirty && (is_last || !self->was_put) && !self->is_saving;
    self->was_put = false;
    self->is_saving |= saves;
    pthread_mutex_unlock(&self->lock);
    if (!saves)
        return;
    self->store = store;
    self->work = (struct store_work){.bytes = POINTS_BYTES, .apply = save_apply, .done = save_done};
    const int err = store_writer_submit(store->meta_writer, &self->work);
    if (err != 0)
        save_done(&self->work, err);
}

void store_put_log_points(struct store *store, struct lmdb_txn *txn)
{
    const struct slice key = slice_str("log_point");
    struct buf record = BUF_INIT, bytes = BUF_INIT;

    pthread_mutex_lock(&store->points.lock);
    const struct log_points points = store->points.seen;
    store->points.is_dirty = false;
    store->points.was_put = true;
    pthread_mutex_unlock(&store->points.lock);
    if (points.count == 0)
        return;
    record_encode(log_points_record, &points, &record);
    record_value_encode(key, buf_slice(&record), &bytes);
    if (record.err != 0)
        bytes.err = record.err;
    buf_close(&record);
    lmdb_txn_put_buf(txn, store->db_meta, key, &bytes);
}

/* A corrupt point is no reason to lose the replicas. The other participants have theirs. */
int store_load_log_points(struct store *store)
{
    const struct slice key = slice_str("log_point");
    struct slice bytes, record;
    struct lmdb_txn txn;
    int err = lmdb_txn_read(&store->meta, &txn);

    if (err != 0)
        return err;
    if (lmdb_txn_get(&txn, store->db_meta, key, &bytes) &&
        (record_value_decode(key, bytes, &record) != 0 ||
         record_decode(log_points_record, record, &store->points.seen) != 0)) {
        store->points.seen.count = 0;
        log_warn("store", "log_point_corrupt");
    }
    err = txn.err;
    lmdb_txn_abort(&txn);
    return err;
}
