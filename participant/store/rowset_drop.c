/* SPDX-License-Identifier: Apache-2.0 */
/* Drops rowsets in bounded steps, ordered so that a crash never leaks data: mark the rowset (on the
 * meta writer, which serializes this with binding), delete its extents, and only then delete the
 * record that lists it. */
#include "participant/store/rowset_drop.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/failpoint.h"
#include "common/base/log.h"
#include "participant/store/rowset_cache.h"
#include "participant/store/rowset_list.h"
#include "participant/store/rowset_open.h"
#include "participant/store/store_internal.h"
#include "participant/store/store_keys.h"

enum {
    DROP_ROWSETS = 256,        /* per meta transaction */
    DROP_EXTENTS = 64,         /* per block transaction */
    DROP_RECORDS = 4096,       /* version records per transaction */
    DROP_JOB_BYTES = 64 * 1024 /* estimated write size of one step */
};

/* A rowset to drop. */
struct victim {
    txn_id txn;
    tablet_id tablet;
    rowset_id rowset;
    bool extents;
    uint64_t from; /* drop extents starting at or after this offset */
};

struct drop {
    struct store *store;
    uint32_t count;
    struct victim victims[DROP_ROWSETS];
};

/* ---- extents ---- */
struct extent_drop {
    struct store *store;
    enum block_class class;
    const struct victim *victim;
    bool more;
};

static int apply_extents(void *data, struct lmdb_txn *txn)
{
    struct extent_drop *self = data;
    struct lmdb_cursor cursor;
    struct store_key key;
    uint64_t numbers[3];
    self->more = false;
    store_key_block(&key, self->victim->tablet, self->victim->rowset, self->victim->from);
    if (!lmdb_cursor_open(&cursor, txn, self->store->db_block[self->class]))
        return 0;
    uint32_t deleted = 0;
    bool found = lmdb_cursor_seek(&cursor, store_key_slice(&key));
    while (found && store_key_parse(cursor.key, 3, numbers) == 0 &&
           numbers[0] == self->victim->tablet && numbers[1] == self->victim->rowset) {
        if (deleted == DROP_EXTENTS) {
            self->more = true;
            break;
        }
        lmdb_cursor_delete(&cursor);
        deleted++;
        found = lmdb_cursor_next(&cursor);
    }
    lmdb_cursor_close(&cursor);
    return 0;
}

static int drop_extents(struct store *store, const struct victim *victim)
{
    int err = 0;
    for (int i = 0; i < BLOCK_CLASSES && err == 0 && victim->extents; i++) {
        struct extent_drop self = {.store = store, .class = (enum block_class)i, .victim = victim};
        do {
            err = store_writer_run(store->block_writer[i], true, DROP_JOB_BYTES, apply_extents,
                                   &self);
        } while (err == 0 && self.more);
    }
    return err;
}

int rowset_drop_extents(struct store *store, tablet_id tablet, rowset_id rowset, uint64_t from)
{
    const struct victim victim = {
        .tablet = tablet, .rowset = rowset, .extents = true, .from = from};
    return drop_extents(store, &victim);
}

/* ---- a transaction's staged rowsets ---- */

/* Collects a batch of the transaction's staged rowsets, skipping tablets that are being cloned. */
static int find_staged(struct store *store, txn_id txn_number, struct drop *drop)
{
    struct lmdb_txn txn;
    struct lmdb_cursor cursor;
    struct store_key key;
    uint64_t numbers[3];
    struct staged_value value;
    drop->count = 0;
    int err = lmdb_txn_read(&store->meta, &txn);
    if (err != 0)
        return err;
    if (lmdb_cursor_open(&cursor, &txn, store->db_staged)) {
        store_key_staged(&key, txn_number, 0, 0);
        bool found = lmdb_cursor_seek(&cursor, store_key_slice(&key));
        while (found && drop->count < DROP_ROWSETS) {
            err = store_key_parse(cursor.key, 3, numbers);
            if (err != 0 || numbers[0] != txn_number)
                break;
            if (staged_value_decode(cursor.key, cursor.value, &value) != 0)
                value.extents = true; /* corrupt record: assume it has extents */
            if (!open_table_is_held(store->open, numbers[2]))
                drop->victims[drop->count++] = (struct victim){.txn = numbers[0],
                                                               .rowset = numbers[1],
                                                               .tablet = numbers[2],
                                                               .extents = value.extents};
            found = lmdb_cursor_next(&cursor);
        }
        lmdb_cursor_close(&cursor);
    }
    if (err == 0)
        err = txn.err;
    lmdb_txn_abort(&txn);
    return err;
}

