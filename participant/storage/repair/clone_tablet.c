/* SPDX-License-Identifier: Apache-2.0 */
/* One round of cloning a tablet:
 *
 *   1. Hold the tablet, so that its staged rowsets are not garbage-collected.
 *   2. If corruption was reported, verify the changelog and repair its rowsets and packs.
 *   3. Request the versions after the last local one, and compare the chains up to there. Take a
 *      snapshot instead if the source has trimmed them, if there are very many, or if the chains differ.
 *   4. Fetch the missing rowsets of each new version and bind it. Repeat from 3, up to the version that
 *      was the last when the round began.
 *   5. If something is still corrupt, take a snapshot of a healthy source, or else repair key ranges.
 *
 * Binding takes the normal publish path: a version is bound only after its predecessor, and only to
 * sealed rowsets with the right digests. A round can therefore be interrupted at any point, even by
 * a crash, and the next one continues from there. */
#include "participant/storage/repair/clone_tablet.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/completion.h"
#include "common/base/log.h"
#include "common/proto/message.h"
#include "participant/storage/repair/clone_rowset.h"
#include "participant/storage/repair/clone_snapshot.h"
#include "participant/storage/repair/range_repair.h"
#include "participant/storage/repair/tablet_verify.h"
#include "participant/storage/store/rowset_drop.h"
#include "participant/storage/store/rowset_reader.h"
#include "participant/storage/store/rowset_store.h"
#include "participant/storage/tablet/changelog_edit.h"
#include "participant/storage/tablet/publish.h"

enum { CLONE_BIND_TRIES = 3 };

/* ---- binding ---- */

/* Binds for one transaction. They may belong to several tablets. */
struct binding {
    struct clone_tablet *clone;
    struct msg_publish message;
    struct completion completion;
    enum publish_status status; /* of the first */
};

static void binding_add(struct binding *b, const struct msg_clone *request,
                        const struct publish_bind *bind)
{
    struct msg_publish *message = &b->message;
    const size_t bytes = bind->rowset_count * sizeof *bind->rowsets;

    if ((message->bind_count & (message->bind_count + 1)) == 0) /* grow before powers of two */
        message->binds =
            tg_must_reallocarray(message->binds, 2 * (size_t)message->bind_count + 1, sizeof *bind);
    struct publish_bind *copy = &message->binds[message->bind_count++];
    *copy = *bind;
    copy->tablet = request->tablet;
    copy->table = request->table;
    copy->rowsets = bytes > 0 ? memcpy(tg_must_malloc(bytes), bind->rowsets, bytes) : NULL;
}

static void on_bound(void *data, int err, struct msg_publish_reply *reply)
{
    struct binding *b = data;

    b->status =
        err == 0 && reply->count > 0 ? (enum publish_status)reply->status[0] : PUBLISH_FAILED;
    completion_signal(&b->completion, err);
    msg_publish_reply_close(reply);
}

static void binding_start(void *data)
{
    struct binding *b = data;

    b->completion = (struct completion)COMPLETION_INIT;
    publish_apply(b->clone->store, b->clone->tablets, b->clone->clock, &b->message, 0, on_bound, b);
}

/* Leaves the binding empty. */
static int binding_commit(struct binding *b)
{
    binding_start(b);
    return completion_wait(&b->completion);
}

/* Fetches the rowsets too. The tablets' last versions tell which binds have succeeded. */
static int binding_fetch_and_commit(struct binding *b, struct tg_errmsg *msg)
{
    bool all_new;
    int err = clone_rowsets_fetch(b->clone, b->message.binds, b->message.bind_count, binding_start,
                                  b, &all_new, msg);

    if (err == 0)
        (void)completion_wait(&b->completion);
    msg_publish_close(&b->message);
    return err;
}

static int bind_version(struct clone_tablet *clone, const struct publish_bind *bind,
                        enum publish_status *status)
{
    struct binding b = {.clone = clone};

    binding_add(&b, &clone->request, bind);
    int err = binding_commit(&b);
    *status = b.status;
    return err;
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
            err = i == 0 ? clone_rowset_stage(clone, bind, j, msg)
                         : clone_rowset_replace(clone, bind, j, msg);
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
    struct binding b = {.clone = clone};

