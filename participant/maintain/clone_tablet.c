/* SPDX-License-Identifier: Apache-2.0 */
/* One round of cloning a tablet:
 *
 *   1. Hold the tablet, so that its staged rowsets are not garbage-collected.
 *   2. Request the versions after the last local one, and compare the chains up to there.
 *   3. If corruption was reported, verify the local rowsets and replace the bad ones.
 *   4. Fetch the missing rowsets of each new version and bind it.
 *   5. Repeat from 2 until the source has no more versions.
 *
 * Binding takes the normal publish path: a version is bound only after its predecessor, and only to
 * sealed rowsets with the right digests. A round can therefore be interrupted at any point, even by
 * a crash, and the next one continues from there. */
#include "participant/maintain/clone_tablet.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/completion.h"
#include "common/base/log.h"
#include "common/proto/message.h"
#include "participant/maintain/clone_rowset.h"
#include "participant/store/rowset_drop.h"
#include "participant/store/rowset_store.h"
#include "participant/tablet/changelog_edit.h"
#include "participant/tablet/publish.h"

enum { CLONE_BIND_TRIES = 3, CLONE_PAGES_MAX = 1 << 20 };

/* ---- binding ---- */

struct bind_wait {
    struct completion completion;
    uint32_t count;             /* binds submitted */
    uint32_t bound;             /* length of the prefix that succeeded */
    enum publish_status status; /* of the first failure, or PUBLISH_BOUND */
};

static void on_bound(void *data, int err, struct msg_publish_reply *reply)
{
    struct bind_wait *wait = data;

    while (err == 0 && wait->bound < reply->count && wait->bound < wait->count &&
           reply->status[wait->bound] == PUBLISH_BOUND)
        wait->bound++;
    if (wait->bound == wait->count)
        wait->status = PUBLISH_BOUND;
    else if (err == 0 && wait->bound < reply->count)
        wait->status = (enum publish_status)reply->status[wait->bound];
    completion_signal(&wait->completion, err);
    msg_publish_reply_close(reply);
}

/* publish_apply takes ownership of its message, so it needs a copy. */
static int copy_binds(const struct clone_tablet *clone, const struct publish_bind *binds,
                      uint32_t count, struct msg_publish *message)
{
    message->binds = calloc((size_t)count + 1, sizeof *message->binds);
    if (message->binds == NULL)
        return TG_NOMEM;
    for (uint32_t i = 0; i < count; i++) {
        struct publish_bind *copy = &message->binds[message->bind_count++];

        *copy = binds[i];
        copy->table = clone->request.table;
        copy->rowsets = calloc((size_t)binds[i].rowset_count + 1, sizeof *copy->rowsets);
        if (copy->rowsets == NULL)
            return TG_NOMEM;
        if (binds[i].rowset_count > 0)
            memcpy(copy->rowsets, binds[i].rowsets, binds[i].rowset_count * sizeof *copy->rowsets);
    }
    return 0;
}

/* Binds in one transaction and waits. See struct bind_wait for *bound and *status. */
static int bind_versions(struct clone_tablet *clone, const struct publish_bind *binds,
                         uint32_t count, uint32_t *bound, enum publish_status *status)
{
    struct bind_wait wait = {
        .completion = COMPLETION_INIT, .count = count, .status = PUBLISH_FAILED};
    struct msg_publish message = {0};
    int err = copy_binds(clone, binds, count, &message);

    if (err != 0) {
        msg_publish_close(&message);
        return err;
    }
    publish_apply(clone->store, clone->tablets, clone->clock, &message, on_bound, &wait);
    err = completion_wait(&wait.completion);
    *bound = wait.bound;
    *status = wait.status;
    return err;
}

static int bind_version(struct clone_tablet *clone, const struct publish_bind *bind,
                        enum publish_status *status)
{
    uint32_t bound;

    return bind_versions(clone, bind, 1, &bound, status);
}

/* The slow path: clones a single version, with retries. */
static int clone_version(struct clone_tablet *clone, const struct publish_bind *bind,
                         struct tg_errmsg *msg)
{
    enum publish_status status = PUBLISH_FAILED;
    int err = 0;

