/* SPDX-License-Identifier: Apache-2.0 */
/* Copies rowsets from a clone's source. */
#include "participant/storage/repair/clone_rowset.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/knob.h"
#include "common/base/log.h"
#include "participant/storage/block/rowset_block.h"
#include "participant/storage/store/rowset_drop.h"
#include "participant/storage/store/rowset_patch.h"
#include "participant/storage/store/rowset_reader.h"
#include "participant/storage/store/rowset_store.h"

/* Seals in flight, which share syncs. */
struct clone_batch {
    pthread_mutex_t lock;
    pthread_cond_t ended;
    uint32_t outstanding;
    bool has_extents; /* such a seal reaches the meta writer only after its extents are durable */
};

static void batch_wait(struct clone_batch *batch)
{
    pthread_mutex_lock(&batch->lock);
    while (batch->outstanding > 0)
        pthread_cond_wait(&batch->ended, &batch->lock);
    pthread_mutex_unlock(&batch->lock);
    batch->has_extents = false;
}

static void on_sealed(void *data, int err)
{
    struct clone_batch *batch = data;

    if (err != 0)
        log_warn("clone", "seal_failed error=%s", tg_err_name(err));
    pthread_mutex_lock(&batch->lock);
    TG_CHECK(batch->outstanding > 0);
    if (--batch->outstanding == 0)
        pthread_cond_signal(&batch->ended);
    pthread_mutex_unlock(&batch->lock);
}

/* The transfer of one rowset. */
struct fetch {
    struct clone_tablet *clone;
    const struct publish_bind *entry;
    const struct publish_rowset *rowset;
    tablet_id tablet;
    table_id table;
    struct tg_errmsg *msg;
    uint32_t peer;
    uint64_t resumed; /* bytes that were already present */
    struct rowset_meta meta;
    struct buf piece;
    tablet_id *holders; /* all tablets that lack a shared rowset, ascending; or NULL */
    uint32_t holder_count;
};

/* Stores a piece and optionally seals the rowset. With a batch, the seal is asynchronous. */
static int store_piece(struct fetch *f, struct clone_batch *batch, uint64_t offset,
                       struct slice bytes, bool seal)
{
    struct replicate_piece piece = {
        .tablet = f->meta.tablet, .offset = offset, .len = (uint32_t)bytes.len};
    struct msg_replicate message = {.txn = f->meta.txn,
                                    .rowset = f->meta.rowset,
                                    .table = f->meta.table,
                                    .piece_count = bytes.len > 0,
                                    .pieces = &piece,
                                    .seal_count = seal,
                                    .seals = &f->meta,
                                    .tablet_count = f->holder_count,
                                    .tablets = f->holders};

    if (batch == NULL || !seal)
        return rowset_store_replicate_wait(f->clone->store, &message, bytes);
    batch->has_extents |= f->meta.bytes > ROWSET_INLINE_BYTES_MAX;
    pthread_mutex_lock(&batch->lock);
    batch->outstanding++;
    pthread_mutex_unlock(&batch->lock);
    rowset_store_replicate(f->clone->store, &message, bytes, on_sealed, batch);
    return 0;
}

static struct fetch fetch_of(struct clone_tablet *clone, const struct publish_bind *entry,
                             uint32_t index, struct tg_errmsg *msg)
{
    return (struct fetch){.clone = clone,
                          .entry = entry,
                          .tablet = clone->request.tablet,
                          .table = clone->request.table,
                          .rowset = &entry->rowsets[index],
                          .msg = msg};
}

static int fetch_close(struct fetch *f, int err)
{
    rowset_meta_close(&f->meta);
    buf_close(&f->piece);
    return err;
}

static int fail_digest(const struct fetch *f)
{
    return tg_fail(f->msg, TG_DIGEST, "digest mismatch for rowset %" PRIu64 " at the source",
                   f->rowset->rowset);
}

static int check_meta(const struct fetch *f)
{
    if (f->meta.tablet != f->tablet || f->meta.rowset != f->rowset->rowset ||
        f->meta.table != f->table || f->meta.txn != f->entry->txn)
        return tg_fail(f->msg, TG_CORRUPT, "the source returned metadata of a different rowset");
    return digest_equal(&f->meta.digest, &f->rowset->digest) ? 0 : fail_digest(f);
}