    for (uint32_t i = 0; i < count; i++)
        binding_add(&b, &clone->request, &binds[i]);
    int err = binding_fetch_and_commit(&b, msg);
    for (uint32_t i = 0; i < count && err == 0; i++)
        if (binds[i].version > tablet_set_last(clone->tablets, clone->request.tablet))
            err = clone_version(clone, &binds[i], msg);
    return err;
}

/* ---- repairing the changelog ---- */

/* Replaces the entry's corrupt rowsets. Always binds it again, which rewrites corrupt records and
 * clears staged ones that an interrupted repair may have left. Intact entries share commits. */
static int repair_entry(struct clone_tablet *clone, const struct changelog_cursor *cursor,
                        struct binding *b, struct tg_errmsg *msg)
{
    const struct publish_bind *entry = &cursor->entry;
    const struct pack_entry *packed = cursor->packed;
    const uint64_t fetched = atomic_load(&clone->bytes);
    int err = 0;

    for (uint32_t i = 0; i < entry->rowset_count && (err == 0 || clone_peer_lacks(err)); i++)
        if (packed == NULL || packed->kind != ENTRY_EMBEDDED ||
            pack_rowset_is_shared(&packed->embedded[i]))
            err = clone_rowset_repair(clone, entry, i, msg);
    binding_add(b, &clone->request, entry);
    int bound =
        atomic_load(&clone->bytes) != fetched || b->message.bind_count == CLONE_LIST_VERSIONS_MAX
            ? binding_commit(b)
            : 0;
    return err == 0 || clone_peer_lacks(err) ? bound : err;
}

/* Replaces the first entries of a corrupt range. Other replicas' packs end at other versions. */
static int repair_pack(struct clone_tablet *clone, version_t after, version_t until,
                       struct tg_errmsg *msg)
{
    struct msg_clone_pack message = {.after = after, .until = until};
    struct buf pack = BUF_INIT;
    int result = TG_CORRUPT;

    for (uint32_t peer = 0; result != 0 && peer < clone_peer_count(clone); peer++) {
        int err = clone_call(clone, peer, MSG_CLONE_PACK, &message.ref, NULL, &pack, msg);

        if (err == 0)
            err = changelog_repair(clone->tablets, clone->request.tablet,
                                   slice_of(pack.data, pack.len));
        if (!clone_peer_lacks(err))
            result = err;
    }
    buf_close(&pack);
    log_error("clone", "replacing_corrupt_pack tablet=%lu after=%lu last=%lu result=%s",
              clone->request.tablet, after, until, tg_err_name(result));
    return result;
}

/* Whether the entry's rowsets may be corrupt although its pack, if any, is intact. */
static bool may_need_repair(struct clone_tablet *clone, struct changelog_cursor *cursor)
{
    const struct pack_entry *packed = cursor->packed;

    if (packed == NULL || packed->kind != ENTRY_EMBEDDED)
        return true;
    for (uint32_t i = 0; i < packed->embedded_count; i++)
        if (pack_rowset_is_shared(&packed->embedded[i]) &&
            rowset_error_is_corruption(changelog_verify(cursor, i, clone_progress, clone)))
            return true;
    return false;
}

/* Repairs as much as possible from version `from` onward, since other replicas may depend on any part
 * of it. What no replica has is not an error here. */
static int repair_changelog(struct clone_tablet *clone, version_t from, struct tg_errmsg *msg)
{
    version_t after = from - 1;
    version_t repaired = UINT64_MAX;
    struct tablet_state state;
    int err = 0;

    tablet_set_state(clone->tablets, clone->request.tablet, &state);
    while (err == 0) {
        struct changelog_cursor cursor;
        struct binding b = {.clone = clone};

        changelog_open_stored(&cursor, &state, after, UINT64_MAX);
        while (err == 0 && changelog_next(&cursor))
            if (may_need_repair(clone, &cursor))
                err = repair_entry(clone, &cursor, &b, msg);
        int bound = binding_commit(&b);
        err = err != 0 ? err : bound;
        if (changelog_close(&cursor) != TG_CORRUPT || cursor.corrupt_last <= cursor.after)
            break;
        err = cursor.after == repaired ? TG_CORRUPT
                                       : repair_pack(clone, cursor.after, cursor.corrupt_last, msg);
        after = repaired = cursor.after;
        if (err == TG_CORRUPT) {
            after = cursor.corrupt_last;
            err = 0;
        }
    }
    tablet_state_close(&state);
    return err;
}