    for (int i = 0; i < CLONE_BIND_TRIES; i++) {
        for (uint32_t j = 0; j < bind->rowset_count && err == 0; j++) {
            /* A retry means that a local rowset was unusable, so fetch it again. */
            err = i == 0 ? clone_rowset_stage(clone, bind->txn, &bind->rowsets[j], msg)
                         : clone_rowset_replace(clone, bind->txn, &bind->rowsets[j], msg);
        }
        if (err == 0)
            err = bind_version(clone, bind, &status);
        if (err != 0)
            return tg_wrap(msg, err, "version %" PRIu64, bind->version);
        if (status == PUBLISH_BOUND)
            return 0;
        if (status != PUBLISH_MISSING && status != PUBLISH_DIGEST)
            break;
    }
    return tg_fail(msg, TG_BEHIND, "could not bind version %" PRIu64 ": status %d", bind->version,
                   (int)status);
}

/* The fast path: clones a page of versions with batched seals and binds. Any that fail take the
 * slow path. */
static int clone_versions(struct clone_tablet *clone, const struct publish_bind *binds,
                          uint32_t count, struct tg_errmsg *msg)
{
    struct clone_batch *batch = clone_batch_open();
    enum publish_status status;
    uint32_t bound = 0;
    int err = batch == NULL ? tg_fail(msg, TG_NOMEM, "out of memory") : 0;

    for (uint32_t i = 0; i < count && err == 0; i++) {
        for (uint32_t j = 0; j < binds[i].rowset_count && err == 0; j++)
            err = clone_rowset_prepare(clone, batch, binds[i].txn, &binds[i].rowsets[j], msg);
        if (err == 0 && atomic_load(clone->stop))
            err = tg_fail(msg, TG_CANCELED, "the node is shutting down");
    }
    clone_batch_close(batch);
    if (err == 0 && count > 0 && bind_versions(clone, binds, count, &bound, &status) != 0)
        bound = 0;
    for (uint32_t i = bound; i < count && err == 0; i++)
        err = clone_version(clone, &binds[i], msg);
    return err;
}

/* ---- verifying and repairing local data ---- */

int clone_tablet_verify(struct clone_tablet *clone, version_t from, version_t *corrupt,
                        struct tg_errmsg *msg)
{
    struct version_map map;
    version_t first_missing;
    int err;

    *corrupt = 0;
    tablet_set_snapshot(clone->tablets, clone->request.tablet, &map);
    uint32_t end = version_map_count(&map, UINT64_MAX);
    err = version_store_check(clone->store, clone->request.tablet, &first_missing);
    for (uint32_t i = from > 0 ? version_map_count(&map, from - 1) : 0;
         i < end && err == 0 && *corrupt == 0 && !atomic_load(clone->stop); i++) {
        struct publish_bind bind;

        err = version_map_entry(&map, i, &bind);
        for (uint32_t j = 0; err == 0 && j < bind.rowset_count && *corrupt == 0; j++) {
            int bad = clone_rowset_verify(clone, &bind.rowsets[j]);

            if (bad == TG_CORRUPT || bad == TG_NOT_FOUND || bad == TG_UNSUPPORTED)
                *corrupt = bind.version;
            else
                err = bad;
        }
        free(bind.rowsets);
    }
    version_map_close(&map);
    if (*corrupt == 0 || (first_missing != 0 && first_missing < *corrupt))
        *corrupt = first_missing;
    return err == 0 ? 0 : tg_fail(msg, err, "%s", tg_strerror(err));
}

/* Replaces the corrupt rowsets of a bound version. Always binds it again, to clear staged records
 * that an interrupted repair may have left. */
static int repair_version(struct clone_tablet *clone, struct publish_bind *bind,
                          struct tg_errmsg *msg)
{
    int err = 0;

