/* SPDX-License-Identifier: Apache-2.0 */
/* A lease is an open tablet_state. It keeps the snapshot's parts on disk and delays trimming, so the
 * requester can also fetch the versions that arrive while it copies, however short the retention. */
#include "participant/storage/repair/clone_source.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/failpoint.h"
#include "common/base/knob.h"
#include "common/base/thread_pool.h"
#include "common/rpc/rpc.h"
#include "participant/storage/repair/image_reader.h"
#include "participant/storage/repair/tablet_verify.h"
#include "participant/storage/repair/throttle.h"
#include "participant/storage/rowset/rowset_writer.h"
#include "participant/storage/store/rowset_reader.h"
#include "participant/storage/tablet/changelog.h"

_Static_assert((size_t)ROWSET_WRITER_META_BYTES_MAX + 1024 * 1024 <= RPC_HEADER_BYTES_MAX,
               "rowset metadata must fit in an RPC header");

enum {
    EXPIRE_POLL_MS = 500,
    ENTRY_COST_BYTES =
        32 * 1024 /* copying this much takes about as long as cloning one small version */
};

struct lease {
    struct clone_ref ref; /* tablet 0: unused */
    uint64_t expires_ms;
    unsigned users;
    struct tablet_state state;
};

struct clone_source {
    struct store *store;
    struct tablet_set *tablets;
    struct clock *clock;
    struct thread_pool *pool;
    struct throttle throttle;
    atomic_bool closing;
    pthread_mutex_t lock; /* protects the leases */
    struct lease leases[CLONE_LEASES_MAX];
};

struct request {
    struct thread_pool_item work;
    struct clone_source *source;
    uint16_t type;
    union {
        struct clone_ref ref;
        struct msg_clone_list list;
        struct msg_clone_read read;
        struct msg_clone_many many;
        struct msg_clone_pack pack;
        struct msg_clone_images images;
    };
    clone_source_done *done;
    void *data;
    struct tablet_state state; /* the current one */
    struct lease *lease;       /* NULL if the round has none */
    bool caught_up;
    struct buf header, payload;
};

/* ---- leases ---- */

/* Requires the lock. */
static void expire_leases(struct clone_source *source, uint64_t now_ms)
{
    for (struct lease *lease = source->leases; lease < source->leases + CLONE_LEASES_MAX; lease++) {
        if (lease->ref.tablet != 0 && lease->users == 0 && lease->expires_ms <= now_ms) {
            tablet_state_close(&lease->state);
            *lease = (struct lease){0};
        }
    }
}

static uint64_t on_idle(void *data)
{
    struct clone_source *source = data;

    pthread_mutex_lock(&source->lock);
    expire_leases(source, clock_monotonic_ms(source->clock));
    pthread_mutex_unlock(&source->lock);
    return EXPIRE_POLL_MS;
}

static bool names_tablet(const struct request *r, tablet_id tablet)
{
    for (uint32_t i = 0; r->type == MSG_CLONE_LISTS && i < r->many.count; i++)
        if (r->many.items[i].tablet == tablet)
            return true;
    return r->ref.tablet == tablet;
}

/* Finds the round's lease, which a snapshot request creates, and shortens those of earlier rounds. */
static void acquire_lease(struct request *r)
{
    struct clone_source *source = r->source;
    bool create = r->type == MSG_CLONE_SNAPSHOT && r->ref.tablet != 0;
    struct lease *unused = NULL;
    uint64_t now_ms = clock_monotonic_ms(source->clock);

    pthread_mutex_lock(&source->lock);
    expire_leases(source, now_ms);
    for (struct lease *lease = source->leases; lease < source->leases + CLONE_LEASES_MAX; lease++) {
        /* A lease that only lingers gives way, or it would limit the rate of small snapshots. */
        if (lease->users == 0 &&
            lease->expires_ms <= (unused != NULL ? unused->expires_ms : now_ms + CLONE_LINGER_MS))
            unused = lease;
        if (lease->ref.tablet == 0 || lease->ref.node != r->ref.node ||
            !names_tablet(r, lease->ref.tablet))
            continue;
        if (lease->ref.round == r->ref.round && lease->ref.tablet == r->ref.tablet)
            r->lease = lease;
        else if (lease->ref.round < r->ref.round && lease->expires_ms > now_ms + CLONE_LINGER_MS)
            lease->expires_ms = now_ms + CLONE_LINGER_MS;
    }
    if (create && r->lease == NULL && unused != NULL) {
        if (unused->ref.tablet != 0)
            tablet_state_close(&unused->state);
        r->lease = unused;
        unused->ref = r->ref;
        tablet_set_state(source->tablets, r->ref.tablet, &unused->state);
    }
    if (r->lease != NULL)
        r->lease->users++;
    pthread_mutex_unlock(&source->lock);
}