/* Rewrites the checkpoint and the tablet record from memory, and removes the records above `keep`. */
static int rewrite_records(struct clone_tablet *clone, version_t keep)
{
    struct tablet_state state;
    version_t first_missing;
    int err = version_store_check(clone->store, clone->request.tablet, &first_missing);

    tablet_set_state(clone->tablets, clone->request.tablet, &state);
    if (err == 0 && first_missing != 0 && !state.map.unusable && !tablet_lacks_runs(&state) &&
        state.manifest->flushed <= keep &&
        (keep != UINT64_MAX || first_missing <= state.map.checkpoint.version))
        err = changelog_truncate(clone->tablets, state.tablet, keep, state.manifest);
    tablet_state_close(&state);
    return err;
}

/* ---- following the source ---- */

static bool has_source(const struct clone_tablet *clone)
{
    return clone->request.source != clone->request.node;
}

/* Only a healthy source is authoritative; otherwise this may be the last good copy. Fails with `err` if so. */
static int replace_replica(struct clone_tablet *clone, int err, bool complete, const char *reason,
                           struct tg_errmsg *msg)
{
    if (!clone->request.trusted || !has_source(clone) || clone->replaced)
        return tg_fail(msg, err, "%s", reason);
    log_error("clone", "replacing_replica tablet=%lu last=%lu source=%u reason=%s",
              clone->request.tablet, tablet_set_last(clone->tablets, clone->request.tablet),
              clone->request.source, log_quote(reason));
    clone->replaced = true;
    err = clone_snapshot(clone, complete, msg);
    if (err != 0 || !complete)
        return err;
    /* A record with a corrupt key may be left above the last version, and has orphaned its rowsets. */
    err = rewrite_records(clone, tablet_set_last(clone->tablets, clone->request.tablet));
    if (err == 0 && rowset_drop_leaked(clone->store, clone->request.tablet) != 0)
        log_warn("clone", "could not delete orphaned rowsets tablet=%lu", clone->request.tablet);
    return err;
}

static int list_versions(struct clone_tablet *clone, bool suspect,
                         struct msg_clone_list_reply *reply, struct tg_errmsg *msg)
{
    struct msg_clone_list message = {
        .after = tablet_set_last(clone->tablets, clone->request.tablet), .suspect = suspect};
    struct buf payload = BUF_INIT;

    *reply = (struct msg_clone_list_reply){0};
    int err = clone_call(clone, 0, MSG_CLONE_LIST, &message.ref, reply, &payload, msg);
    buf_close(&payload);
    return err;
}

/* Clones one page of versions, or a snapshot. Sets *done at the end of the round. */
static int clone_page(struct clone_tablet *clone, bool *done, struct tg_errmsg *msg)
{
    struct msg_clone_list_reply reply;
    struct tablet_state state;
    struct digest chain;
    int err = list_versions(clone, false, &reply, msg);

    tablet_set_state(clone->tablets, clone->request.tablet, &state);
    /* If the local chain is trimmed or corrupt there, the source is behind and has nothing to copy. */
    bool diverged = err == 0 && changelog_chain(&state, reply.at, &chain) == 0 &&
                    !digest_equal(&chain, &reply.chain);
    bool unusable = state.map.unusable
                        ? reply.last >= clone->request.last
                        : tablet_lacks_runs(&state) && reply.last >= state.map.checkpoint.version;
    bool snapshot =
        err == TG_EXPIRED || (err == 0 && (unusable || (reply.long_log && clone->request.trusted)));
    bool complete = state.map.unusable;
    tablet_state_close(&state);
    if (diverged) {
        err = replace_replica(clone, TG_CORRUPT, true, "local versions differ from the source's",
                              msg);
    } else if (snapshot && !clone->took_snapshot) {
        err = clone_snapshot(clone, complete, msg);
    } else if (err == 0 && reply.count > 0 && !complete) {
        err = clone_versions(clone, reply.binds, reply.count, msg);
        clone->end = clone->end != 0 ? clone->end : reply.last;
        *done = reply.binds[reply.count - 1].version >= clone->end;
    } else {
        *done = true;
    }
    msg_clone_list_reply_close(&reply);
    return err;
}

static int clone_pages(struct clone_tablet *clone, struct tg_errmsg *msg)
{
    bool done = clone->stage == CLONE_COPIED &&
                tablet_set_last(clone->tablets, clone->request.tablet) >= clone->end;
    int err = 0;

    clone->stage = CLONE_ALONE;
    while (err == 0 && has_source(clone) && !done)
        err = clone_page(clone, &done, msg);
    /* The source shortens the snapshot's lease when it has nothing more to list. */
    if (err == 0 && clone->took_snapshot && clone->end != 0)
        err = clone_page(clone, &done, msg);
    return err;
}

