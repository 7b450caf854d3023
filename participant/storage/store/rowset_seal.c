/* SPDX-License-Identifier: Apache-2.0 */
/* Sealing: verify length and digest, wait for the extents, then commit all metadata atomically. */
#include "participant/storage/store/rowset_seal.h"

#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/failpoint.h"
#include "common/base/log.h"
#include "common/codec/record.h"
#include "participant/storage/store/rowset_open.h"
#include "participant/storage/store/shared_store.h"
#include "participant/storage/store/store_internal.h"
#include "participant/storage/store/store_keys.h"

struct seal_call;

struct seal_item {
    struct open_waiter waiter; /* must be first */
    struct seal_call *call;
    struct open_rowset *open; /* NULL if the rowset is already sealed or empty */
    tablet_id tablet;
    rowset_id rowset;
    txn_id txn;
    table_id table;
    bool is_empty;
    bool extents;
    bool skip; /* already sealed */
    struct digest digest;
    uint64_t bytes;
    struct buf record;         /* encoded rowset_value */
    struct shared_seal shared; /* instead, if its rowset id is not 0 */
};

/* `waiting` counts the items with extents in flight, plus one while items are being started. The
 * thread that decrements it to 0 submits the work item, or fails the call if an item failed. */
struct seal_call {
    struct store_work work; /* must be first */
    struct store *store;
    atomic_uint waiting;
    atomic_int err;
    rowset_store_done done;
    void *data;
    uint32_t count;
    struct seal_item items[];
};

/* A shared rowset counts only while it is staged: its block cannot tell whether the tablet still has the
 * version that bound it. Sealing it again is harmless. */
static enum seal_found find_shared(struct store *store, struct lmdb_txn *txn, txn_id txn_number,
                                   tablet_id tablet, rowset_id rowset, struct digest *digest)
{
    struct shared_binder binder = {.store = store, .txn = txn};
    uint64_t bytes;
    bool staged = shared_binder_find(&binder, txn_number, tablet, rowset, false, digest, &bytes);
    shared_binder_close(&binder);
    return staged ? SEAL_FOUND_SEALED : SEAL_FOUND_NOTHING;
}

enum seal_found rowset_seal_find(struct store *store, struct lmdb_txn *txn, txn_id txn_number,
                                 tablet_id tablet, rowset_id rowset, struct digest *digest)
{
    struct store_key key;
    struct slice bytes;
    struct staged_value staged;
    struct rowset_value value;
    store_key_staged(&key, txn_number, rowset, tablet);
    if (lmdb_txn_get(txn, store->db_staged, store_key_slice(&key), &bytes)) {
        if (staged_value_decode(store_key_slice(&key), bytes, &staged) != 0 ||
            staged.state != STAGED_SEALED)
            return SEAL_FOUND_LEFTOVER;
        *digest = staged.digest;
        return SEAL_FOUND_SEALED;
    }
    store_key_rowset(&key, tablet, rowset);
    if (!lmdb_txn_get(txn, store->db_rowset, store_key_slice(&key), &bytes))
        return find_shared(store, txn, txn_number, tablet, rowset, digest);
    if (rowset_value_peek(store_key_slice(&key), bytes, &value) != 0)
        return SEAL_FOUND_LEFTOVER;
    *digest = value.digest;
    return SEAL_FOUND_SEALED;
}

static int sticky_err(struct open_rowset *open)
{
    pthread_mutex_lock(&open->lock);
    int err = open->err;
    pthread_mutex_unlock(&open->lock);
    return err;
}

/* Checks that the item can be sealed. Writes nothing. */
static int check_item(struct seal_call *call, struct seal_item *item, struct lmdb_txn *txn)
{
    if (open_table_is_dead(call->store->open, item->txn, item->tablet))
        return TG_REFUSED;
    if (item->open != NULL) {
        int err = sticky_err(item->open);
        if (err != 0)
            return err;
    }
    struct digest digest;
    item->skip = false;
    switch (rowset_seal_find(call->store, txn, item->txn, item->tablet, item->rowset, &digest)) {
    case SEAL_FOUND_SEALED:
        item->skip = true;
        return digest_equal(&digest, &item->digest) ? 0 : TG_DIGEST;
    case SEAL_FOUND_LEFTOVER:
        /* An open rowset with extents finds its own STAGED_OPEN record here. */
        return item->open != NULL && item->extents ? 0 : TG_STALE;
    default:
        return (item->open != NULL && !item->extents) || item->is_empty ? 0 : TG_STALE;
    }
}