static void release_lease(struct request *r)
{
    if (r->lease == NULL)
        return;
    pthread_mutex_lock(&r->source->lock);
    r->lease->users--;
    r->lease->expires_ms =
        clock_monotonic_ms(r->source->clock) + (r->caught_up ? CLONE_LINGER_MS : CLONE_LEASE_MS);
    pthread_mutex_unlock(&r->source->lock);
}

/* ---- handlers ---- */

/* What a response may still list. */
struct page_limits {
    uint32_t versions; /* of each tablet */
    uint32_t packed;   /* a changelog with so many more packed versions is never long */
    int64_t rowsets, bytes;
};

static int fill_binds(const struct tablet_state *state, version_t after, struct page_limits *limits,
                      struct msg_clone_list_reply *reply)
{
    const uint64_t most = MIN(limits->versions, reply->last - reply->at);
    struct changelog_cursor cursor;
    int err = 0;

    reply->binds = tg_must_calloc(most + 1, sizeof *reply->binds);
    changelog_open(&cursor, state, after, UINT64_MAX);
    while (err == 0 && reply->count < most && limits->rowsets > 0 && limits->bytes > 0 &&
           changelog_next(&cursor)) {
        struct publish_bind *bind = &reply->binds[reply->count++];
        struct buf rowsets = BUF_INIT;

        *bind = cursor.entry;
        buf_append(&rowsets, bind->rowsets, bind->rowset_count * sizeof *bind->rowsets);
        bind->rowsets = (void *)rowsets.data;
        limits->rowsets -= bind->rowset_count;
        limits->bytes -= (int64_t)bind->bytes;
        err = rowsets.err;
    }
    return changelog_close(&cursor) != 0 && reply->count == 0 ? cursor.err : err;
}

static int list_tablet(const struct tablet_state *state, version_t has, struct page_limits *limits,
                       struct msg_clone_list_reply *reply)
{
    const struct checkpoint *checkpoint = &state->map.checkpoint;
    version_t after = MAX(has, checkpoint->trimmed);
    version_t packed = checkpoint->version > after ? checkpoint->version - after : 0;
    version_t previous;

    reply->last = version_map_last(&state->map);
    reply->long_log =
        packed >
        limits->packed + (checkpoint->bytes + manifest_bytes(state->manifest)) / ENTRY_COST_BYTES;
    reply->at = MIN(has, reply->last);
    int err = changelog_find(state, after, &previous, &reply->chain);
    if (err != 0)
        return err;
    return previous > has ? TG_EXPIRED : fill_binds(state, after, limits, reply);
}

static int serve_lists(struct request *r)
{
    struct page_limits limits = {
        KNOB(CLONE_LIST_VERSIONS_MAX) * (CLONE_LISTS_VERSIONS_MAX / CLONE_LIST_VERSIONS_MAX),
        CLONE_LISTS_VERSIONS_MAX, CLONE_LIST_ROWSETS_MAX, CLONE_LISTS_BYTES};
    struct msg_clone_lists_reply reply = {
        .lists = tg_must_calloc(r->many.count + 1, sizeof *reply.lists)};

    limits.versions = MAX(1, limits.versions / MAX(1, r->many.count));
    while (reply.count < r->many.count && limits.rowsets > 0 && limits.bytes > 0) {
        const struct clone_item *item = &r->many.items[reply.count];
        struct msg_clone_list_reply *list = &reply.lists[reply.count++];
        struct page_limits left = limits;
        struct tablet_state state;

        tablet_set_state(r->source->tablets, item->tablet, &state);
        if (list_tablet(&state, item->version, &left, list) != 0 || list->long_log ||
            left.bytes < -CLONE_LISTS_BYTES) {
            msg_clone_list_reply_close(list);
            list->long_log = true;
        } else {
            limits = left;
        }
        tablet_state_close(&state);
    }
    msg_clone_lists_reply_encode(&reply, &r->header);
    msg_clone_lists_reply_close(&reply);
    return 0;
}

