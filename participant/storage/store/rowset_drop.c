/* SPDX-License-Identifier: Apache-2.0 */
/* Drops rowsets in bounded steps, ordered so that a crash never leaks data: mark the rowset (on the
 * meta writer, which serializes this with binding), delete its extents, and only then delete the
 * record that lists it. */
#include "participant/storage/store/rowset_drop.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/failpoint.h"
#include "common/base/knob.h"
#include "common/base/log.h"
#include "common/base/search.h"
#include "participant/storage/store/rowset_cache.h"
#include "participant/storage/store/rowset_list.h"
#include "participant/storage/store/rowset_open.h"
#include "participant/storage/store/shared_store.h"
#include "participant/storage/store/store_internal.h"
#include "participant/storage/store/store_keys.h"

enum {
    DROP_ROWSETS = 256,         /* per meta transaction */
    DROP_EXTENTS = 256,         /* per block transaction */
    DROP_RECORDS = 4096,        /* changelog records per transaction */
    DROP_WORK_BYTES = 64 * 1024 /* estimated write size of one step */
};

struct drop {
    struct store *store;
    uint32_t count;
    struct dropped_rowset victims[DROP_ROWSETS];
    struct buf shared; /* see shared_unstage */
};

/* ---- extents ---- */
struct extent_drop {
    struct store *store;
    enum block_class class;
    const struct dropped_rowset *victims;
    uint32_t count;
    uint32_t finished; /* by the last transaction */
};

/* To delete an extent, LMDB reads its first page. In a read transaction this only requests those pages, so
 * that the writer, which all loads and merges need, does not wait for the disk once per extent. */
static int apply_extents(void *data, struct lmdb_txn *txn)
{
    struct extent_drop *self = data;
    struct lmdb_cursor cursor;
    struct store_key key;
    uint64_t numbers[3];
    uint32_t deleted = 0;
    if (!lmdb_cursor_open(&cursor, txn, self->store->db_block[self->class]))
        return txn->err;
    for (self->finished = 0; self->finished < self->count; self->finished++) {
        const struct dropped_rowset *victim = &self->victims[self->finished];
        store_key_block(&key, victim->tablet, victim->rowset, victim->from);
        bool found = victim->extents && lmdb_cursor_seek(&cursor, store_key_slice(&key));
        while (found && deleted < DROP_EXTENTS && store_key_parse(cursor.key, 3, numbers) == 0 &&
               numbers[0] == victim->tablet && numbers[1] == victim->rowset) {
            if (txn->writable)
                lmdb_cursor_delete(&cursor);
            else
                (void)lmdb_txn_prefetch(txn, slice_of(cursor.value.data, 1));
            deleted++;
            found = lmdb_cursor_next(&cursor);
        }
        if (deleted == DROP_EXTENTS)
            break;
    }
    lmdb_cursor_close(&cursor);
    return txn->err;
}

static int drop_extents(struct store *store, const struct dropped_rowset *victims, uint32_t count)
{
    int err = 0;
    for (int i = 0; i < BLOCK_CLASSES; i++) {
        struct extent_drop self = {
            .store = store, .class = (enum block_class)i, .victims = victims, .count = count};
        while (err == 0 && self.count > 0) {
            struct lmdb_txn txn;
            if (lmdb_txn_read(&store->blocks[i], &txn) == 0)
                (void)apply_extents(&self, &txn);
            lmdb_txn_abort(&txn);
            err = store_writer_run(store->block_writer[i], true, DROP_WORK_BYTES, apply_extents,
                                   &self);
            self.victims += self.finished;
            self.count -= self.finished;
        }
    }
    return err;
}

int rowset_drop_extents(struct store *store, tablet_id tablet, rowset_id rowset, uint64_t from)
{
    const struct dropped_rowset victim = {
        .tablet = tablet, .rowset = rowset, .extents = true, .from = from};
    return drop_extents(store, &victim, 1);
}

/* ---- a transaction's staged rowsets ---- */

/* Skips malformed keys, which name no rowset. False if no other key follows. */
static bool parse_staged_key(struct lmdb_cursor *cursor, uint64_t numbers[3])
{
    while (store_key_parse(cursor->key, 3, numbers) != 0)
        if (!lmdb_cursor_next(cursor))
            return false;
    return true;
}