/* The key of a corrupt staged record may be wrong too and point to another transaction's rowset. */
static bool belongs_to_other_txn(struct store *store, struct lmdb_txn *txn,
                                 const struct victim *victim)
{
    struct store_key key;
    struct slice bytes;
    struct rowset_value value;
    store_key_rowset(&key, victim->tablet, victim->rowset);
    return lmdb_txn_get(txn, store->db_rowset, store_key_slice(&key), &bytes) &&
           rowset_value_peek(store_key_slice(&key), bytes, &value) == 0 && value.txn != victim->txn;
}

/* Rechecks on the writer: a rowset bound since the scan has no staged record and is kept. Inline
 * rowsets are deleted here; the others are marked STAGED_DROPPING. */
static int apply_mark(void *data, struct lmdb_txn *txn)
{
    struct drop *drop = data;
    struct store *store = drop->store;
    for (uint32_t i = 0; i < drop->count; i++) {
        const struct victim *victim = &drop->victims[i];
        struct store_key staged_key;
        struct store_key rowset_key;
        struct slice bytes;
        struct staged_value value;
        store_key_staged(&staged_key, victim->txn, victim->rowset, victim->tablet);
        store_key_rowset(&rowset_key, victim->tablet, victim->rowset);
        if (!lmdb_txn_get(txn, store->db_staged, store_key_slice(&staged_key), &bytes))
            continue;
        if (staged_value_decode(store_key_slice(&staged_key), bytes, &value) != 0) {
            value.extents = true;
            if (belongs_to_other_txn(store, txn, victim)) {
                lmdb_txn_delete(txn, store->db_staged, store_key_slice(&staged_key));
                continue;
            }
        }
        lmdb_txn_delete(txn, store->db_rowset, store_key_slice(&rowset_key));
        if (!value.extents) {
            lmdb_txn_delete(txn, store->db_staged, store_key_slice(&staged_key));
            continue;
        }
        value.state = STAGED_DROPPING;
        struct buf encoded = BUF_INIT;
        staged_value_encode(store_key_slice(&staged_key), &value, &encoded);
        lmdb_txn_put_buf(txn, store->db_staged, store_key_slice(&staged_key), &encoded);
    }
    return txn->err;
}

/* Deletes the staged records that are marked STAGED_DROPPING. */
static int apply_delete_marked(void *data, struct lmdb_txn *txn)
{
    struct drop *drop = data;
    for (uint32_t i = 0; i < drop->count; i++) {
        const struct victim *victim = &drop->victims[i];
        struct store_key key;
        struct slice bytes;
        struct staged_value value;
        store_key_staged(&key, victim->txn, victim->rowset, victim->tablet);
        if (lmdb_txn_get(txn, drop->store->db_staged, store_key_slice(&key), &bytes) &&
            staged_value_decode(store_key_slice(&key), bytes, &value) == 0 &&
            value.state == STAGED_DROPPING)
            lmdb_txn_delete(txn, drop->store->db_staged, store_key_slice(&key));
    }
    return txn->err;
}

/* Narrows the batch to marked rowsets, so that a rowset bound meanwhile keeps its extents. */
static int filter_marked(struct drop *drop)
{
    struct lmdb_txn txn;
    int err = lmdb_txn_read(&drop->store->meta, &txn);
    if (err != 0)
        return err;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < drop->count; i++) {
        struct store_key key;
        struct slice bytes;
        struct staged_value value;
        const struct victim victim = drop->victims[i];
        store_key_staged(&key, victim.txn, victim.rowset, victim.tablet);
        if (lmdb_txn_get(&txn, drop->store->db_staged, store_key_slice(&key), &bytes) &&
            staged_value_decode(store_key_slice(&key), bytes, &value) == 0 &&
            value.state == STAGED_DROPPING)
            drop->victims[kept++] = victim;
    }
    drop->count = kept;
    err = txn.err;
    lmdb_txn_abort(&txn);
    return err;
}

static int drop_batch(struct drop *drop)
{
    struct store *store = drop->store;
    int err = store_writer_run(store->meta_writer, true, DROP_JOB_BYTES, apply_mark, drop);
    if (err != 0)
        return err;
    for (uint32_t i = 0; i < drop->count; i++)
        rowset_cache_remove(store->cache, drop->victims[i].tablet, drop->victims[i].rowset);
    err = filter_marked(drop);
    FAILPOINT("gc.mid_delete");
    for (uint32_t i = 0; i < drop->count && err == 0; i++)
        err = drop_extents(store, &drop->victims[i]);
    if (err == 0 && drop->count > 0)
        err = store_writer_run(store->meta_writer, true, DROP_JOB_BYTES, apply_delete_marked, drop);
    return err;
}