/* Fetches up to `len` bytes into f->piece, and at offset 0 also f->meta. */
static int fetch_piece(struct fetch *f, uint64_t offset, uint32_t len)
{
    struct msg_clone_read message = {.ref.tablet = f->tablet,
                                     .version = f->entry->version,
                                     .rowset = f->rowset->rowset,
                                     .offset = offset,
                                     .len = len};
    struct msg_clone_read_reply reply;
    int err =
        clone_call(f->clone, f->peer, MSG_CLONE_READ, &message.ref, &reply, &f->piece, f->msg);

    if (err != 0)
        return err;
    if (offset > 0) {
        msg_clone_read_reply_close(&reply);
        return f->piece.len > 0 ? 0 : fail_digest(f);
    }
    rowset_meta_close(&f->meta);
    f->meta = reply.meta;
    return f->piece.len == 0 && len > 0 && f->meta.bytes > 0 ? fail_digest(f) : check_meta(f);
}

/* Stores f->piece, which starts at `offset`, and the rest of the rowset. */
static int store_from(struct fetch *f, struct clone_batch *batch, uint64_t offset)
{
    for (;;) {
        bool last = offset + f->piece.len >= f->meta.bytes;
        int err = store_piece(f, batch, offset, slice_of(f->piece.data, f->piece.len), last);

        if (err != 0)
            return tg_fail(f->msg, err, "could not store rowset %" PRIu64 ": %s", f->rowset->rowset,
                           tg_strerror(err));
        offset += f->piece.len;
        if (last || (err = fetch_piece(f, offset, KNOB(CLONE_READ_BYTES_MAX))) != 0)
            return err;
    }
}

/* Resumes where an interrupted round stopped. */
static int fetch_rowset(struct fetch *f, struct clone_batch *batch)
{
    if (rowset_store_resume(f->clone->store, f->entry->txn, f->table, f->tablet, f->rowset->rowset,
                            &f->resumed) != 0)
        f->resumed = 0;
    int err = fetch_piece(f, 0, f->resumed > 0 ? 0 : KNOB(CLONE_READ_BYTES_MAX));
    if (err == 0 && f->resumed > f->meta.bytes)
        err = tg_fail(f->msg, TG_DIGEST,
                      "the local copy of rowset %" PRIu64 " is longer than the source's",
                      f->rowset->rowset);
    if (err == 0 && f->resumed > 0 && f->resumed < f->meta.bytes)
        err = fetch_piece(f, f->resumed, KNOB(CLONE_READ_BYTES_MAX));
    return err != 0 ? err : store_from(f, batch, f->resumed);
}

/* Reads the peer's whole copy without storing it. */
static int verify_remote(struct fetch *f)
{
    struct digest_stream *stream = digest_stream_open();
    uint64_t offset = 0;
    int err;

    while ((err = fetch_piece(f, offset, KNOB(CLONE_READ_BYTES_MAX))) == 0) {
        digest_stream_add(stream, f->piece.data, f->piece.len);
        if ((offset += f->piece.len) >= f->meta.bytes)
            break;
    }
    struct digest digest = digest_stream_value(stream);
    digest_stream_close(stream);
    return err != 0 || digest_equal(&digest, &f->rowset->digest) ? err : fail_digest(f);
}

int clone_rowset_verify_source(struct clone_tablet *clone, const struct publish_bind *entry,
                               uint32_t index, struct tg_errmsg *msg)
{
    struct fetch f = fetch_of(clone, entry, index, msg);

    return fetch_close(&f, verify_remote(&f));
}

static int drop_local(struct fetch *f)
{
    int err = rowset_drop_one(f->clone->store, f->entry->txn, f->clone->request.tablet,
                              f->rowset->rowset);

    return err == 0 ? 0
                    : tg_fail(f->msg, err, "could not replace rowset %" PRIu64 ": %s",
                              f->rowset->rowset, tg_strerror(err));
}