static void write_item(struct store *store, struct seal_item *item, struct lmdb_txn *txn)
{
    struct staged_value staged = {.state = STAGED_SEALED,
                                  .extents = item->extents,
                                  .table = item->table,
                                  .digest = item->digest,
                                  .bytes = item->bytes};
    struct buf bytes = BUF_INIT;
    struct store_key key;
    store_key_staged(&key, item->txn, item->rowset, item->tablet);
    staged_value_encode(store_key_slice(&key), &staged, &bytes);
    lmdb_txn_put_buf(txn, store->db_staged, store_key_slice(&key), &bytes);
    store_key_rowset(&key, item->tablet, item->rowset);
    lmdb_txn_put(txn, store->db_rowset, store_key_slice(&key),
                 slice_of(item->record.data, item->record.len));
}

static int seal_apply(struct store_work *work, struct lmdb_txn *txn)
{
    struct seal_call *call = (struct seal_call *)work;
    TG_CHECK(atomic_load(&call->waiting) == 0 && atomic_load(&call->err) == 0);
    for (uint32_t i = 0; i < call->count; i++) {
        int err = check_item(call, &call->items[i], txn);
        if (err != 0)
            return err;
    }
    if (call->items[0].shared.rowset != 0) {
        int err = shared_seal_apply(call->store, txn, &call->items[0].shared);
        if (err != 0)
            return err;
    } else {
        for (uint32_t i = 0; i < call->count; i++)
            if (!call->items[i].skip)
                write_item(call->store, &call->items[i], txn);
    }
    store_put_log_points(call->store, txn);
    return txn->err;
}

static void end_call(struct seal_call *call, int err)
{
    for (uint32_t i = 0; i < call->count; i++) {
        struct seal_item *item = &call->items[i];
        /* The rowset is no longer open, whether or not the seal succeeded. */
        if (item->open != NULL) {
            open_table_remove(call->store->open, item->open, TG_STALE);
            open_rowset_release(item->open);
        }
        buf_close(&item->record);
        shared_seal_close(&item->shared);
    }
    FAILPOINT("part.prepared_before_reply");
    if (call->done != NULL)
        call->done(call->data, err);
    free(call);
}

static void seal_done(struct store_work *work, int err)
{
    end_call((struct seal_call *)work, err);
}

static void count_down(struct seal_call *call)
{
    if (atomic_fetch_sub(&call->waiting, 1) != 1)
        return;
    int err = atomic_load(&call->err);
    if (err == 0)
        err = store_writer_submit(call->store->meta_writer, &call->work);
    if (err != 0)
        end_call(call, err);
}

static void record_error(struct seal_call *call, int err)
{
    int none = 0;
    if (err != 0)
        (void)atomic_compare_exchange_strong(&call->err, &none, err);
}

static void extents_ready(struct open_waiter *waiter, int err)
{
    struct seal_item *item = (struct seal_item *)waiter;
    record_error(item->call, err);
    count_down(item->call);
}

/* The blocks must be contiguous and cover the whole content. */
static int check_blocks(const struct rowset_meta *meta)
{
    uint64_t at = 0;
    for (uint32_t i = 0; i < meta->block_count; i++) {
        if (meta->blocks[i].offset != at)
            return TG_INVALID;
        at += meta->blocks[i].len;
    }
    return at == meta->bytes ? 0 : TG_INVALID;
}

static int make_record(struct seal_item *item, const struct msg_replicate *message,
                       const struct rowset_meta *meta, bool is_inline, struct slice content)
{
    if (rowset_is_shared(meta)) {
        const bool listed = message->tablet_count > 0;
        if (!is_inline || message->seal_count > 1)
            return TG_INVALID;
        return shared_seal_init(&item->shared, meta, content,
                                listed ? message->tablets : &meta->tablet,
                                listed ? message->tablet_count : 1);
    }
    struct buf *record = &item->record;
    TG_CHECK(!is_inline || content.len <= ROWSET_INLINE_BYTES_MAX);
    struct buf encoded = BUF_INIT;
    record_encode_checked(rowset_meta_record, meta, &encoded);
    struct rowset_value value = {.is_inline = is_inline,
                                 .txn = meta->txn,
                                 .digest = meta->digest,
                                 .meta = slice_of(encoded.data, encoded.len),
                                 .content = content};
    struct store_key key;
    int err = encoded.err;
    store_key_rowset(&key, meta->tablet, meta->rowset);
    if (err == 0)
        rowset_value_encode(store_key_slice(&key), &value, record);
    buf_close(&encoded);
    return err != 0 ? err : record->err;
}