static int apply_barrier(void *data, struct lmdb_txn *txn)
{
    (void)data;
    return txn->err;
}

int rowset_drop_txn(struct store *store, txn_id txn)
{
    struct drop *drop = malloc(sizeof *drop);
    if (drop == NULL)
        return TG_NOMEM;
    drop->store = store;
    /* Reject new pieces, then flush the writer: every in-flight write is now visible or
     * rejected. */
    open_table_kill(store->open, txn);
    int err = store_writer_run(store->meta_writer, true, 0, apply_barrier, NULL);
    uint64_t dropped = 0;
    bool more = true;
    while (err == 0 && more) {
        pthread_mutex_lock(&store->drop_lock);
        err = find_staged(store, txn, drop);
        more = drop->count > 0;
        dropped += drop->count;
        FAILPOINT("gc.after_scan");
        if (err == 0 && more)
            err = drop_batch(drop);
        pthread_mutex_unlock(&store->drop_lock);
    }
    free(drop);
    if (dropped > 0 || err != 0)
        log_info("store", "dropped txn=%lu rowsets=%lu result=%s", txn, dropped, tg_err_name(err));
    return err;
}

/* ---- one rowset, staged or bound ---- */

/* STAGED_DROPPING makes this crash-safe: leftover extents can be found, and the rowset cannot be
 * mistaken for a sealed one. */
static void mark_dropping(struct store *store, struct lmdb_txn *txn, const struct victim *victim)
{
    struct staged_value value = {.state = STAGED_DROPPING, .extents = true};
    struct store_key key;
    struct buf encoded = BUF_INIT;
    store_key_rowset(&key, victim->tablet, victim->rowset);
    lmdb_txn_delete(txn, store->db_rowset, store_key_slice(&key));
    store_key_staged(&key, victim->txn, victim->rowset, victim->tablet);
    staged_value_encode(store_key_slice(&key), &value, &encoded);
    lmdb_txn_put_buf(txn, store->db_staged, store_key_slice(&key), &encoded);
}

static int apply_mark_one(void *data, struct lmdb_txn *txn)
{
    const struct drop *drop = data;
    mark_dropping(drop->store, txn, &drop->victims[0]);
    return txn->err;
}

int rowset_drop_one(struct store *store, txn_id txn, tablet_id tablet, rowset_id rowset)
{
    struct drop *drop = malloc(sizeof *drop);
    if (drop == NULL)
        return TG_NOMEM;
    drop->store = store;
    drop->count = 1;
    drop->victims[0] =
        (struct victim){.txn = txn, .tablet = tablet, .rowset = rowset, .extents = true};
    struct open_rowset *open = open_table_find(store->open, tablet, rowset);
    if (open != NULL) {
        open_table_remove(store->open, open, TG_STALE);
        open_rowset_release(open);
    }
    pthread_mutex_lock(&store->drop_lock);
    int err = store_writer_run(store->meta_writer, true, DROP_JOB_BYTES, apply_mark_one, drop);
    rowset_cache_remove(store->cache, tablet, rowset);
    if (err == 0)
        err = drop_extents(store, &drop->victims[0]);
    if (err == 0)
        err = store_writer_run(store->meta_writer, true, DROP_JOB_BYTES, apply_delete_marked, drop);
    pthread_mutex_unlock(&store->drop_lock);
    free(drop);
    return err;
}

/* ---- a tablet ---- */
struct tablet_drop {
    struct drop *drop;
    tablet_id tablet;
    bool more;
};

static int apply_mark_tablet(void *data, struct lmdb_txn *txn)
{
    struct tablet_drop *self = data;
    struct store *store = self->drop->store;
    struct store_key key;
    struct slice bytes;
    struct tablet_value value;
    store_key_tablet(&key, self->tablet);
    if (!lmdb_txn_get(txn, store->db_tablet, store_key_slice(&key), &bytes))
        return txn->err;
    int err = tablet_value_decode(store_key_slice(&key), bytes, &value);
    if (err != 0 && err != TG_CORRUPT) /* a corrupt tablet is dropped too */
        return err;
    struct buf encoded = BUF_INIT;
    value.state = TABLET_DROPPING;
    tablet_value_encode(store_key_slice(&key), &value, &encoded);
    lmdb_txn_put_buf(txn, store->db_tablet, store_key_slice(&key), &encoded);
    return txn->err;
}