/* Collects a batch of the transaction's staged rowsets, skipping shared ones and tablets that are being
 * cloned. */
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
        while (found && drop->count < KNOB(DROP_ROWSETS)) {
            if (!parse_staged_key(&cursor, numbers) || numbers[0] != txn_number)
                break;
            if (staged_value_decode(cursor.key, cursor.value, &value) != 0)
                value.extents = true; /* corrupt record: assume it has extents */
            if (numbers[2] != 0 && !open_table_is_held(store->open, numbers[2]))
                drop->victims[drop->count++] = (struct dropped_rowset){.txn = numbers[0],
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
                                 const struct dropped_rowset *victim)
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
        const struct dropped_rowset *victim = &drop->victims[i];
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
        const struct dropped_rowset *victim = &drop->victims[i];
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
        const struct dropped_rowset victim = drop->victims[i];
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

/* Requires drop_lock. */
static int delete_marked(struct drop *drop)
{
    int err = filter_marked(drop);
    FAILPOINT("gc.mid_delete");
    if (err == 0)
        err = drop_extents(drop->store, drop->victims, drop->count);
    if (err == 0 && drop->count > 0)
        err = store_writer_run(drop->store->meta_writer, true, DROP_WORK_BYTES, apply_delete_marked,
                               drop);
    return err;
}

int rowset_drop_marked(struct store *store, const struct dropped_rowset *victims, size_t count)
{
    struct drop drop = {.store = store};
    int err = 0;
    for (size_t at = 0; at < count && err == 0; at += KNOB(DROP_ROWSETS)) {
        drop.count = count - at < KNOB(DROP_ROWSETS) ? (uint32_t)(count - at) : KNOB(DROP_ROWSETS);
        memcpy(drop.victims, victims + at, drop.count * sizeof *victims);
        store_lock_drops(store);
        err = delete_marked(&drop);
        pthread_mutex_unlock(&store->drop_lock);
    }
    return err;
}

static int drop_batch(struct drop *drop)
{
    struct store *store = drop->store;
    int err = store_writer_run(store->meta_writer, true, DROP_WORK_BYTES, apply_mark, drop);
    if (err != 0)
        return err;
    for (uint32_t i = 0; i < drop->count; i++)
        rowset_cache_remove(store->cache, drop->victims[i].tablet, drop->victims[i].rowset);
    return delete_marked(drop);
}

struct txn_drop {
    struct drop *drop;
    txn_id txn;
};

static int apply_unstage_shared(void *data, struct lmdb_txn *txn)
{
    const struct txn_drop *self = data;
    shared_unstage(self->drop->store, txn, self->txn, 0, 0, &self->drop->shared);
    return txn->err;
}

int rowset_drop_txn(struct store *store, txn_id txn)
{
    struct drop *drop = tg_must_calloc(1, sizeof *drop);
    drop->store = store;
    /* Reject new pieces, then flush the writer: every in-flight write is now visible or
     * rejected. */
    open_table_kill(store->open, txn);
    store_lock_drops(store);
    int err = store_writer_run(store->meta_writer, true, 0, apply_unstage_shared,
                               &(struct txn_drop){drop, txn});
    pthread_mutex_unlock(&store->drop_lock);
    uint64_t dropped = drop->shared.len / sizeof(rowset_id);
    shared_evict(store, &drop->shared);
    bool more = true;
    while (err == 0 && more) {
        store_lock_drops(store);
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
void rowset_drop_mark(struct store *store, struct lmdb_txn *txn,
                      const struct dropped_rowset *victim)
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
    struct drop *drop = data;
    const struct dropped_rowset *victim = &drop->victims[0];
    rowset_drop_mark(drop->store, txn, victim);
    shared_unstage(drop->store, txn, victim->txn, victim->rowset, victim->tablet, &drop->shared);
    return txn->err;
}

int rowset_drop_one(struct store *store, txn_id txn, tablet_id tablet, rowset_id rowset)
{
    struct drop *drop = tg_must_calloc(1, sizeof *drop);
    drop->store = store;
    drop->count = 1;
    drop->victims[0] =
        (struct dropped_rowset){.txn = txn, .tablet = tablet, .rowset = rowset, .extents = true};
    struct open_rowset *open = open_table_find(store->open, tablet, rowset);
    if (open != NULL) {
        open_table_remove(store->open, open, TG_STALE);
        open_rowset_release(open);
    }
    store_lock_drops(store);
    int err = store_writer_run(store->meta_writer, true, DROP_WORK_BYTES, apply_mark_one, drop);
    rowset_cache_remove(store->cache, tablet, rowset);
    shared_evict(store, &drop->shared);
    if (err == 0)
        err = drop_extents(store, drop->victims, 1);
    if (err == 0)
        err =
            store_writer_run(store->meta_writer, true, DROP_WORK_BYTES, apply_delete_marked, drop);
    pthread_mutex_unlock(&store->drop_lock);
    free(drop);
    return err;
}

/* ---- a tablet ---- */
struct tablet_drop {
    struct drop *drop;
    tablet_id tablet;
    table_id table; /* 0 if unknown */
    bool more;
};

static int apply_mark_tablet(void *data, struct lmdb_txn *txn)
{
    struct tablet_drop *self = data;
    struct store *store = self->drop->store;
    struct store_key key;
    struct slice bytes;
    struct tablet_value value;
    shared_unstage(store, txn, UINT64_MAX, 0, self->tablet, &self->drop->shared);
    store_key_tablet(&key, self->tablet);
    if (!lmdb_txn_get(txn, store->db_tablet, store_key_slice(&key), &bytes))
        return txn->err;
    int err = tablet_value_decode(store_key_slice(&key), bytes, &value);
    self->table = err == 0 ? value.table : 0; /* a corrupt tablet is dropped too */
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
        for (bool found = lmdb_cursor_seek(&cursor, store_key_slice(&key));
             found && drop->count < KNOB(DROP_ROWSETS); found = lmdb_cursor_next(&cursor)) {
            if (store_key_parse(cursor.key, 2, numbers) != 0) /* it names no rowset */
                continue;
            if (numbers[0] != self->tablet)
                break;
            err = rowset_value_peek(cursor.key, cursor.value, &value);
            if (err == TG_CORRUPT) { /* assume it has extents */
                value = (struct rowset_value){0};
                err = 0;
            }
            if (err != 0)
                break;
            drop->victims[drop->count++] = (struct dropped_rowset){.txn = value.txn,
                                                                   .tablet = numbers[0],
                                                                   .rowset = numbers[1],
                                                                   .extents = !value.is_inline};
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
        const struct dropped_rowset *victim = &drop->victims[i];
        struct store_key key;
        store_key_staged(&key, victim->txn, victim->rowset, victim->tablet);
        lmdb_txn_delete(txn, drop->store->db_staged, store_key_slice(&key));
        store_key_rowset(&key, victim->tablet, victim->rowset);
        lmdb_txn_delete(txn, drop->store->db_rowset, store_key_slice(&key));
    }
    return txn->err;
}

/* Deletes a batch of changelog records, and the tablet record with the last batch. */
static int apply_drop_versions(void *data, struct lmdb_txn *txn)
{
    struct tablet_drop *self = data;
    struct store *store = self->drop->store;
    struct lmdb_cursor cursor;
    struct store_key key;
    const MDB_dbi databases[] = {store->db_pack, store->db_external, store->db_version,
                                 store->db_checkpoint};
    uint32_t deleted = 0;
    store_key_tablet(&key, self->tablet);
    for (size_t i = 0; i < sizeof databases / sizeof *databases; i++) {
        if (!lmdb_cursor_open(&cursor, txn, databases[i]))
            return txn->err;
        bool found = lmdb_cursor_seek(&cursor, store_key_slice(&key));
        while (found && deleted < DROP_RECORDS && cursor.key.len >= key.len &&
               memcmp(cursor.key.data, key.bytes, key.len) == 0) {
            lmdb_cursor_delete(&cursor);
            deleted++;
            found = lmdb_cursor_next(&cursor);
        }
        lmdb_cursor_close(&cursor);
    }
    self->more = deleted == DROP_RECORDS;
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
        err = drop_extents(store, drop->victims, drop->count);
        FAILPOINT("gc.tablet_extents_deleted");
        if (err == 0)
            err = store_writer_run(store->meta_writer, true, DROP_WORK_BYTES, apply_drop_rowsets,
                                   drop);
        if (err == 0)
            err = find_rowsets(self);
    }
    return err;
}

int rowset_drop_tablet(struct store *store, tablet_id tablet)
{
    return rowset_drop_tablet_notify(store, tablet, NULL, NULL);
}

int rowset_drop_tablet_notify(struct store *store, tablet_id tablet,
                              void (*begun)(void *data, tablet_id tablet), void *data)
{
    struct tablet_drop self = {.drop = tg_must_calloc(1, sizeof(struct drop)), .tablet = tablet};
    self.drop->store = store;
    store_lock_drops(store);
    int err = store_writer_run(store->meta_writer, true, DROP_WORK_BYTES, apply_mark_tablet, &self);
    if (err == 0 && begun != NULL)
        begun(data, tablet);
    shared_evict(store, &self.drop->shared);
    if (err == 0)
        err = drop_rowsets(&self);
    if (err == 0)
        err = shared_store_sweep(store, self.table, UINT64_MAX, NULL);
    do {
        if (err == 0)
            err = store_writer_run(store->meta_writer, true, DROP_WORK_BYTES, apply_drop_versions,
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
    *unfinished = false;
    int err = lmdb_txn_read(&store->meta, &txn);
    if (err != 0)
        return err;
    *unfinished = store_tablet_is_dropping(store, &txn, tablet);
    lmdb_txn_abort(&txn);
    return txn.err;
}

/* ---- rowsets that a corrupt version record left behind ---- */

/* The leading zeros sort these keys before the names in the same database. */
static struct slice leak_key(struct store_key *key, tablet_id tablet)
{
    store_key_rowset(key, 0, tablet);
    return store_key_slice(key);
}

void rowset_drop_mark_leaked(struct store *store, struct lmdb_txn *txn, tablet_id tablet)
{
    struct store_key key;
    lmdb_txn_put(txn, store->db_meta, leak_key(&key, tablet), slice_str(""));
}

tablet_id rowset_drop_next_leaked(struct store *store, tablet_id after)
{
    struct lmdb_txn txn;
    struct lmdb_cursor cursor;
    struct store_key key;
    uint64_t numbers[2];
    tablet_id next = 0;
    if (lmdb_txn_read(&store->meta, &txn) != 0)
        return 0;
    if (lmdb_cursor_open(&cursor, &txn, store->db_meta)) {
        if (lmdb_cursor_seek(&cursor, leak_key(&key, after + 1)) &&
            store_key_parse(cursor.key, 2, numbers) == 0 && numbers[0] == 0 && numbers[1] > after)
            next = numbers[1];
        lmdb_cursor_close(&cursor);
    }
    lmdb_txn_abort(&txn);
    return next;
}

struct leak {
    struct store *store;
    tablet_id tablet;
};

static int apply_unmark_leaked(void *data, struct lmdb_txn *txn)
{
    const struct leak *leak = data;
    struct store_key key;
    lmdb_txn_delete(txn, leak->store->db_meta, leak_key(&key, leak->tablet));
    return txn->err;
}

int rowset_drop_leaked(struct store *store, tablet_id tablet)
{
    struct rowset_listed *list;
    uint32_t count;
    int err = rowset_list_tablet(store, tablet, &list, &count);

    for (uint32_t i = 0; err == 0 && i < count; i++)
        if (list[i].status == ROWSET_STATUS_LEAKED)
            err = rowset_drop_one(store, list[i].txn, tablet, list[i].rowset);
    free(list);
    if (err == 0)
        err = store_writer_run(store->meta_writer, true, DROP_WORK_BYTES, apply_unmark_leaked,
                               &(struct leak){store, tablet});
    return err;
}

/* ---- candidates for garbage collection ---- */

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
            if (!lmdb_cursor_seek(&cursor, store_key_slice(&key)) ||
                !parse_staged_key(&cursor, numbers))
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
    qsort(all, total, sizeof *all, compare_u64);
    *count = 0;
    for (size_t i = 0; i < total && *count < max; i++) {
        if (*count == 0 || txns[*count - 1] != all[i])
            txns[(*count)++] = all[i];
    }
    free(all);
    free(open);
    return 0;
}