/* Both copies have the same id, so the old one must go first. A bound rowset gets here only if its
 * metadata is unreadable or patching has failed, and even then the peer's copy is verified first. */
static int replace(struct fetch *f)
{
    int err = verify_remote(f);

    if (err != 0 || (err = drop_local(f)) != 0)
        return err;
    return f->piece.len == f->meta.bytes ? store_from(f, NULL, 0) : fetch_rowset(f, NULL);
}

int clone_rowset_replace(struct clone_tablet *clone, const struct publish_bind *entry,
                         uint32_t index, struct tg_errmsg *msg)
{
    struct fetch f = fetch_of(clone, entry, index, msg);

    return fetch_close(&f, replace(&f));
}

/* Sets *intact if the rowset is already sealed here with the right digest. */
static int find_local(const struct fetch *f, enum rowset_presence *presence, bool *intact)
{
    tablet_id tablet = f->tablet;
    struct digest digest;
    int err = rowset_store_find(f->clone->store, f->entry->txn, tablet, f->rowset->rowset, presence,
                                &digest);

    *intact = err == 0 && *presence == ROWSET_SEALED && digest_equal(&digest, &f->rowset->digest);
    if (err == 0 && *presence == ROWSET_SEALED && !*intact)
        log_error("clone", "digest_mismatch tablet=%lu rowset=%lu txn=%lu", tablet,
                  f->rowset->rowset, f->entry->txn);
    return err == 0 ? 0 : tg_fail(f->msg, err, "%s", tg_strerror(err));
}

/* Errors that a bad partial copy on this node can cause. */
static bool is_content_error(int err)
{
    return err == TG_STALE || err == TG_DIGEST || err == TG_INVALID;
}

int clone_rowset_stage(struct clone_tablet *clone, const struct publish_bind *entry, uint32_t index,
                       struct tg_errmsg *msg)
{
    struct fetch f = fetch_of(clone, entry, index, msg);
    enum rowset_presence presence;
    bool intact;
    int err = find_local(&f, &presence, &intact);

    if (err != 0 || intact)
        return err;
    if (presence == ROWSET_SEALED)
        return fetch_close(&f, replace(&f));
    err = fetch_rowset(&f, NULL);
    if (is_content_error(err) && (err == TG_STALE || f.resumed > 0) && (err = drop_local(&f)) == 0)
        err = fetch_rowset(&f, NULL);
    return fetch_close(&f, err);
}

/* ---- many rowsets at once ---- */

struct missing {
    const struct publish_bind *entry;
    const struct publish_rowset *rowset;
    bool is_leftover, is_stored;
};

struct bulk_fetch {
    struct clone_tablet *clone;
    struct tg_errmsg *msg;
    struct clone_batch batch;
    struct missing *list; /* by table, rowset and tablet */
    size_t count;
};

static struct fetch fetch_of_missing(const struct bulk_fetch *b, const struct missing *m)
{
    return (struct fetch){.clone = b->clone,
                          .entry = m->entry,
                          .rowset = m->rowset,
                          .tablet = m->entry->tablet,
                          .table = m->entry->table,
                          .msg = b->msg};
}

static int compare_missing(const void *left, const void *right)
{
    const struct missing *a = left, *b = right;

    /* Sealing a block that is here already reads its table's pack, and only the last pack is kept. */
    if (a->entry->table != b->entry->table)
        return a->entry->table < b->entry->table ? -1 : 1;
    if (a->rowset->rowset != b->rowset->rowset)
        return a->rowset->rowset < b->rowset->rowset ? -1 : 1;
    return (a->entry->tablet > b->entry->tablet) - (a->entry->tablet < b->entry->tablet);
}

/* Counts the rowsets from `at` on that have the same content, as the parts of a shared block do. */
static uint32_t count_same(const struct bulk_fetch *b, size_t at)
{
    uint32_t count = 1;

    while (at + count < b->count && count < CLONE_TABLETS_MAX &&
           memcmp(b->list[at].rowset, b->list[at + count].rowset, sizeof(struct publish_rowset)) ==
               0)
        count++;
    return count;
}