    for (uint32_t i = 0; i < bind->rowset_count && err == 0; i++) {
        int bad = clone_rowset_verify(clone, &bind->rowsets[i]);

        if (atomic_load(clone->stop))
            return tg_fail(msg, TG_CANCELED, "the node is shutting down");
        if (bad == 0)
            continue;
        if (bad != TG_CORRUPT && bad != TG_NOT_FOUND && bad != TG_UNSUPPORTED)
            return tg_fail(msg, bad, "%s", tg_strerror(bad));
        log_error("clone", "replacing_corrupt_rowset tablet=%lu version=%lu rowset=%lu source=%u",
                  clone->request.tablet, bind->version, bind->rowsets[i].rowset,
                  clone->request.source);
        err = clone_rowset_replace(clone, bind->txn, &bind->rowsets[i], msg);
    }
    enum publish_status status = PUBLISH_FAILED;
    if (err == 0)
        err = bind_version(clone, bind, &status);
    if (err == 0 && status != PUBLISH_BOUND)
        err = tg_fail(msg, TG_BEHIND, "version %" PRIu64 " is bound to different rowsets",
                      bind->version);
    return err;
}

/* Repairs versions [from, until], which the source must have too. */
static int repair_versions(struct clone_tablet *clone, version_t from, version_t until,
                           struct tg_errmsg *msg)
{
    TG_CHECK(from > 0 && from <= until);
    struct version_map map;
    int err = 0;

    tablet_set_snapshot(clone->tablets, clone->request.tablet, &map);
    uint32_t end = version_map_count(&map, until);
    for (uint32_t i = version_map_count(&map, from - 1); i < end && err == 0; i++) {
        struct publish_bind bind;

        err = version_map_entry(&map, i, &bind);
        bind.tablet = clone->request.tablet;
        if (err == 0)
            err = repair_version(clone, &bind, msg);
        free(bind.rowsets);
    }
    version_map_close(&map);
    return err;
}

/* Rewrites corrupt records from version `from` onward, using the in-memory map. */
static int rebind(struct clone_tablet *clone, version_t from, struct tg_errmsg *msg)
{
    TG_CHECK(from > 0);
    struct version_map map;
    int err = 0;

    tablet_set_snapshot(clone->tablets, clone->request.tablet, &map);
    uint32_t end = version_map_count(&map, UINT64_MAX);
    for (uint32_t i = version_map_count(&map, from - 1); i < end && err == 0; i++) {
        struct publish_bind bind;
        enum publish_status status;

        err = version_map_entry(&map, i, &bind);
        bind.tablet = clone->request.tablet;
        if (err == 0)
            err = bind_version(clone, &bind, &status);
        free(bind.rowsets);
    }
    version_map_close(&map);
    return err == 0 ? 0 : tg_fail(msg, err, "%s", tg_strerror(err));
}

static int drop_chain(struct clone_tablet *clone, const char *reason, struct tg_errmsg *msg)
{
    log_error("clone", "chain_dropped tablet=%lu last=%lu source=%u reason=%s",
              clone->request.tablet, tablet_set_last(clone->tablets, clone->request.tablet),
              clone->request.source, log_quote(reason));
    int err = rowset_drop_tablet(clone->store, clone->request.tablet);
    if (err != 0)
        return tg_fail(msg, err, "could not drop the tablet's old data: %s", tg_strerror(err));
    tablet_set_remove(clone->tablets, clone->request.tablet);
    return 0;
}

static int finish_old_drop(struct clone_tablet *clone, struct tg_errmsg *msg)
{
    bool unfinished;
    int err = rowset_drop_tablet_unfinished(clone->store, clone->request.tablet, &unfinished);

    if (err != 0)
        return tg_fail(msg, err, "%s", tg_strerror(err));
    return unfinished ? drop_chain(clone, "a drop was interrupted", msg) : 0;
}

/* ---- the round ---- */

static int list_source_versions(struct clone_tablet *clone, version_t after,
                                struct msg_clone_list_reply *reply, struct tg_errmsg *msg)
{
    struct msg_clone_list message = {
        .source = clone->request.source, .tablet = clone->request.tablet, .after = after};
    struct buf header = BUF_INIT;
    struct buf reply_head = BUF_INIT;
    struct buf payload = BUF_INIT;

    msg_clone_list_encode(&message, &header);
    int err = clone->calls->call(clone->calls->ctx, clone->request.source, clone->request.address,
                                 MSG_CLONE_LIST, &header, clone->stop, &reply_head, &payload, msg);
    if (err == 0) {
        err = msg_clone_list_reply_decode(slice_of(reply_head.data, reply_head.len), reply);
        if (err != 0)
            tg_fail(msg, err, "malformed response from the source");
    }
    buf_close(&reply_head);
    buf_close(&payload);
    return err;
}