/* A source does not verify what it sends. */
static void suspect_source(struct clone_tablet *clone)
{
    struct msg_clone_list_reply reply;
    struct tg_errmsg ignored;

    if (has_source(clone) && list_versions(clone, true, &reply, &ignored) == 0)
        msg_clone_list_reply_close(&reply);
}

/* ---- rounds that share requests and commits ---- */

bool clone_tablet_can_share(const struct msg_clone *request)
{
    return request->batched && request->trusted && request->source != request->node &&
           !request->replace && request->loss_generation == 0;
}

/* Whether the replica is a prefix of the source's, with nothing that needs a check. */
static bool can_append(const struct clone_tablet *clone, const struct msg_clone_list_reply *list)
{
    const struct msg_clone *request = &clone->request;
    struct tablet_state state;
    struct digest chain;
    bool dropping;

    tablet_set_state(clone->tablets, request->tablet, &state);
    bool can = !list->long_log && !state.map.unusable && !tablet_lacks_runs(&state) &&
               (request->check_from == 0 || request->check_from > version_map_last(&state.map)) &&
               (list->count > 0 || list->at == list->last) &&
               changelog_chain(&state, list->at, &chain) == 0 && digest_equal(&chain, &list->chain);
    tablet_state_close(&state);
    return can && rowset_drop_tablet_unfinished(clone->store, request->tablet, &dropping) == 0 &&
           !dropping;
}

static void end_shared_page(struct clone_tablet *clone, const struct msg_clone_list_reply *list)
{
    version_t last = tablet_set_last(clone->tablets, clone->request.tablet);

    rowset_store_unhold(clone->store, clone->request.tablet);
    if (list->count > 0 && last < list->binds[list->count - 1].version) {
        clone->stage = CLONE_ALONE;
        return;
    }
    clone->request.check_from = 0; /* those versions have just been copied */
    if (clone->end == 0 || clone->end > list->last)
        clone->end = list->last;
    if (last >= clone->end)
        clone->stage = CLONE_COPIED;
}

void clone_tablets_advance(struct clone_tablet *const *clones, uint32_t count,
                           struct tg_errmsg *msg)
{
    struct clone_item items[CLONE_TABLETS_MAX];
    struct msg_clone_many message = {.count = count, .items = items};
    struct msg_clone_lists_reply reply = {0};
    struct binding b = {.clone = clones[0]};
    struct buf payload = BUF_INIT;

    TG_CHECK(count <= CLONE_TABLETS_MAX);
    for (uint32_t i = 0; i < count; i++) {
        tablet_id tablet = clones[i]->request.tablet;

        items[i] = (struct clone_item){tablet, tablet_set_last(b.clone->tablets, tablet), 0};
    }
    int err = clone_call(b.clone, 0, MSG_CLONE_LISTS, &message.ref, &reply, &payload, msg);
    for (uint32_t i = 0; i < count && reply.count == 0; i++)
        clones[i]->stage = CLONE_ALONE;
    count = MIN(count, reply.count);
    for (uint32_t i = 0; i < count; i++) {
        /* A tablet with an interrupted snapshot is held already. */
        if (!can_append(clones[i], &reply.lists[i]) ||
            rowset_store_hold(b.clone->store, items[i].tablet) != 0)
            clones[i]->stage = CLONE_ALONE;
        for (uint32_t j = 0; clones[i]->stage == CLONE_SHARING && j < reply.lists[i].count; j++)
            binding_add(&b, &clones[i]->request, &reply.lists[i].binds[j]);
    }
    if (err == 0)
        (void)binding_fetch_and_commit(&b, msg);
    for (uint32_t i = 0; i < count; i++)
        if (clones[i]->stage == CLONE_SHARING)
            end_shared_page(clones[i], &reply.lists[i]);
    msg_clone_lists_reply_close(&reply);
    buf_close(&payload);
}

/* ---- the round ---- */

static int finish_old_drop(struct clone_tablet *clone, struct tg_errmsg *msg)
{
    bool unfinished;
    int err = rowset_drop_tablet_unfinished(clone->store, clone->request.tablet, &unfinished);

    if (err == 0 && unfinished)
        err = tablet_set_drop(clone->tablets, clone->request.tablet);
    return err == 0
               ? 0
               : tg_fail(msg, err, "could not drop the tablet's old data: %s", tg_strerror(err));
}