static void store_whole(struct bulk_fetch *b, size_t at, const struct rowset_meta *meta,
                        struct slice content)
{
    struct fetch f = fetch_of_missing(b, &b->list[at]);
    tablet_id holders[CLONE_TABLETS_MAX];

    f.meta = *meta; /* borrowed */
    if (b->list[at].is_leftover || check_meta(&f) != 0)
        return;
    f.holders = holders;
    f.holder_count = rowset_is_shared(meta) ? count_same(b, at) : 1;
    for (uint32_t i = 0; i < f.holder_count; i++) {
        holders[i] = b->list[at + i].entry->tablet;
        b->list[at + i].is_stored = true;
    }
    (void)store_piece(&f, &b->batch, 0, content, true);
}

/* Makes one request for the rowsets from *at on, and advances *at. Leaves the store gathering. */
static int fetch_small(struct bulk_fetch *b, size_t *at)
{
    struct msg_clone_many message = {.items =
                                         tg_must_calloc(CLONE_ITEMS_MAX, sizeof *message.items)};
    struct msg_clone_rowsets_reply reply = {0};
    struct buf payload = BUF_INIT;
    size_t offset = 0;

    for (size_t i = *at; i < b->count && message.count < CLONE_ITEMS_MAX; i += count_same(b, i))
        message.items[message.count++] = (struct clone_item){
            b->list[i].entry->tablet, b->list[i].entry->version, b->list[i].rowset->rowset};
    rowset_store_gather(b->clone->store, false);
    int err = clone_call(b->clone, 0, MSG_CLONE_ROWSETS, &message.ref, &reply, &payload, b->msg);
    if (err == 0 && (reply.count == 0 || reply.count > message.count))
        err = tg_fail(b->msg, TG_CORRUPT, "the source returned a wrong number of rowsets");
    if (b->batch.has_extents || payload.len > CLONE_READ_BYTES_MAX) /* bounds the writers' queues */
        batch_wait(&b->batch);
    rowset_store_gather(b->clone->store, true);
    for (uint32_t i = 0; i < reply.count && err == 0; i++, *at += count_same(b, *at)) {
        const struct rowset_meta *meta = &reply.rowsets[i].meta;

        if (!reply.rowsets[i].with_meta || meta->bytes == 0 || meta->bytes > payload.len - offset)
            continue;
        store_whole(b, *at, meta, slice_of(payload.data + offset, meta->bytes));
        offset += meta->bytes;
    }
    msg_clone_rowsets_reply_close(&reply);
    msg_clone_many_close(&message);
    buf_close(&payload);
    return err;
}

static int fetch_missing(struct bulk_fetch *b)
{
    int err = 0;

    qsort(b->list, b->count, sizeof *b->list, compare_missing);
    for (size_t at = 0; b->clone->request.batched && at < b->count && err == 0;)
        err = fetch_small(b, &at);
    for (size_t i = 0; i < b->count && err == 0; i++) {
        if (b->list[i].is_stored)
            continue;
        struct fetch f = fetch_of_missing(b, &b->list[i]);
        rowset_store_gather(b->clone->store, false);
        err = fetch_close(&f, fetch_rowset(&f, &b->batch));
        if (b->list[i].is_leftover && is_content_error(err))
            err = 0; /* clone_rowset_stage will fetch it again from the start */
    }
    return err;
}

int clone_rowsets_fetch(struct clone_tablet *clone, const struct publish_bind *entries,
                        uint32_t count, void (*then)(void *data), void *data, bool *all_new,
                        struct tg_errmsg *msg)
{
    struct bulk_fetch b = {.clone = clone, .msg = msg};
    size_t total = 0;
    int err = 0;