/* Drops the local replica, but only if the source has every committed version. A source that the
 * leader considers healthy may just have found corruption at startup. */
static int drop_if_source_complete(struct clone_tablet *clone, const char *reason,
                                   struct tg_errmsg *msg)
{
    TG_CHECK(clone->request.trusted && clone->request.source != clone->request.node);
    struct msg_clone_list_reply reply;
    int err = list_source_versions(clone, UINT64_MAX, &reply, msg);

    if (err != 0)
        return err;
    version_t last = reply.last;
    msg_clone_list_reply_close(&reply);
    if (last < clone->request.last)
        return tg_fail(msg, TG_BEHIND, "%s, and the source only has versions up to %" PRIu64,
                       reason, last);
    return drop_chain(clone, reason, msg);
}

/* Compares the local chain with the source's, up to the last version that both have. */
static bool chains_match(struct clone_tablet *clone, const struct msg_clone_list_reply *reply)
{
    struct version_map map;
    struct digest chain;

    tablet_set_snapshot(clone->tablets, clone->request.tablet, &map);
    version_map_chain(&map, reply->at, &chain);
    version_map_close(&map);
    return digest_equal(&chain, &reply->chain);
}

/* Clones one page of versions. Sets *more if another page may follow. */
static int clone_page(struct clone_tablet *clone, bool *dropped, bool *more, struct tg_errmsg *msg)
{
    version_t last = tablet_set_last(clone->tablets, clone->request.tablet);
    struct msg_clone_list_reply reply;
    int err = list_source_versions(clone, last, &reply, msg);

    *more = false;
    if (err != 0)
        return err;
    if (!chains_match(clone, &reply)) {
        /* The replicas have diverged. Only a healthy source is authoritative. */
        if (*dropped || !clone->request.trusted)
            err = tg_fail(msg, TG_CORRUPT, "local versions differ from the source's");
        else
            err = drop_if_source_complete(clone, "local versions differ from the source's", msg);
        *dropped = true;
        *more = err == 0;
    } else {
        if (clone->request.check_from != 0 && clone->request.check_from <= reply.at) {
            err = repair_versions(clone, clone->request.check_from, reply.at, msg);
            clone->request.check_from = 0;
        }
        if (err == 0)
            err = clone_versions(clone, reply.binds, reply.count, msg);
        *more = err == 0 && reply.count > 0;
    }
    /* Freshly fetched versions need no verification. */
    clone->request.check_from = 0;
    msg_clone_list_reply_close(&reply);
    return err;
}

static int clone_pages(struct clone_tablet *clone, bool *dropped, struct tg_errmsg *msg)
{
    bool more = true;
    int err = 0;

    for (uint32_t i = 0; err == 0 && more && i < CLONE_PAGES_MAX; i++)
        err = clone_page(clone, dropped, &more, msg);
    return err;
}

/* Binding rewrites corrupt records. If that is not enough, because a record is missing or
 * misplaced, clone the whole tablet again from a healthy source. */
static int clone_from_source(struct clone_tablet *clone, bool *dropped, struct tg_errmsg *msg)
{
    version_t first_missing = 0;
    int err = clone_pages(clone, dropped, msg);

    if ((err != 0 && err != TG_BEHIND) || *dropped || !clone->request.trusted)
        return err;
    int bad = version_store_check(clone->store, clone->request.tablet, &first_missing);
    if (bad == 0 && first_missing != 0 && (bad = rebind(clone, first_missing, msg)) == 0)
        bad = version_store_check(clone->store, clone->request.tablet, &first_missing);
    if (bad != 0)
        return tg_fail(msg, bad, "%s", tg_strerror(bad));
    if (first_missing == 0)
        return err;
    *dropped = true;
    err = drop_if_source_complete(clone, "the tablet's records are corrupt", msg);
    return err != 0 ? err : clone_pages(clone, dropped, msg);
}