/* Removes local versions that were declared lost. According to the Raft log, no version exists in
 * (missed, verify_to] or in (prev, next). */
static int truncate_lost(struct clone_tablet *clone, struct tg_errmsg *msg)
{
    const struct msg_clone *request = &clone->request;
    struct tablet_state state;
    struct digest chain;
    version_t first_missing = 0; /* the store may have more versions than the map */
    version_t keep = request->missed;
    version_t verified;
    int err = request->catching_up
                  ? version_store_check(clone->store, request->tablet, &first_missing)
                  : 0;

    tablet_set_state(clone->tablets, request->tablet, &state);
    version_t last = version_map_last(&state.map);
    bool has_more =
        request->catching_up &&
        ((changelog_find(&state, request->verify_to, &verified, &chain) == 0 && verified > keep) ||
         (first_missing > keep && first_missing <= request->verify_to && last <= keep));
    tablet_state_close(&state);
    if (last > request->prev && last < request->next) {
        has_more = true;
        keep = request->prev;
    }
    if (err == 0 && has_more)
        err = keep == 0 ? changelog_truncate(clone->tablets, request->tablet, 0, NULL)
                        : range_repair(clone, keep, false, msg);
    if (clone_peer_lacks(err))
        return replace_replica(clone, err, true, "could not remove versions declared lost", msg);
    return err;
}

/* A replica without a usable manifest can neither store the generation nor serve reads. */
static int note_loss(struct clone_tablet *clone)
{
    int err =
        tablet_set_note_loss(clone->tablets, clone->request.tablet, clone->request.loss_generation);

    return err == TG_BEHIND ? 0 : err;
}

/* Removes the flushed data that was declared lost. Every step can be repeated. Other corruption is
 * left for the rest of the round to report. */
static int discard_damage(struct clone_tablet *clone, struct tg_errmsg *msg)
{
    const struct clone_damage *lost = &clone->request.discard;
    uint64_t freed = 0;
    int err = 0;

    if (lost->changes != 0)
        err = changelog_trim(clone->tablets, clone->request.tablet, lost->changes, &freed);
    if (err == 0 && (lost->has_keys || lost->bulk != 0))
        err = range_repair(clone, UINT64_MAX, true, msg);
    /* The manifest no longer refers to the corrupt bulk versions. */
    if (err == 0 && lost->bulk != 0)
        err = changelog_trim(clone->tablets, clone->request.tablet, lost->bulk_last, &freed);
    clone->damage = (struct clone_damage){0};
    return clone_peer_lacks(err) ? 0 : err;
}

/* Sets *corrupt to the first corrupt version that the Raft log still has, or 0. */
static int find_corrupt(struct clone_tablet *clone, version_t from, version_t until,
                        version_t *corrupt)
{
    struct verifier verifier = {clone->store, clone->tablets, clone_progress, clone, 0};
    int err = tablet_verify(&verifier, clone->request.tablet, from, until, corrupt, &clone->damage);

    if (*corrupt > clone->request.last)
        *corrupt = 0;
    return err;
}

/* Handles what repair_changelog cannot: runs, missing records, and rowsets that others no longer have. */
static int repair_rest(struct clone_tablet *clone, struct clone_result *end, struct tg_errmsg *msg)
{
    version_t from = end->corrupt;
    int err = repair_changelog(clone, from, msg); /* records are checked even below check_from */

    if (end->repaired == 0 || from < end->repaired)
        end->repaired = from;
    if (err == 0 && (err = rewrite_records(clone, UINT64_MAX)) == 0)
        err = find_corrupt(clone, from, UINT64_MAX, &end->corrupt);
    if (err != 0 || end->corrupt == 0)
        return err;
    if (clone->request.trusted && has_source(clone)) {
        err = replace_replica(clone, TG_CORRUPT, clone->damage.last != 0, "the replica is corrupt",
                              msg);
        if (err == 0)
            err = clone_pages(clone, msg);
    } else if (clone->damage.last != UINT64_MAX) {
        err = range_repair(clone, UINT64_MAX, false, msg);
    }
    if (err == 0 && (err = find_corrupt(clone, from, UINT64_MAX, &end->corrupt)) == 0 &&
        end->corrupt != 0)
        err = tg_fail(msg, TG_CORRUPT,
                      "version %" PRIu64 " is corrupt, and no reachable replica has an intact copy",
                      end->corrupt);
    return err;
}