/* Collects a batch of the tablet's sealed rowsets, bound or not. */
static int find_rowsets(struct tablet_drop *self)
{
    struct drop *drop = self->drop;
    struct store *store = drop->store;
    struct lmdb_txn txn;
    struct lmdb_cursor cursor;
    struct store_key key;
    uint64_t numbers[2];
    struct rowset_value value;
    drop->count = 0;
    int err = lmdb_txn_read(&store->meta, &txn);
    if (err != 0)
        return err;
    if (lmdb_cursor_open(&cursor, &txn, store->db_rowset)) {
        store_key_rowset(&key, self->tablet, 0);
        bool found = lmdb_cursor_seek(&cursor, store_key_slice(&key));
        while (found && drop->count < DROP_ROWSETS) {
            err = store_key_parse(cursor.key, 2, numbers);
            if (err == 0 && numbers[0] != self->tablet)
                break;
            if (err == 0)
                err = rowset_value_peek(cursor.key, cursor.value, &value);
            if (err == TG_CORRUPT) { /* assume it has extents */
                value = (struct rowset_value){0};
                err = 0;
            }
            if (err != 0)
                break;
            drop->victims[drop->count++] = (struct victim){.txn = value.txn,
                                                           .tablet = numbers[0],
                                                           .rowset = numbers[1],
                                                           .extents = !value.is_inline};
            found = lmdb_cursor_next(&cursor);
        }
        lmdb_cursor_close(&cursor);
    }
    if (err == 0)
        err = txn.err;
    lmdb_txn_abort(&txn);
    return err;
}

static int apply_drop_rowsets(void *data, struct lmdb_txn *txn)
{
    struct drop *drop = data;
    for (uint32_t i = 0; i < drop->count; i++) {
        const struct victim *victim = &drop->victims[i];
        struct store_key key;
        store_key_staged(&key, victim->txn, victim->rowset, victim->tablet);
        lmdb_txn_delete(txn, drop->store->db_staged, store_key_slice(&key));
        store_key_rowset(&key, victim->tablet, victim->rowset);
        lmdb_txn_delete(txn, drop->store->db_rowset, store_key_slice(&key));
    }
    return txn->err;
}

/* Deletes a batch of version records, and the tablet record with the last batch. */
static int apply_drop_versions(void *data, struct lmdb_txn *txn)
{
    struct tablet_drop *self = data;
    struct store *store = self->drop->store;
    struct lmdb_cursor cursor;
    struct store_key key;
    uint64_t numbers[2];
    self->more = false;
    if (!lmdb_cursor_open(&cursor, txn, store->db_version))
        return txn->err;
    store_key_version(&key, self->tablet, 0);
    uint32_t deleted = 0;
    bool found = lmdb_cursor_seek(&cursor, store_key_slice(&key));
    while (found && store_key_parse(cursor.key, 2, numbers) == 0 && numbers[0] == self->tablet) {
        if (deleted++ == DROP_RECORDS) {
            self->more = true;
            break;
        }
        lmdb_cursor_delete(&cursor);
        found = lmdb_cursor_next(&cursor);
    }
    lmdb_cursor_close(&cursor);
    store_key_tablet(&key, self->tablet);
    if (!self->more)
        lmdb_txn_delete(txn, store->db_tablet, store_key_slice(&key));
    return txn->err;
}

static int drop_rowsets(struct tablet_drop *self)
{
    struct drop *drop = self->drop;
    struct store *store = drop->store;
    int err = find_rowsets(self);
    while (err == 0 && drop->count > 0) {
        for (uint32_t i = 0; i < drop->count; i++)
            rowset_cache_remove(store->cache, drop->victims[i].tablet, drop->victims[i].rowset);
        for (uint32_t i = 0; i < drop->count && err == 0; i++)
            err = drop_extents(store, &drop->victims[i]);
        if (err == 0)
            err = store_writer_run(store->meta_writer, true, DROP_JOB_BYTES, apply_drop_rowsets,
                                   drop);
        if (err == 0)
            err = find_rowsets(self);
    }
    return err;
}

int rowset_drop_tablet(struct store *store, tablet_id tablet)
{
    struct tablet_drop self = {.drop = malloc(sizeof(struct drop)), .tablet = tablet};
    if (self.drop == NULL)
        return TG_NOMEM;
    self.drop->store = store;
    pthread_mutex_lock(&store->drop_lock);
    int err = store_writer_run(store->meta_writer, true, DROP_JOB_BYTES, apply_mark_tablet, &self);
    if (err == 0)
        err = drop_rowsets(&self);
    do {
        if (err == 0)
            err = store_writer_run(store->meta_writer, true, DROP_JOB_BYTES, apply_drop_versions,
                                   &self);
    } while (err == 0 && self.more);
    pthread_mutex_unlock(&store->drop_lock);
    free(self.drop);
    log_info("store", "dropped tablet=%lu result=%s", tablet, tg_err_name(err));
    return err;
}