/* Verifies length and digest, then flushes or inlines the tail. Requires open->lock. */
static int finish_content(struct seal_item *item, const struct msg_replicate *message,
                          const struct rowset_meta *meta)
{
    struct open_rowset *open = item->open;
    if (open->err != 0)
        return open->err;
    if (open->sealing)
        return TG_BUSY;
    if (open->txn != meta->txn || open->table_id != meta->table)
        return TG_INVALID;
    struct digest digest = digest_stream_value(open->digest);
    if (open->end != meta->bytes || !digest_equal(&digest, &meta->digest)) {
        log_warn("store", "seal refused txn=%lu tablet=%lu rowset=%lu bytes=%lu expected=%lu",
                 meta->txn, meta->tablet, meta->rowset, open->end, meta->bytes);
        return TG_DIGEST;
    }
    open->sealing = true;
    bool is_inline = !open->extents && open->tail.len <= ROWSET_INLINE_BYTES_MAX;
    int err = 0;
    if (!is_inline)
        err = open_rowset_flush(item->call->store, open);
    item->extents = open->extents;
    if (err == 0)
        err = make_record(item, message, meta, is_inline, buf_slice(&open->tail));
    return err;
}

static int start_item(struct seal_item *item, const struct msg_replicate *message,
                      const struct rowset_meta *meta)
{
    int err = check_blocks(meta);
    if (err != 0)
        return err;
    item->open = open_table_find(item->call->store->open, meta->tablet, meta->rowset);
    if (item->open == NULL)
        return make_record(item, message, meta, true, slice_of(NULL, 0));
    pthread_mutex_lock(&item->open->lock);
    err = finish_content(item, message, meta);
    if (err == 0 && item->open->pending > 0) {
        TG_CHECK(item->open->sealing && item->open->waiter == NULL);
        item->waiter.ready = extents_ready;
        item->open->waiter = &item->waiter;
        atomic_fetch_add(&item->call->waiting, 1);
    }
    pthread_mutex_unlock(&item->open->lock);
    if (err == TG_BUSY) {
        /* Another call is sealing this rowset, so end_call must not remove it. */
        open_rowset_release(item->open);
        item->open = NULL;
    }
    return err;
}

struct store_work *rowset_seal_prepare(struct store *store, const struct msg_replicate *message,
                                       rowset_store_done done, void *data)
{
    size_t bytes = sizeof(struct seal_call) + message->seal_count * sizeof(struct seal_item);
    struct seal_call *call = calloc(1, bytes);
    if (call == NULL) {
        done(data, TG_NOMEM);
        return NULL;
    }
    store_note_log_point(store, &message->seen);
    call->work =
        (struct store_work){.needs_deferred = true, .apply = seal_apply, .done = seal_done};
    call->store = store;
    call->done = done;
    call->data = data;
    atomic_init(&call->waiting, 1);
    struct digest empty_digest = digest_of(NULL, 0);
    for (uint32_t i = 0; i < message->seal_count && atomic_load(&call->err) == 0; i++) {
        const struct rowset_meta *meta = &message->seals[i];
        struct seal_item *item = &call->items[i];
        item->call = call;
        item->tablet = meta->tablet;
        item->rowset = meta->rowset;
        item->txn = meta->txn;
        item->table = meta->table;
        item->digest = meta->digest;
        item->bytes = meta->bytes;
        item->is_empty = meta->bytes == 0 && digest_equal(&meta->digest, &empty_digest);
        call->count = i + 1;
        record_error(call, start_item(item, message, meta));
        call->work.bytes += item->record.len + item->shared.value.len + STORE_KEY_MAX * 4;
    }
    bool is_inline = atomic_load(&call->err) == 0;
    for (uint32_t i = 0; i < call->count; i++)
        is_inline = is_inline && !call->items[i].extents;
    if (!is_inline) {
        count_down(call);
        return NULL;
    }
    call->done = NULL;
    atomic_store(&call->waiting, 0);
    return &call->work;
}

bool rowset_seal_would_write(struct store_work *prepared)
{
    struct seal_call *call = (struct seal_call *)prepared;
    struct lmdb_txn txn;
    bool writes = lmdb_txn_read(&call->store->meta, &txn) == 0;
    for (uint32_t i = 0; i < call->count && writes; i++)
        writes = check_item(call, &call->items[i], &txn) == 0 && !call->items[i].skip;
    lmdb_txn_abort(&txn);
    /* A block that is stored for other tablets must be compared, which only the writer does. */
    const rowset_id shared = call->items[0].shared.rowset;
    return writes && txn.err == 0 && (shared == 0 || !shared_store_has(call->store, shared));
}

void rowset_seal_submit(struct store_work *prepared, rowset_store_done done, void *data)
{
    struct seal_call *call = (struct seal_call *)prepared;
    call->done = done;
    call->data = data;
    atomic_store(&call->waiting, 1);
    count_down(call);
}

void rowset_seal_begin(struct store *store, const struct msg_replicate *message,
                       rowset_store_done done, void *data)
{
    struct store_work *prepared = rowset_seal_prepare(store, message, done, data);
    if (prepared != NULL)
        rowset_seal_submit(prepared, done, data);
}
