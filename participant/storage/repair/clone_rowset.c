/* SPDX-License-Identifier: Apache-2.0 */
/* Copies one rowset from a clone's source. */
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

struct clone_batch {
    pthread_mutex_t lock;
    pthread_cond_t ended;
    uint32_t outstanding;
};

struct clone_batch *clone_batch_open(void)
{
    struct clone_batch *batch = tg_must_calloc(1, sizeof *batch);

    pthread_mutex_init(&batch->lock, NULL);
    pthread_cond_init(&batch->ended, NULL);
    return batch;
}

void clone_batch_close(struct clone_batch *batch)
{
    if (batch == NULL)
        return;
    pthread_mutex_lock(&batch->lock);
    while (batch->outstanding > 0)
        pthread_cond_wait(&batch->ended, &batch->lock);
    pthread_mutex_unlock(&batch->lock);
    pthread_cond_destroy(&batch->ended);
    pthread_mutex_destroy(&batch->lock);
    free(batch);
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

/* Stores a piece and optionally seals the rowset. With a batch, the seal is asynchronous. */
static int store_piece(struct clone_tablet *clone, struct clone_batch *batch,
                       const struct rowset_meta *meta, uint64_t offset, struct slice bytes,
                       bool seal)
{
    struct replicate_piece piece = {
        .tablet = clone->request.tablet, .offset = offset, .len = (uint32_t)bytes.len};
    struct rowset_meta copy;
    struct msg_replicate message = {.txn = meta->txn,
                                    .rowset = meta->rowset,
                                    .table = clone->request.table,
                                    .piece_count = bytes.len > 0,
                                    .pieces = &piece};

    if (seal) {
        copy = *meta; /* borrowed */
        message.seal_count = 1;
        message.seals = &copy;
    }
    if (batch == NULL || !seal)
        return rowset_store_replicate_wait(clone->store, &message, bytes);
    pthread_mutex_lock(&batch->lock);
    batch->outstanding++;
    pthread_mutex_unlock(&batch->lock);
    rowset_store_replicate(clone->store, &message, bytes, on_sealed, batch);
    return 0;
}

/* The transfer of one rowset. */
struct fetch {
    struct clone_tablet *clone;
    const struct publish_bind *entry;
    const struct publish_rowset *rowset;
    struct tg_errmsg *msg;
    uint32_t peer;
    uint64_t resumed; /* bytes that were already present */
    struct rowset_meta meta;
    struct buf piece;
};

static struct fetch fetch_of(struct clone_tablet *clone, const struct publish_bind *entry,
                             uint32_t index, struct tg_errmsg *msg)
{
    return (struct fetch){
        .clone = clone, .entry = entry, .rowset = &entry->rowsets[index], .msg = msg};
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

/* Fetches up to `len` bytes into f->piece, and at offset 0 also f->meta. */
static int fetch_piece(struct fetch *f, uint64_t offset, uint32_t len)
{
    struct msg_clone_read message = {
        .version = f->entry->version, .rowset = f->rowset->rowset, .offset = offset, .len = len};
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
    if (f->meta.tablet != f->clone->request.tablet || f->meta.rowset != f->rowset->rowset ||
        f->meta.table != f->clone->request.table || f->meta.txn != f->entry->txn ||
        (f->piece.len == 0 && len > 0 && f->meta.bytes > 0))
        return tg_fail(f->msg, TG_CORRUPT, "the source returned metadata of a different rowset");
    return digest_equal(&f->meta.digest, &f->rowset->digest) ? 0 : fail_digest(f);
}

/* Stores f->piece, which starts at `offset`, and the rest of the rowset. */
static int store_from(struct fetch *f, struct clone_batch *batch, uint64_t offset)
{
    for (;;) {
        bool last = offset + f->piece.len >= f->meta.bytes;
        int err = store_piece(f->clone, batch, &f->meta, offset,
                              slice_of(f->piece.data, f->piece.len), last);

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
    const struct msg_clone *request = &f->clone->request;

    if (rowset_store_resume(f->clone->store, f->entry->txn, request->table, request->tablet,
                            f->rowset->rowset, &f->resumed) != 0)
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
    tablet_id tablet = f->clone->request.tablet;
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

int clone_rowset_prepare(struct clone_tablet *clone, struct clone_batch *batch,
                         const struct publish_bind *entry, uint32_t index, struct tg_errmsg *msg)
{
    struct fetch f = fetch_of(clone, entry, index, msg);
    enum rowset_presence presence;
    bool intact;
    int err = find_local(&f, &presence, &intact);

    if (err != 0 || presence == ROWSET_SEALED)
        return err;
    err = fetch_rowset(&f, batch);
    /* clone_rowset_stage will fetch it again from the start. */
    return fetch_close(&f, presence == ROWSET_LEFTOVER && is_content_error(err) ? 0 : err);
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