static int repair_and_clone(struct clone_tablet *clone, struct clone_result *end,
                            struct tg_errmsg *msg)
{
    version_t from = clone->request.check_from;
    version_t last = tablet_set_last(clone->tablets, clone->request.tablet);
    int err = from != 0 ? repair_changelog(clone, from, msg) : 0;

    if (err == 0)
        err = clone_pages(clone, msg);
    /* The source may be waiting for this replica to repair what it can. */
    if (err != 0 && !clone_peer_lacks(err))
        return err;
    /* Freshly fetched data needs no verification. */
    int local =
        find_corrupt(clone, from, from == 0 || clone->took_snapshot ? 0 : last, &end->corrupt);
    if (local != 0 || end->corrupt == 0)
        return err != 0 ? err : local;
    local = repair_rest(clone, end, msg);
    return local != 0 || err == 0 ? local : clone_pages(clone, msg);
}

/* Returns whether the replica is complete but differs from the Raft log. */
static bool fill_result(struct clone_tablet *clone, struct clone_result *end)
{
    const struct msg_clone *request = &clone->request;
    struct tablet_state state;

    tablet_set_state(clone->tablets, request->tablet, &state);
    end->bound = version_map_last(&state.map);
    if (changelog_find(&state, changelog_start(&state), &end->expired, &end->chain) != 0)
        end->expired = changelog_start(&state);
    /* Clean may have passed verify_to during the round. While the replica is catching up, it does not
     * pass the tablet's next version, so the chain is the same there. */
    end->verified =
        request->verify_to > changelog_start(&state) ? request->verify_to : changelog_start(&state);
    int err = changelog_chain(&state, end->verified, &end->chain);
    tablet_state_close(&state);
    if (err != 0)
        end->verified = 0;
    if (err == TG_CORRUPT)
        tablet_set_suspect(clone->tablets, request->tablet);
    return request->chain_known && end->bound >= request->missed &&
           end->verified == request->verify_to && !digest_equal(&end->chain, &request->chain);
}

static int run_held(struct clone_tablet *clone, struct clone_result *end, struct tg_errmsg *msg)
{
    int err = finish_old_drop(clone, msg);

    if (err == 0 && (err = note_loss(clone)) == 0)
        err = discard_damage(clone, msg);
    if (err == 0 && clone->request.replace)
        err = replace_replica(clone, TG_DIGEST, true,
                              "the rows differ from those of the other replicas", msg);
    if (err == 0)
        err = truncate_lost(clone, msg);
    if (err == 0)
        err = repair_and_clone(clone, end, msg);
    while (fill_result(clone, end) && err == 0) { /* the second replacement fails */
        err =
            replace_replica(clone, TG_DIGEST, true, "local versions differ from the Raft log", msg);
        if (err == 0)
            err = clone_pages(clone, msg);
    }
    if ((err == TG_DIGEST || err == TG_NOT_FOUND) && clone->request.trusted)
        suspect_source(clone);
    if (err == 0)
        store_resume_leak_drop(clone->store, clone->request.tablet);
    return err != 0 ? err : note_loss(clone);
}

int clone_tablet_run(struct clone_tablet *clone, struct clone_result *end, struct tg_errmsg *msg)
{
    *end = (struct clone_result){.repaired = clone->request.check_from};
    int err =
        clone->unfinished != NULL ? 0 : rowset_store_hold(clone->store, clone->request.tablet);

    if (err != 0)
        return tg_fail(msg, err, "too many concurrent clones");
    err = run_held(clone, end, msg);
    if (clone->took_snapshot)
        end->repaired = 1;
    if (err == 0 || clone_peer_lacks(err)) {
        snapshot_copy_free(clone->unfinished);
        clone->unfinished = NULL;
    }
    if (clone->unfinished == NULL)
        rowset_store_unhold(clone->store, clone->request.tablet);
    return err != 0 && msg->text[0] == '\0' ? tg_fail(msg, err, "%s", tg_strerror(err)) : err;
}

void clone_tablet_abandon(struct store *store, tablet_id tablet, struct snapshot_copy *unfinished)
{
    if (unfinished == NULL)
        return;
    snapshot_copy_free(unfinished);
    rowset_store_unhold(store, tablet);
}