int rowset_drop_tablet_unfinished(struct store *store, tablet_id tablet, bool *unfinished)
{
    struct lmdb_txn txn;
    struct store_key key;
    struct slice bytes;
    struct tablet_value value;
    *unfinished = false;
    int err = lmdb_txn_read(&store->meta, &txn);
    if (err != 0)
        return err;
    store_key_tablet(&key, tablet);
    if (lmdb_txn_get(&txn, store->db_tablet, store_key_slice(&key), &bytes)) {
        err = tablet_value_decode(store_key_slice(&key), bytes, &value);
        /* The next bind rewrites a corrupt record. */
        *unfinished = err == 0 && value.state == TABLET_DROPPING;
        err = 0;
    }
    if (err == 0)
        err = txn.err;
    lmdb_txn_abort(&txn);
    return err;
}

/* ---- truncating a tablet's versions ---- */

struct truncation {
    struct store *store;
    tablet_id tablet;
    version_t keep;
    uint64_t count; /* versions removed */
    bool done;
    bool may_leak; /* a corrupt version record hid its rowsets */
};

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
    lmdb_txn_put_buf(txn, truncation->store->db_tablet, store_key_slice(&key), &encoded);
    return txn->err;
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
        struct victim victim = {
            .txn = value.txn, .tablet = truncation->tablet, .rowset = rowset.rowset};
        mark_dropping(truncation->store, txn, &victim);
        rowset_cache_remove(truncation->store->cache, victim.tablet, victim.rowset);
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
        if (list[i].tablet == tablet && list[i].status == ROWSET_STATUS_LEAKED)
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
        err = store_writer_run(store->meta_writer, true, DROP_JOB_BYTES, apply_remove_last,
                               &truncation);
    pthread_mutex_unlock(&store->drop_lock);
    if (err == 0 && truncation.may_leak)
        err = drop_leaked(store, tablet);
    log_warn("store", "truncated tablet=%lu kept=%lu versions=%lu result=%s", tablet, keep,
             truncation.count, tg_err_name(err));
    return err;
}

/* ---- candidates for garbage collection ---- */
static int compare_txns(const void *a, const void *b)
{
    const txn_id *left = a;
    const txn_id *right = b;
    return (*left > *right) - (*left < *right);
}

/* Lists up to `max` distinct transactions that have staged records. */
static int list_staged(struct store *store, txn_id after, txn_id *txns, uint32_t max,
                       uint32_t *count)
{
    struct lmdb_txn txn;
    struct lmdb_cursor cursor;
    struct store_key key;
    uint64_t numbers[3];
    *count = 0;
    int err = lmdb_txn_read(&store->meta, &txn);
    if (err != 0)
        return err;
    if (lmdb_cursor_open(&cursor, &txn, store->db_staged)) {
        while (*count < max && after != UINT64_MAX) {
            store_key_staged(&key, after + 1, 0, 0);
            if (!lmdb_cursor_seek(&cursor, store_key_slice(&key)))
                break;
            err = store_key_parse(cursor.key, 3, numbers);
            if (err != 0)
                break;
            after = numbers[0];
            txns[(*count)++] = after;
        }
        lmdb_cursor_close(&cursor);
    }
    if (err == 0)
        err = txn.err;
    lmdb_txn_abort(&txn);
    return err;
}

int rowset_drop_list(struct store *store, txn_id after, txn_id *txns, uint32_t max, uint32_t *count)
{
    txn_id *open;
    uint32_t open_count;
    int err = list_staged(store, after, txns, max, count);
    if (err == 0)
        err = open_table_txns(store->open, after, &open, &open_count);
    if (err != 0 || open_count == 0) {
        if (err == 0)
            free(open);
        return err;
    }
    /* Merge both lists, remove duplicates and keep the `max` smallest. */
    txn_id *all = malloc(((size_t)open_count + *count) * sizeof *all);
    if (all == NULL) {
        free(open);
        return TG_NOMEM;
    }
    memcpy(all, open, open_count * sizeof *all);
    memcpy(all + open_count, txns, *count * sizeof *all);
    size_t total = (size_t)open_count + *count;
    qsort(all, total, sizeof *all, compare_txns);
    *count = 0;
    for (size_t i = 0; i < total && *count < max; i++) {
        if (*count == 0 || txns[*count - 1] != all[i])
            txns[(*count)++] = all[i];
    }
    free(all);
    free(open);
    return 0;
}