/* No source is available, so only verify the local data. */
static int verify_local(struct clone_tablet *clone, struct clone_result *end, struct tg_errmsg *msg)
{
    version_t corrupt = 0;
    int err = 0;

    if (clone->request.check_from != 0)
        err = rebind(clone, clone->request.check_from, msg);
    if (err == 0 && clone->request.check_from != 0)
        err = clone_tablet_verify(clone, clone->request.check_from, &corrupt, msg);
    if (err == 0 && corrupt != 0 && corrupt <= clone->request.last) {
        end->corrupt = corrupt;
        err = tg_fail(msg, TG_CORRUPT,
                      "version %" PRIu64 " is corrupt and no other replica is reachable", corrupt);
    }
    return err;
}

/* Removes local versions that were declared lost. According to the Raft log, no version exists in
 * (missed, prove] or in (prev, next). */
static int truncate_lost(struct clone_tablet *clone, struct tg_errmsg *msg)
{
    const struct msg_clone *request = &clone->request;
    struct version_map map;
    version_t first_missing = 0; /* the store may have more versions than the map */
    version_t keep = request->missed;
    int err = request->catching_up
                  ? version_store_check(clone->store, request->tablet, &first_missing)
                  : 0;

    tablet_set_snapshot(clone->tablets, request->tablet, &map);
    version_t last = version_map_last(&map);
    bool has_more =
        request->catching_up &&
        (version_map_count(&map, request->missed) < version_map_count(&map, request->verify_to) ||
         (first_missing > request->missed && first_missing <= request->verify_to &&
          last <= request->missed));
    version_map_close(&map);
    if (last > request->prev && last < request->next) {
        has_more = true;
        keep = request->prev;
    }
    if (err == 0 && !has_more)
        return 0;
    if (err == 0)
        err = changelog_truncate(clone->tablets, request->tablet, keep, NULL);
    return err == 0
               ? 0
               : tg_fail(msg, err, "could not remove versions declared lost: %s", tg_strerror(err));
}

static void fill_result(struct clone_tablet *clone, struct clone_result *end)
{
    struct version_map map;

    tablet_set_snapshot(clone->tablets, clone->request.tablet, &map);
    end->bound = version_map_last(&map);
    end->verified = clone->request.verify_to;
    version_map_chain(&map, end->verified, &end->chain);
    version_map_close(&map);
}

static bool contradicts_log(const struct clone_tablet *clone, const struct clone_result *end)
{
    return clone->request.chain_known && !digest_equal(&end->chain, &clone->request.chain);
}

/* The replica is complete but differs from the Raft log. Clone it once more from scratch, unless it
 * may be the last copy. */
static int clone_from_scratch(struct clone_tablet *clone, bool dropped, struct clone_result *end,
                              struct tg_errmsg *msg)
{
    bool self = clone->request.source == clone->request.node;
    int err = 0;

    if (dropped || !clone->request.trusted || self)
        return tg_fail(msg, TG_DIGEST, "local versions differ from the Raft log");
    err = drop_if_source_complete(clone, "local versions differ from the Raft log", msg);
    dropped = true;
    if (err == 0)
        err = clone_pages(clone, &dropped, msg);
    fill_result(clone, end);
    if (err == 0 && contradicts_log(clone, end))
        err = tg_fail(msg, TG_DIGEST, "the source's versions differ from the Raft log");
    return err;
}

int clone_tablet_run(struct clone_tablet *clone, struct clone_result *end, struct tg_errmsg *msg)
{
    bool dropped = false;
    int err = rowset_store_hold(clone->store, clone->request.tablet);

    if (err != 0)
        return tg_fail(msg, err, "too many concurrent clones");
    memset(end, 0, sizeof *end);
    err = finish_old_drop(clone, msg);
    if (err == 0)
        err = truncate_lost(clone, msg);
    if (err == 0)
        err = clone->request.source == clone->request.node
                  ? verify_local(clone, end, msg)
                  : clone_from_source(clone, &dropped, msg);
    fill_result(clone, end);
    if (err == 0 && end->bound >= clone->request.missed && contradicts_log(clone, end))
        err = clone_from_scratch(clone, dropped, end, msg);
    rowset_store_unhold(clone->store, clone->request.tablet);
    return err;
}