    for (uint32_t i = 0; i < count; i++)
        total += entries[i].rowset_count;
    b.list = tg_must_calloc(total + 1, sizeof *b.list);
    for (uint32_t i = 0; i < count; i++) {
        for (uint32_t j = 0; j < entries[i].rowset_count && err == 0; j++) {
            struct missing m = {.entry = &entries[i], .rowset = &entries[i].rowsets[j]};
            const struct fetch f = fetch_of_missing(&b, &m);
            enum rowset_presence presence;
            bool intact;

            err = find_local(&f, &presence, &intact);
            m.is_leftover = presence == ROWSET_LEFTOVER;
            if (presence != ROWSET_SEALED)
                b.list[b.count++] = m;
        }
    }
    *all_new = b.count == total;
    pthread_mutex_init(&b.batch.lock, NULL);
    pthread_cond_init(&b.batch.ended, NULL);
    if (err == 0)
        err = fetch_missing(&b);
    if (b.batch.has_extents) {
        rowset_store_gather(clone->store, false);
        batch_wait(&b.batch);
    }
    if (err == 0 && then != NULL)
        then(data);
    rowset_store_gather(clone->store, false);
    batch_wait(&b.batch);
    pthread_cond_destroy(&b.batch.ended);
    pthread_mutex_destroy(&b.batch.lock);
    free(b.list);
    return err;
}

/* ---- repairing in place ---- */

static int fetch_block(struct fetch *f, const struct rowset_block_ref *ref, struct buf *bytes)
{
    struct block block;
    int err = fetch_piece(f, 0, 0); /* compares the digests */

    buf_clear(bytes);
    while (err == 0 && bytes->len < ref->len) {
        uint32_t left = ref->len - (uint32_t)bytes->len;

        err = fetch_piece(f, ref->offset + bytes->len,
                          left < KNOB(CLONE_READ_BYTES_MAX) ? left : KNOB(CLONE_READ_BYTES_MAX));
        buf_append(bytes, f->piece.data, f->piece.len);
        err = err != 0 ? err : bytes->err;
    }
    if (err == 0 && bytes->len != ref->len)
        return fail_digest(f);
    return err != 0 ? err : block_open(&block, bytes->data, bytes->len, f->msg);
}

static int patch_blocks(struct fetch *f, struct rowset_reader *reader)
{
    struct buf bytes = BUF_INIT;
    int err = 0;

    for (uint32_t i = 0; i < reader->meta->block_count && err == 0; i++) {
        const struct rowset_block_ref *ref = &reader->meta->blocks[i];

        err = clone_progress(f->clone, ref->len) ? rowset_reader_check_block(reader, i, &bytes)
                                                 : TG_CANCELED;
        if (!rowset_error_is_corruption(err))
            continue;
        for (f->peer = 0; err != 0 && f->peer < clone_peer_count(f->clone); f->peer++)
            err = fetch_block(f, ref, &bytes);
        if (err == 0)
            err = rowset_patch(f->clone->store, reader->meta, ref->offset,
                               slice_of(bytes.data, bytes.len));
    }
    buf_close(&bytes);
    return err;
}

int clone_rowset_repair(struct clone_tablet *clone, const struct publish_bind *entry,
                        uint32_t index, struct tg_errmsg *msg)
{
    struct fetch f = fetch_of(clone, entry, index, msg);
    struct rowset_reader reader;
    int err =
        rowset_reader_open_uncached(clone->store, clone->request.tablet, f.rowset->rowset, &reader);
    bool known = err == 0 && digest_equal(&reader.meta->digest, &f.rowset->digest);

    if (err == 0)
        err = known ? rowset_reader_verify_progress(&reader, clone_progress, clone) : TG_CORRUPT;
    if (rowset_error_is_corruption(err)) {
        log_error("clone", "replacing_corrupt_rowset tablet=%lu version=%lu rowset=%lu source=%u",
                  clone->request.tablet, entry->version, f.rowset->rowset, clone->request.source);
        if (known && !rowset_is_shared(reader.meta) && (err = patch_blocks(&f, &reader)) == 0) {
            rowset_reader_close(&reader);
            err = rowset_reader_open_uncached(clone->store, clone->request.tablet, f.rowset->rowset,
                                              &reader);
        }
        if (err == 0)
            err = rowset_reader_verify_progress(&reader, clone_progress, clone);
    }
    rowset_reader_close(&reader);
    for (f.peer = 0; clone_peer_lacks(err) && f.peer < clone_peer_count(clone); f.peer++)
        err = replace(&f);
    return fetch_close(&f, err);
}