static int serve_rowsets(struct request *r)
{
    struct msg_clone_rowsets_reply reply = {
        .rowsets = tg_must_calloc(r->many.count + 1, sizeof *reply.rowsets)};
    struct buf content = BUF_INIT;
    size_t bytes = 0;

    while (reply.count < r->many.count && bytes < CLONE_ROWSETS_BYTES) {
        const struct clone_item *item = &r->many.items[reply.count];
        struct msg_clone_read_reply *out = &reply.rowsets[reply.count++];
        struct rowset_reader reader;

        if (rowset_reader_open_version(r->source->store, item->tablet, item->version, item->rowset,
                                       &reader) != 0)
            continue;
        buf_clear(&content);
        out->with_meta = reader.meta->bytes <= KNOB(CLONE_READ_BYTES_MAX) &&
                         rowset_reader_bytes(&reader, 0, reader.meta->bytes, &content) == 0;
        if (out->with_meta) {
            record_copy(rowset_meta_record, reader.meta, &out->meta);
            buf_append(&r->payload, content.data, content.len);
            bytes += content.len + record_memory(rowset_meta_record, &out->meta);
        }
        rowset_reader_close(&reader);
    }
    msg_clone_rowsets_reply_encode(&reply, &r->header);
    msg_clone_rowsets_reply_close(&reply);
    buf_close(&content);
    return 0;
}

static int serve_list(struct request *r)
{
    struct page_limits limits = {KNOB(CLONE_LIST_VERSIONS_MAX), CLONE_LIST_VERSIONS_MAX,
                                 CLONE_LIST_ROWSETS_MAX, INT64_MAX};
    struct msg_clone_list_reply reply = {0};
    int err = list_tablet(&r->state, r->list.after, &limits, &reply);

    if (err == 0)
        msg_clone_list_reply_encode(&reply, &r->header);
    r->caught_up = err == 0 && reply.count == 0;
    msg_clone_list_reply_close(&reply);
    return err;
}

static int serve_read(struct request *r)
{
    const struct msg_clone_read *message = &r->read;
    struct rowset_reader reader;

    if (is_run_part(message->rowset) && r->lease == NULL)
        return TG_STALE; /* after a restart, the id may name another part */
    int err = rowset_reader_open_version(r->source->store, r->ref.tablet, message->version,
                                         message->rowset, &reader);
    if (err != 0)
        return err;
    if (message->offset > reader.meta->bytes)
        err = TG_INVALID;
    if (err == 0) {
        uint64_t len = reader.meta->bytes - message->offset;

        if (len > message->len)
            len = message->len;
        struct msg_clone_read_reply reply = {.with_meta = message->offset == 0};
        if (reply.with_meta)
            reply.meta = *reader.meta; /* borrowed */
        msg_clone_read_reply_encode(&reply, &r->header);
        if (len > 0)
            err = rowset_reader_bytes(&reader, message->offset, len, &r->payload);
    }
    rowset_reader_close(&reader);
    return err;
}

static int serve_snapshot(struct request *r)
{
    if (r->lease == NULL)
        return TG_BUSY;
    const struct tablet_state *state = &r->lease->state;
    const struct msg_clone_snapshot_reply reply = {changelog_start(state),
                                                   version_map_last(&state->map)};

    if (state->map.unusable || tablet_lacks_runs(state))
        return TG_CORRUPT;
    msg_clone_snapshot_reply_encode(&reply, &r->header);
    manifest_encode(state->manifest, &r->payload);
    return 0;
}

static int serve_pack(struct request *r)
{
    const struct tablet_state *state = &r->state;

    if (r->pack.leased) {
        /* A lease does not protect against a drop, or a repair of this replica. */
        if (r->lease == NULL || r->lease->state.generation != state->generation)
            return TG_STALE;
        state = &r->lease->state;
    }
    return changelog_export(state, r->pack.after, r->pack.until, &r->payload);
}

/* An expired version in the tail is still complete, unless a flush has skipped rows ahead of a TRUNCATE.
 * Replicas need it when corruption keeps them from flushing up to the horizon. */
static bool has_images(const struct tablet_state *state, version_t version)
{
    version_t flushed = state->manifest->flushed;

    return retention_keeps(&state->manifest->retention, version) ||
           (version >= flushed && !changelog_tail_is_packed(state) &&
            version_map_era(&state->map, UINT64_MAX) <= flushed);
}

/* Replicas have different trim marks, so this one may have deleted the chain of a retained version. A
 * mark passes only confirmed versions, which change only if they are declared lost. */
static bool has_passed(const struct tablet_state *state, const struct msg_clone_images *message)
{
    return message->chain_version < state->manifest->trim_mark &&
           message->loss_generation == state->loss_generation;
}

static int serve_images(struct request *r)
{
    const struct msg_clone_images *message = &r->images;
    struct msg_clone_images_reply reply = {0};
    struct buf inputs = BUF_INIT;
    struct digest chain = message->chain;
    int err = has_images(&r->state, message->version) &&
                      message->clustered >= r->state.manifest->clustered
                  ? 0
                  : TG_EXPIRED;

    if (err == 0 && !has_passed(&r->state, message))
        err = changelog_chain(&r->state, message->chain_version, &chain);
    if (err == 0)
        err = digest_equal(&chain, &message->chain) ? image_inputs(&r->state, message, &inputs)
                                                    : TG_BEHIND;
    if (err == 0)
        err = image_read(&r->state, &inputs, message, &reply, &r->payload);
    if (err == 0)
        msg_clone_images_reply_encode(&reply, &r->header);
    msg_clone_images_reply_close(&reply);
    buf_close(&inputs);
    return err;
}

static int serve(struct request *r)
{
    switch (r->type) {
    case MSG_CLONE_LIST:
        return serve_list(r);
    case MSG_CLONE_LISTS:
        return serve_lists(r);
    case MSG_CLONE_ROWSETS:
        FAILPOINT("clone.before_read");
        return serve_rowsets(r);
    case MSG_CLONE_READ:
        FAILPOINT("clone.before_read");
        return serve_read(r);
    case MSG_CLONE_SNAPSHOT:
        return serve_snapshot(r);
    case MSG_CLONE_PACK:
        return serve_pack(r);
    default:
        return serve_images(r);
    }
}

/* ---- threads ---- */

static void finish(struct request *r, int err)
{
    if (err == 0)
        err = r->header.err != 0 ? r->header.err : r->payload.err;
    if (err != 0) {
        buf_close(&r->header);
        buf_close(&r->payload);
    }
    r->done(r->data, err, &r->header, &r->payload);
    buf_close(&r->header);
    buf_close(&r->payload);
    record_close(message_find(r->type)->request, &r->ref);
    free(r);
}

static void handle_request(void *data)
{
    struct request *r = data;

    acquire_lease(r);
    tablet_set_state(r->source->tablets, r->ref.tablet, &r->state);
    int err = atomic_load(&r->source->closing) ? TG_CLOSED : serve(r);
    if (err == TG_CORRUPT && tablet_set_was_dropped(r->source->tablets, &r->state))
        err = TG_NOT_FOUND;
    tablet_state_close(&r->state);
    release_lease(r);
    if (err == TG_CORRUPT || (r->type == MSG_CLONE_LIST && r->list.suspect))
        tablet_set_suspect(r->source->tablets, r->ref.tablet);
    throttle_wait(&r->source->throttle, r->payload.len, &r->source->closing);
    finish(r, err);
}

struct clone_source *clone_source_open(struct store *store, struct tablet_set *tablets,
                                       struct clock *clock)
{
    struct clone_source *s = tg_must_calloc(1, sizeof *s);
    const struct thread_pool_options options = {.threads_min = 1,
                                                .threads_max = CLONE_SOURCE_THREADS,
                                                .queue_max = CLONE_SOURCE_QUEUE_MAX,
                                                .on_idle = on_idle,
                                                .data = s};

    s->store = store;
    s->tablets = tablets;
    s->clock = clock;
    throttle_init(&s->throttle, clock, 0);
    pthread_mutex_init(&s->lock, NULL);
    s->pool = thread_pool_open(&options, store_memory(s->store));
    return s;
}

void clone_source_yield_to_loads(struct clone_source *source)
{
    throttle_yield_to_loads(&source->throttle, source->store);
}

void clone_source_close(struct clone_source *source)
{
    if (source == NULL)
        return;
    atomic_store(&source->closing, true);
    thread_pool_close(source->pool);
    expire_leases(source, UINT64_MAX);
    throttle_close(&source->throttle);
    pthread_mutex_destroy(&source->lock);
    free(source);
}

void clone_source_serve(struct clone_source *source, node_id node, uint16_t type,
                        struct slice header, clone_source_done *done, void *data)
{
    TG_CHECK(message_is_for_clone_source(type));
    struct request *r = tg_must_malloc(sizeof *r);

    *r = (struct request){.work = {.run = handle_request, .data = r},
                          .source = source,
                          .type = type,
                          .done = done,
                          .data = data};
    int err = record_decode(message_find(type)->request, header, &r->ref);
    if (err == 0) {
        r->work.activity = tablet_set_activity(source->tablets, ACTIVITY_CLONE, r->ref.tablet);
        err = r->ref.source == node ? thread_pool_submit(source->pool, &r->work) : TG_FENCED;
    }
    if (err != 0)
        finish(r, err);
}
