/* SPDX-License-Identifier: Apache-2.0 */
/* Replication of one load. Each node that holds replicas has a link, with a message being assembled
 * and a count of what is in flight. Responses arrive on other threads, possibly after the
 * replicator is closed, so the state they touch is reference counted. */
#include "participant/ingest/replicator.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/cond.h"
#include "common/base/doris_status.h"
#include "common/base/knob.h"
#include "common/base/log.h"
#include "common/proto/message.h"

enum {
    PIECES_FIRST = 16,                  /* initial capacity of a message's piece list */
    MESSAGE_BYTES_MIN = 16 * 1024,      /* however short memory is */
    SEAL_HEAD_BYTES = 2 * 1024 * 1024,  /* approximate limit on rowset metadata per message */
    BLOCK_REF_BYTES = 160,              /* estimated encoded metadata per block */
    REQUEST_BYTES = 8 * 1024,           /* counted per queued message, which bounds their number */
    IN_FLIGHT_MAX = RPC_CALLS_MAX / 16, /* messages of rows per link */
    NO_LINK = UINT16_MAX                /* marks a vacant replica slot */
};
_Static_assert((int)NODES_MAX <= NO_LINK, "the index of a link must differ from NO_LINK");

enum speed { NORMAL, SLOW, UNRESPONSIVE };

struct link {
    node_id node;
    char address[ADDRESS_BYTES];
    bool local;
    uint16_t domain; /* see struct peer_state */
    /* The message being assembled. Only the replicator's owner uses it. */
    struct replicate_piece *pieces;
    uint32_t piece_count;
    uint32_t piece_capacity;
    struct buf payload;
    bool is_bulk;       /* its rows take several messages, which must all use one connection */
    uint64_t waited_ms; /* by the owner, for this node */
    /* Protected by the lock. */
    uint64_t backlog;   /* bytes in flight */
    uint32_t in_flight; /* messages */
    int err;            /* first error; nonzero drops the node from the load */
    bool error_logged;
    enum speed speed;
    bool was_slow;      /* at any time during the load */
    uint64_t took_us;   /* by its last message */
    uint64_t sealed_us; /* when it sealed, or 0 */
};

struct waker {
    void (*wake)(void *data); /* NULL if nobody waits */
    void *data;
};

/* What responses update. The replicator and each message in flight hold a reference. */
struct progress {
    pthread_mutex_t lock;
    pthread_cond_t changed;
    uint32_t refcount;
    uint32_t in_flight; /* messages, over all links */
    struct waker waker; /* left by replicator_poll() */
    uint32_t last_link; /* of the last response */
    struct peer_monitor *monitor;
    struct clock *clock;
    enum speed awaited; /* the load does not wait for slower links */
    uint32_t links_sealed;
    uint64_t sealed_us; /* when the last link sealed */
    uint32_t link_count;
    struct link *links;
    uint8_t *sealed; /* per bucket: bit per replica */
};

struct replicator {
    struct replicator_options options;
    uint64_t backlog_bytes; /* at most the option */
    size_t link_bytes;      /* limit on a link's message while memory is short */
    struct progress *progress;
    /* link of replica i of bucket b: link_of[b * REPLICAS_MAX + i] */
    uint16_t *link_of;
    bool *touched;
    uint32_t tablet_count; /* of the plan, when the arrays were last sized */
    /* Set by replicator_seal(). */
    uint32_t *seal_buckets;
    uint32_t seal_count;
    uint64_t seal_deadline_ms;
    uint64_t grace_end_ms; /* 0 while the missing seals are worth the whole wait */
    uint64_t seals_sent_us;
};

/* A message in flight. */
struct request {
    struct progress *progress;
    uint32_t link;
    uint64_t bytes;
    uint64_t sent_us;
    uint32_t seal_count; /* length of buckets and bits */
    uint32_t *buckets;
    uint8_t *bits; /* the receiver's replica bit for each sealed bucket */
    struct peer_call call;
};

/* ---- Progress ---- */

static void progress_release(struct progress *progress)
{
    pthread_mutex_lock(&progress->lock);
    bool last = --progress->refcount == 0;
    pthread_mutex_unlock(&progress->lock);
    if (!last)
        return;
    for (uint32_t i = 0; i < progress->link_count; i++) {
        free(progress->links[i].pieces);
        buf_close(&progress->links[i].payload);
    }
    free(progress->links);
    free(progress->sealed);
    pthread_cond_destroy(&progress->changed);
    pthread_mutex_destroy(&progress->lock);
    free(progress);
}

static struct progress *progress_open(void)
{
    struct progress *progress = tg_must_calloc(1, sizeof *progress);

    pthread_mutex_init(&progress->lock, NULL);
    cond_init(&progress->changed);
    progress->refcount = 1;
    return progress;
}

/* Records that the load waits for the link's node or, once that has ended, for how long it did. */
static void note_wait(struct replicator *r, struct link *link, uint64_t since_ms, bool continues)
{
    struct replica_waits *waits = r->options.waits;

    if (waits == NULL)
        return;
    atomic_store(&waits->current, continues ? link->node : 0);
    if (continues)
        return;
    const uint64_t ms = clock_monotonic_ms(r->options.clock) - since_ms;
    waits->total_ms += ms;
    link->waited_ms += ms;
    if (link->waited_ms >= waits->slowest_ms) {
        waits->slowest = link->node;
        waits->slowest_ms = link->waited_ms;
    }
}

/* Requires the lock. */
static void wait_for_change(struct replicator *r, struct link *link)
{
    const uint64_t since_ms = clock_monotonic_ms(r->options.clock);
    struct timespec until =
        cond_deadline(r->options.poll_ms != 0 ? r->options.poll_ms : REPLICATOR_POLL_MS);

    note_wait(r, link, since_ms, true);
    pthread_cond_timedwait(&r->progress->changed, &r->progress->lock, &until);
    note_wait(r, link, since_ms, false);
}

/* Unlocks first, because the waker may poll. */
static void unlock_and_wake(struct progress *progress)
{
    const struct waker waker = progress->waker;

    progress->waker.wake = NULL;
    pthread_mutex_unlock(&progress->lock);
    if (waker.wake != NULL)
        waker.wake(waker.data);
}

/* Requires the lock. */
static bool awaits_responses(const struct progress *progress)
{
    for (uint32_t i = 0; i < progress->link_count; i++)
        if (progress->links[i].in_flight > 0 && progress->links[i].err == 0 &&
            progress->links[i].speed <= progress->awaited)
            return true;
    return false;
}

/* When the last link outside the link's domain sealed. Returns 0 while one of them awaits a response,
 * or unless links of two other domains have sealed. Requires the lock. */
static uint64_t sealed_outside_us(const struct progress *progress, const struct link *link)
{
    const struct link *last = NULL;
    bool has_two_domains = false;

    for (uint32_t i = 0; i < progress->link_count; i++) {
        const struct link *other = &progress->links[i];

        if (other->domain == link->domain)
            continue;
        if (other->in_flight > 0)
            return 0;
        if (other->sealed_us == 0)
            continue;
        has_two_domains |= last != NULL && last->domain != other->domain;
        if (last == NULL || other->sealed_us > last->sealed_us)
            last = other;
    }
    return has_two_domains ? last->sealed_us : 0;
}

/* Reports how long the link or its domain has been the only one without a seal, if two others can be compared
 * with it. Requires the lock. */
static void note_lateness(struct progress *progress, const struct link *link, uint64_t sent_us,
                          uint64_t now_us)
{
    const bool is_last = progress->in_flight == link->in_flight && progress->links_sealed >= 2;
    uint64_t others_us = sealed_outside_us(progress, link);

    if (others_us == 0 && is_last)
        others_us = progress->sealed_us;
    if (others_us != 0 && others_us >= sent_us)
        peer_monitor_note_write(progress->monitor, link->node, now_us - others_us,
                                others_us - sent_us);
    else if (link->in_flight == 0)
        peer_monitor_note_write(progress->monitor, link->node, 0, 0);
}

/* Requires the lock. */
static void note_response(struct progress *progress, struct link *link,
                          const struct request *request)
{
    const uint64_t now_us = clock_monotonic_us(progress->clock);

    peer_monitor_queue(progress->monitor, link->node, -(int64_t)(request->bytes + REQUEST_BYTES));
    link->took_us = now_us - request->sent_us;
    if (request->seal_count == 0 || link->in_flight > 0 || link->err != 0)
        return;
    note_lateness(progress, link, request->sent_us, now_us);
    progress->links_sealed++;
    progress->sealed_us = link->sealed_us = now_us;
}

static void complete_request(struct request *request, int err)
{
    struct progress *progress = request->progress;

    pthread_mutex_lock(&progress->lock);
    struct link *link = &progress->links[request->link];
    link->backlog -= request->bytes;
    link->in_flight--;
    progress->in_flight--;
    progress->last_link = request->link;
    if (err != 0 && link->err == 0)
        link->err = err;
    for (uint32_t i = 0; err == 0 && i < request->seal_count; i++)
        progress->sealed[request->buckets[i]] |= request->bits[i];
    if (progress->monitor != NULL)
        note_response(progress, link, request);
    /* While sealing, a wakeup per response is too costly. A quorum is found by polling. */
    if (!awaits_responses(progress) || err != 0)
        unlock_and_wake(progress);
    else
        pthread_mutex_unlock(&progress->lock);
    /* Signal after unlocking so that the worker does not block again. We still hold a reference. */
    pthread_cond_signal(&progress->changed);
    progress_release(progress);
    free(request->buckets);
    free(request->bits);
    free(request);
}

static void on_store_done(void *data, int err)
{
    complete_request(data, err);
}

static void on_peer_done(void *data, const struct rpc_reply *reply)
{
    complete_request(data, reply->err);
}

/* ---- Lifecycle ---- */

static uint32_t find_link(const struct progress *progress, node_id node)
{
    for (uint32_t i = 0; i < progress->link_count; i++)
        if (progress->links[i].node == node)
            return i;
    return UINT32_MAX;
}

/* Returns the array with zeroed elements appended. */
static void *extend(void *array, size_t count, size_t new_count, size_t size)
{
    uint8_t *extended = tg_must_realloc(array, (new_count + 1) * size);

    memset(extended + count * size, 0, (new_count - count) * size);
    return extended;
}

static int link_replicas(struct replicator *r, uint32_t index)
{
    const struct load_plan_tablet *tablet = &r->options.plan->tablets[index];

    for (uint32_t i = 0; i < tablet->replica_count; i++) {
        bool vacant = tablet->replicas[i] == 0 && (tablet->lagging >> i & 1) != 0;
        uint32_t link = vacant ? NO_LINK : find_link(r->progress, tablet->replicas[i]);

        if (!vacant && link >= NO_LINK)
            return TG_CORRUPT; /* the plan has a replica on an unlisted node */
        r->link_of[(size_t)index * REPLICAS_MAX + i] = (uint16_t)link;
    }
    return 0;
}

int replicator_follow_plan(struct replicator *replicator)
{
    struct replicator *r = replicator;
    const struct msg_txn_begin_reply *plan = r->options.plan;
    struct progress *progress = r->progress;
    int err = 0;

    if (r->tablet_count == plan->tablet_count)
        return 0;
    r->link_of =
        extend(r->link_of, r->tablet_count, plan->tablet_count, REPLICAS_MAX * sizeof *r->link_of);
    r->touched = extend(r->touched, r->tablet_count, plan->tablet_count, sizeof *r->touched);
    pthread_mutex_lock(&progress->lock);
    progress->sealed = extend(progress->sealed, r->tablet_count, plan->tablet_count, 1);
    progress->links =
        extend(progress->links, progress->link_count, plan->node_count, sizeof(struct link));
    for (uint32_t i = progress->link_count; i < plan->node_count; i++) {
        struct link *link = &progress->links[progress->link_count++];
        link->node = plan->nodes[i].node;
        const struct peer_state peer = peer_monitor_state(progress->monitor, link->node);
        link->was_slow = peer.is_slow;
        link->domain = peer.domain;
        link->local = link->node == r->options.node;
        memcpy(link->address, plan->nodes[i].rpc, sizeof link->address);
    }
    pthread_mutex_unlock(&progress->lock);
    while (err == 0 && r->tablet_count < plan->tablet_count)
        err = link_replicas(r, r->tablet_count++);
    return err;
}

/* The payload size that triggers a send. */
static size_t message_bytes(const struct replicator *r)
{
    return MIN(r->link_bytes, KNOB(REPLICATOR_MESSAGE_BYTES));
}

void replicator_limit_backlog(struct replicator *r, size_t bytes)
{
    r->backlog_bytes = MAX(bytes, MIN(r->link_bytes, REPLICATOR_MESSAGE_BYTES));
    if (r->backlog_bytes > r->options.backlog_bytes)
        r->backlog_bytes = r->options.backlog_bytes;
}

int replicator_open(const struct replicator_options *options, struct replicator **replicator)
{
    struct replicator *r = tg_must_calloc(1, sizeof *r);

    r->options = *options;
    if (r->options.backlog_bytes == 0)
        r->options.backlog_bytes = REPLICATOR_BACKLOG_BYTES;
    r->progress = progress_open();
    r->progress->monitor = options->calls->monitor;
    r->progress->clock = options->clock;
    r->backlog_bytes = r->options.backlog_bytes;
    r->link_bytes = SIZE_MAX;
    int err = replicator_follow_plan(r);
    if (err != 0)
        replicator_close(r);
    else
        *replicator = r;
    return err;
}

void replicator_close(struct replicator *replicator)
{
    if (replicator == NULL)
        return;
    progress_release(replicator->progress);
    free(replicator->link_of);
    free(replicator->touched);
    free(replicator->seal_buckets);
    free(replicator);
}

/* ---- Quorum ---- */

/* A lagging replica lacks an earlier version and could not bind this rowset, so it is skipped. One
 * that is catching up receives the rowset but does not count toward the quorum. */
static bool is_target(const struct load_plan_tablet *tablet, uint32_t replica)
{
    return ((tablet->lagging & ~tablet->catching_up) >> replica & 1) == 0;
}

static bool counts_for_quorum(const struct load_plan_tablet *tablet, uint32_t replica)
{
    return (tablet->lagging >> replica & 1) == 0;
}

static uint32_t quorum_of(const struct replicator *r, uint32_t bucket)
{
    return r->options.plan->tablets[bucket].quorum;
}

static const struct link *link_at(const struct replicator *r, uint32_t bucket, uint32_t replica)
{
    return &r->progress->links[r->link_of[(size_t)bucket * REPLICAS_MAX + replica]];
}

/* Counts the replicas that have sealed or, unless sealed_only, still can. That includes a slow one that is
 * catching up, since it lags only because loads did not wait for it. Requires the lock. */
static uint32_t count_healthy(const struct replicator *r, uint32_t bucket, bool sealed_only)
{
    const struct load_plan_tablet *tablet = &r->options.plan->tablets[bucket];
    uint32_t healthy = 0;

    for (uint32_t i = 0; i < tablet->replica_count; i++) {
        if (!counts_for_quorum(tablet, i) &&
            !(is_target(tablet, i) && link_at(r, bucket, i)->was_slow))
            continue;
        const struct link *link = link_at(r, bucket, i);
        bool sealed = (r->progress->sealed[bucket] >> i & 1) != 0;
        if (sealed_only ? sealed : sealed || link->err == 0)
            healthy++;
    }
    return healthy;
}

/* Whether healthy replicas of at least this speed have given each tablet its quorum or, unless sealed_only,
 * still can. Before the seals, any tablet of the plan may yet be written. Requires the lock. */
static bool has_quorums(const struct replicator *r, enum speed speed, bool sealed_only)
{
    for (uint32_t b = 0; b < (r->seal_buckets != NULL ? r->seal_count : r->tablet_count); b++) {
        const uint32_t bucket = r->seal_buckets != NULL ? r->seal_buckets[b] : b;
        const struct load_plan_tablet *tablet = &r->options.plan->tablets[bucket];
        uint32_t count = 0;

        for (uint32_t i = 0; i < tablet->replica_count; i++)
            count += counts_for_quorum(tablet, i) && link_at(r, bucket, i)->speed <= speed &&
                     ((r->progress->sealed[bucket] >> i & 1) != 0 ||
                      (!sealed_only && link_at(r, bucket, i)->err == 0));
        if (count < tablet->quorum)
            return false;
    }
    return true;
}

/* Decides which links are waited for. If one slow replica is needed, all are waited for: concurrent loads
 * that left out different ones would take away each other's quorum. Requires the lock. */
static void choose_awaited(struct replicator *r, uint64_t waited_ms)
{
    struct progress *progress = r->progress;
    enum speed slowest = NORMAL;

    for (struct link *link = progress->links; link < progress->links + progress->link_count;
         link++) {
        const struct peer_state peer = peer_monitor_state(progress->monitor, link->node);

        link->was_slow |= peer.is_slow;
        link->speed = peer.is_unresponsive && waited_ms >= REPLICATOR_SHORT_GRACE_MS ? UNRESPONSIVE
                      : peer.is_slow                                                 ? SLOW
                                                                                     : NORMAL;
        slowest = MAX(slowest, link->speed);
    }
    progress->awaited = NORMAL;
    while (progress->awaited < slowest && !has_quorums(r, progress->awaited, false))
        progress->awaited++;
}

/* Says why the replicas that do not count have failed. Requires the lock. */
static void describe_replicas(const struct replicator *r, uint32_t bucket, bool is_overdue,
                              char *out, size_t size)
{
    const struct load_plan_tablet *tablet = &r->options.plan->tablets[bucket];
    bool any_full = false;

    out[0] = '\0';
    for (uint32_t i = 0; i < tablet->replica_count; i++) {
        const size_t len = strlen(out);
        const char *comma = len > 0 ? ", " : "";

        if (!counts_for_quorum(tablet, i)) {
            if (tablet->replicas[i] != 0)
                snprintf(out + len, size - len, "%sparticipant %u is lagging", comma,
                         tablet->replicas[i]);
            continue;
        }
        const struct link *link =
            &r->progress->links[r->link_of[(size_t)bucket * REPLICAS_MAX + i]];
        if (link->err == TG_NOSPACE)
            snprintf(out + len, size - len, "%s%s on participant %u", comma,
                     any_full ? "and" : "disk full: no space left", link->node);
        else if (link->err == TG_BUSY)
            snprintf(out + len, size - len, "%sparticipant %u is overloaded", comma, link->node);
        else if (link->err == TG_NOMEM)
            snprintf(out + len, size - len,
                     "%sparticipant %u lacks memory: retry later or raise its memory_bytes", comma,
                     link->node);
        else if (link->err != 0)
            snprintf(out + len, size - len, "%sparticipant %u: %s", comma, link->node,
                     tg_strerror(link->err));
        else if (link->in_flight > 0 && is_overdue)
            snprintf(out + len, size - len, "%sparticipant %u has not stored the rows in time",
                     comma, link->node);
        any_full |= link->err == TG_NOSPACE;
    }
    const size_t len = strlen(out);
    snprintf(out + len, size - len, "%s",
             any_full  ? "; add disk space, or permanently delete data with tidegate purge or "
                         "tidegate clean; if its disk has room, raise blocks_map_bytes and "
                         "meta_map_bytes"
             : len > 0 ? "; see tidegate status"
                       : "see tidegate status");
}

/* Fails with Doris's message for a lost quorum. Requires the lock. */
static int no_quorum(const struct replicator *r, uint32_t bucket, bool sealed_only,
                     struct tg_errmsg *msg)
{
    char reason[320];

    describe_replicas(r, bucket, sealed_only, reason, sizeof reason);
    return tg_fail(msg, TG_QUORUM,
                   DORIS_INTERNAL "Failed to commit txn %llu, cause tablet %llu succ replica num "
                                  "%u < load required replica num %u. table %s (%s)",
                   (unsigned long long)r->options.plan->txn,
                   (unsigned long long)r->options.plan->tablets[bucket].tablet,
                   count_healthy(r, bucket, sealed_only), quorum_of(r, bucket),
                   r->options.table != NULL ? r->options.table : "", reason);
}

/* Fails if a written tablet can no longer reach its quorum. Requires the lock. */
static int check_quorums(struct replicator *r, struct tg_errmsg *msg)
{
    struct progress *progress = r->progress;
    bool failed = false;

    for (uint32_t i = 0; i < progress->link_count; i++) {
        struct link *link = &progress->links[i];
        if (link->err != 0 && !link->error_logged) {
            link->error_logged = true;
            log_warn("replicator", "replica dropped txn=%llu node=%u error=%s",
                     (unsigned long long)r->options.plan->txn, link->node, tg_err_name(link->err));
        }
        failed |= link->err != 0;
    }
    for (uint32_t b = 0; failed && b < r->options.plan->tablet_count; b++)
        if (r->touched[b] && count_healthy(r, b, false) < quorum_of(r, b))
            return no_quorum(r, b, false, msg);
    return 0;
}

/* Reports a wait for the link's backlog, if two other links have nothing left to do. Those outside its domain
 * are preferred, because the rest may share its fault. Requires the lock. */
static void note_backlog(struct progress *progress, const struct link *link, uint64_t waited_ms)
{
    struct latency_group all = {0}, outside = {0};

    for (uint32_t i = 0; i < progress->link_count; i++) {
        const struct link *other = &progress->links[i];

        if (other->in_flight > 0 || other->took_us == 0)
            continue;
        latency_group_add(&all, other->took_us);
        if (other->domain != link->domain)
            latency_group_add(&outside, other->took_us);
    }
    if (all.count >= 2 && waited_ms > 0)
        peer_monitor_note_write(progress->monitor, link->node, waited_ms * 1000,
                                latency_group_usual(outside.count >= 2 ? &outside : &all));
}

/* A connection fails calls beyond its limits, and all loads share it. Each load may still have one message in
 * flight, so that small loads do not wait. Requires the lock. */
static bool is_backlogged(const struct replicator *r, const struct link *link)
{
    if (link->in_flight == 0)
        return false;
    return link->backlog >= r->backlog_bytes || link->in_flight >= IN_FLIGHT_MAX ||
           peer_monitor_state(r->progress->monitor, link->node).queued_bytes >=
               RPC_QUEUED_BYTES_MAX / 2;
}

/* Whether a tablet would have no quorum without the link. Requires the lock. */
static bool is_needed(const struct replicator *r, struct link *link)
{
    TG_CHECK(link->err == 0);
    link->err = TG_TIMEOUT;
    const bool needed = !has_quorums(r, UNRESPONSIVE, false);
    link->err = 0;
    return needed;
}

/* Dropping a needed link fails the load, so that link gets as much time as for a seal. Requires the lock. */
static bool has_stalled(const struct replicator *r, struct link *link, uint64_t waited_ms)
{
    return waited_ms > REPLICATOR_SEAL_MS ||
           (waited_ms > REPLICATOR_SLOW_MS && !is_needed(r, link));
}

/* Waits until the link's backlog is below its limits. Drops a link that makes no progress, or that is slow and
 * not needed. */
static int wait_for_backlog(struct replicator *r, struct link *link, struct tg_errmsg *msg)
{
    struct progress *progress = r->progress;
    uint64_t began = clock_monotonic_ms(r->options.clock);
    uint64_t before = UINT64_MAX;
    int err = 0;

    pthread_mutex_lock(&progress->lock);
    while (err == 0 && link->err == 0 && is_backlogged(r, link)) {
        if (link->backlog < before) {
            before = link->backlog;
            began = clock_monotonic_ms(r->options.clock);
        }
        const uint64_t waited_ms = clock_monotonic_ms(r->options.clock) - began;
        choose_awaited(r, waited_ms);
        note_backlog(progress, link, waited_ms);
        if (has_stalled(r, link, waited_ms) || link->speed > progress->awaited) {
            link->err = TG_TIMEOUT;
            break;
        }
        wait_for_change(r, link);
        if (r->options.stopped(r->options.ctx, msg))
            err = TG_CANCELED;
    }
    if (err == 0)
        err = check_quorums(r, msg);
    pthread_mutex_unlock(&progress->lock);
    return err;
}

/* ---- Sending ---- */

static struct request *new_request(struct replicator *r, uint32_t link_index,
                                   const uint32_t *buckets, uint32_t seal_count)
{
    struct request *request = tg_must_calloc(1, sizeof *request);

    request->progress = r->progress;
    request->link = link_index;
    request->sent_us = clock_monotonic_us(r->options.clock);
    request->bytes = r->progress->links[link_index].payload.len;
    request->seal_count = seal_count;
    request->buckets = tg_must_calloc((size_t)seal_count + 1, sizeof *request->buckets);
    request->bits = tg_must_calloc((size_t)seal_count + 1, 1);
    for (uint32_t s = 0; s < seal_count; s++) {
        uint32_t bucket = buckets[s];
        request->buckets[s] = bucket;
        for (uint32_t i = 0; i < r->options.plan->tablets[bucket].replica_count; i++)
            if (r->link_of[(size_t)bucket * REPLICAS_MAX + i] == link_index)
                request->bits[s] = (uint8_t)(1u << i);
    }
    return request;
}

/* Loads that do not wait for a node must not queue their rows for it without limit. Requires the lock. */
static bool is_overrun(struct replicator *r, const struct link *link)
{
    if (peer_monitor_state(r->progress->monitor, link->node).queued_bytes <
        REPLICATOR_SLOW_QUEUE_BYTES)
        return false;
    choose_awaited(r, REPLICATOR_SHORT_GRACE_MS);
    return link->speed > r->progress->awaited;
}

/* Sends the link's buffered pieces together with the seals of `count` buckets: one each, or one shared by
 * `tablets`, unless that is NULL. */
static void send_message(struct replicator *r, uint32_t link_index, const uint32_t *buckets,
                         uint32_t count, struct rowset_meta *seals, tablet_id *tablets)
{
    struct progress *progress = r->progress;
    struct link *link = &progress->links[link_index];
    const struct msg_txn_begin_reply *plan = r->options.plan;
    struct request *request = new_request(r, link_index, buckets, count);

    struct msg_replicate message = {.sender = r->options.node,
                                    .sender_epoch = r->options.epoch,
                                    .receiver = link->node,
                                    .txn = plan->txn,
                                    .rowset = plan->rowset,
                                    .table = plan->table,
                                    .piece_count = link->piece_count,
                                    .pieces = link->pieces,
                                    .seal_count = tablets != NULL ? 1 : count,
                                    .seals = seals,
                                    .tablet_count = tablets != NULL ? count : 0,
                                    .tablets = tablets};
    message.seen = r->options.calls->note_point(r->options.calls->ctx, &plan->applied);
    pthread_mutex_lock(&progress->lock);
    const bool is_dropped = is_overrun(r, link);
    peer_monitor_queue(progress->monitor, link->node, (int64_t)(request->bytes + REQUEST_BYTES));
    progress->refcount++;
    progress->in_flight++;
    link->backlog += request->bytes;
    link->in_flight++;
    pthread_mutex_unlock(&progress->lock);
    link->piece_count = 0;
    if (is_dropped) {
        buf_close(&link->payload);
        complete_request(request, TG_TIMEOUT);
        return;
    }
    if (link->local) {
        struct buf payload = link->payload;
        buf_init(&link->payload);
        r->options.calls->store(r->options.calls->ctx, &message,
                                slice_of(payload.data, payload.len), on_store_done, request);
        buf_clear(&payload);
        link->payload = payload; /* reuse the allocation */
        return;
    }
    request->call = (struct peer_call){.node = link->node,
                                       .type = MSG_REPLICATE,
                                       .is_bulk = link->is_bulk,
                                       .payload = link->payload,
                                       .timeout_ms = REPLICATOR_CALL_MS,
                                       .done = on_peer_done,
                                       .data = request};
    memcpy(request->call.address, link->address, sizeof request->call.address);
    msg_replicate_encode(&message, &request->call.header);
    buf_init(&link->payload);
    if (request->call.header.err != 0) {
        buf_close(&request->call.header);
        buf_close(&request->call.payload);
        complete_request(request, TG_NOMEM);
        return;
    }
    r->options.calls->peer(r->options.calls->ctx, &request->call);
}

static bool link_is_healthy(struct replicator *r, uint32_t link)
{
    pthread_mutex_lock(&r->progress->lock);
    bool healthy = r->progress->links[link].err == 0;
    pthread_mutex_unlock(&r->progress->lock);
    return healthy;
}

static int grow_pieces(struct link *link)
{
    uint32_t capacity = link->piece_capacity == 0 ? PIECES_FIRST : link->piece_capacity * 2;
    struct replicate_piece *pieces;

    if (capacity > REPLICATE_PIECES_MAX)
        capacity = REPLICATE_PIECES_MAX;
    pieces = realloc(link->pieces, capacity * sizeof *pieces);
    if (pieces == NULL)
        return TG_NOMEM;
    link->pieces = pieces;
    link->piece_capacity = capacity;
    return 0;
}

static int add_piece(struct replicator *r, uint32_t link_index, uint32_t bucket, uint64_t offset,
                     struct slice content, struct tg_errmsg *msg)
{
    struct link *link = &r->progress->links[link_index];
    int err = wait_for_backlog(r, link, msg);

    if (err != 0 || !link_is_healthy(r, link_index))
        return err;
    if (link->piece_count == link->piece_capacity && grow_pieces(link) != 0)
        return tg_fail(msg, TG_NOMEM, DORIS_INTERNAL "out of memory");
    link->pieces[link->piece_count++] =
        (struct replicate_piece){.tablet = r->options.plan->tablets[bucket].tablet,
                                 .offset = offset,
                                 .len = (uint32_t)content.len};
    buf_append(&link->payload, content.data, content.len);
    if (link->payload.err != 0)
        return tg_fail(msg, TG_NOMEM, DORIS_INTERNAL "out of memory");
    if (link->payload.len < message_bytes(r) && link->piece_count < REPLICATE_PIECES_MAX)
        return 0;
    if (r->options.holds_pieces)
        return tg_fail(msg, TG_BUSY, DORIS_INTERNAL "the rows need more than one message");
    link->is_bulk = true;
    send_message(r, link_index, NULL, 0, NULL, NULL);
    return 0;
}

int replicator_piece(struct replicator *replicator, uint32_t bucket, uint64_t offset,
                     struct slice content, struct tg_errmsg *msg)
{
    struct replicator *r = replicator;
    const struct load_plan_tablet *tablet = &r->options.plan->tablets[bucket];
    int err = 0;

    r->touched[bucket] = true;
    while (content.len > 0 && err == 0) {
        const size_t len = MIN(content.len, message_bytes(r));
        for (uint32_t i = 0; i < tablet->replica_count && err == 0; i++)
            if (is_target(tablet, i))
                err = add_piece(r, r->link_of[(size_t)bucket * REPLICAS_MAX + i], bucket, offset,
                                slice_of(content.data, len), msg);
        offset += len;
        content = slice_of(content.data + len, content.len - len);
    }
    return err;
}

void replicator_limit_messages(struct replicator *replicator, size_t bytes)
{
    struct replicator *r = replicator;

    r->link_bytes = MAX(bytes / MAX(r->progress->link_count, 1), MESSAGE_BYTES_MIN);
    for (uint32_t i = 0; i < r->progress->link_count && !r->options.holds_pieces; i++) {
        struct link *link = &r->progress->links[i];

        if (link->payload.capacity / 2 <= r->link_bytes)
            continue;
        if (link->piece_count > 0 && link_is_healthy(r, i)) {
            link->is_bulk = true;
            send_message(r, i, NULL, 0, NULL, NULL);
        }
        link->piece_count = 0;
        buf_close(&link->payload);
    }
}

/* ---- Sealing ---- */

static bool is_on_link(const struct replicator *r, uint32_t bucket, uint32_t link_index)
{
    const struct load_plan_tablet *tablet = &r->options.plan->tablets[bucket];

    for (uint32_t i = 0; i < tablet->replica_count; i++)
        if (is_target(tablet, i) && r->link_of[(size_t)bucket * REPLICAS_MAX + i] == link_index)
            return true;
    return false;
}

/* Sends a node its seals in as few messages as possible. The first carries the remaining pieces. */
static void send_seals(struct replicator *r, uint32_t link_index, const uint32_t *buckets,
                       const struct rowset_meta *const *metas, uint32_t count)
{
    uint32_t *seal_buckets = tg_must_calloc((size_t)count + 1, sizeof *seal_buckets);
    struct rowset_meta *seals = tg_must_calloc((size_t)count + 1, sizeof *seals);
    uint32_t n = 0;
    size_t bytes = 0;

    for (uint32_t b = 0; b < count; b++) {
        if (!is_on_link(r, buckets[b], link_index))
            continue;
        size_t size = (size_t)metas[b]->block_count * BLOCK_REF_BYTES + metas[b]->rules.len +
                      metas[b]->columns.len;
        if (n > 0 && (bytes + size > SEAL_HEAD_BYTES || n == REPLICATE_SEALS_MAX)) {
            send_message(r, link_index, seal_buckets, n, seals, NULL);
            n = 0;
            bytes = 0;
        }
        seal_buckets[n] = buckets[b];
        seals[n++] = *metas[b]; /* borrowed, not closed */
        bytes += size;
    }
    if (n > 0)
        send_message(r, link_index, seal_buckets, n, seals, NULL);
    free(seal_buckets);
    free(seals);
}

static void begin_seals(struct replicator *r, const uint32_t *buckets, uint32_t count)
{
    TG_CHECK(r->seal_buckets == NULL);
    r->seal_buckets = tg_must_calloc((size_t)count + 1, sizeof *r->seal_buckets);
    for (; r->seal_count < count; r->seal_count++)
        r->seal_buckets[r->seal_count] = buckets[r->seal_count];
    r->seals_sent_us = clock_monotonic_us(r->options.clock);
    r->seal_deadline_ms = clock_monotonic_ms(r->options.clock) + REPLICATOR_SEAL_MS;
}

void replicator_seal(struct replicator *replicator, const uint32_t *buckets,
                     const struct rowset_meta *const *metas, uint32_t count)
{
    struct replicator *r = replicator;

    begin_seals(r, buckets, count);
    for (uint32_t i = 0; i < r->progress->link_count; i++) {
        if (link_is_healthy(r, i))
            send_seals(r, i, buckets, metas, count);
        buf_close(&r->progress->links[i].payload);
    }
}

static void send_shared(struct replicator *r, uint32_t link_index, const struct rowset_meta *whole,
                        struct slice content)
{
    struct link *link = &r->progress->links[link_index];
    uint32_t buckets[ROWSET_RANGES_MAX];
    tablet_id tablets[ROWSET_RANGES_MAX];
    struct rowset_block_ref block;
    struct rowset_meta seal;
    uint32_t count = 0;

    for (uint32_t i = 0; i < r->seal_count; i++) {
        if (!is_on_link(r, r->seal_buckets[i], link_index))
            continue;
        buckets[count] = r->seal_buckets[i];
        tablets[count++] = r->options.plan->tablets[r->seal_buckets[i]].tablet;
    }
    if (count == 0)
        return;
    const bool found = rowset_meta_view(whole, tablets[0], &seal, &block);
    TG_CHECK(found && link->piece_count == 0);
    buf_append(&link->payload, content.data, content.len);
    if (link->payload.err != 0 || grow_pieces(link) != 0) {
        pthread_mutex_lock(&r->progress->lock);
        link->err = TG_NOMEM;
        pthread_mutex_unlock(&r->progress->lock);
        return;
    }
    link->pieces[link->piece_count++] =
        (struct replicate_piece){.tablet = tablets[0], .len = (uint32_t)content.len};
    send_message(r, link_index, buckets, count, &seal, tablets);
}

void replicator_seal_shared(struct replicator *replicator, const uint32_t *buckets, uint32_t count,
                            const struct rowset_meta *whole, struct slice content)
{
    struct replicator *r = replicator;

    TG_CHECK(count == rowset_range_count(whole) && count <= ROWSET_RANGES_MAX);
    begin_seals(r, buckets, count);
    for (uint32_t i = 0; i < r->progress->link_count; i++) {
        send_shared(r, i, whole, content);
        buf_close(&r->progress->links[i].payload);
    }
}

/* Returns the first bucket whose count_healthy() is below its quorum, or NULL. Requires the lock. */
static const uint32_t *find_below_quorum(const struct replicator *r, bool sealed_only)
{
    for (const uint32_t *b = r->seal_buckets; b < r->seal_buckets + r->seal_count; b++)
        if (count_healthy(r, *b, sealed_only) < quorum_of(r, *b))
            return b;
    return NULL;
}

/* Whether the tablet's quorum depends on an unresponsive replica only because the plan leaves out a slow one.
 * That one is now being repaired, so a retry of the load will succeed. Requires the lock. */
static bool needs_omitted_replica(const struct replicator *r, uint32_t bucket)
{
    const struct load_plan_tablet *tablet = &r->options.plan->tablets[bucket];
    uint32_t usable = 0, omitted = 0;

    for (uint32_t i = 0; i < tablet->replica_count; i++) {
        const struct link *link = tablet->replicas[i] != 0 ? link_at(r, bucket, i) : NULL;

        if (link == NULL || link->speed == UNRESPONSIVE || link->err != 0)
            continue;
        usable += is_target(tablet, i);
        omitted += !is_target(tablet, i) && link->was_slow;
    }
    return usable < tablet->quorum && usable + omitted >= tablet->quorum;
}

/* As replicator_poll(). Requires the lock. */
static bool decide_seals(struct replicator *r, int *err, struct tg_errmsg *msg)
{
    const uint64_t now = clock_monotonic_ms(r->options.clock);

    choose_awaited(r, now - r->seals_sent_us / 1000);
    const uint32_t *hopeless = find_below_quorum(r, false);
    const uint32_t *unsealed = find_below_quorum(r, true);

    *err = r->options.stopped(r->options.ctx, msg) ? TG_CANCELED : check_quorums(r, msg);
    if (*err == 0 && hopeless != NULL) /* too many replicas are lagging */
        *err = no_quorum(r, *hopeless, false, msg);
    if (*err != 0)
        return true;
    for (uint32_t i = 0; i < r->progress->link_count; i++)
        if (r->progress->links[i].in_flight > 0)
            note_lateness(r->progress, &r->progress->links[i], r->seals_sent_us,
                          clock_monotonic_us(r->options.clock));
    /* A quorum with a slow replica rarely holds until the commit, because other loads make that replica
     * lag. A healthy one is therefore awaited. */
    const bool limits_wait = unsealed != NULL ? needs_omitted_replica(r, *unsealed)
                                              : has_quorums(r, r->progress->awaited, true) ||
                                                    !has_quorums(r, SLOW, false);
    if (!limits_wait)
        r->grace_end_ms = 0;
    else if (r->grace_end_ms == 0)
        r->grace_end_ms = now + REPLICATOR_GRACE_MS;
    if (awaits_responses(r->progress) && now < r->seal_deadline_ms &&
        (!limits_wait || now < r->grace_end_ms))
        return false;
    if (unsealed != NULL)
        *err = no_quorum(r, *unsealed, true, msg);
    return true;
}

/* The link that holds up the seals, or that did so last. Requires the lock. */
static struct link *slowest_link(const struct progress *progress)
{
    for (uint32_t i = 0; i < progress->link_count; i++)
        if (progress->links[i].in_flight > 0 && progress->links[i].err == 0 &&
            (progress->links[i].speed != SLOW || progress->awaited >= SLOW))
            return &progress->links[i];
    return &progress->links[progress->last_link];
}

bool replicator_poll(struct replicator *replicator, void (*wake)(void *data), void *data, int *err,
                     struct tg_errmsg *msg)
{
    struct progress *progress = replicator->progress;

    pthread_mutex_lock(&progress->lock);
    TG_CHECK(replicator->seal_buckets != NULL && progress->waker.wake == NULL);
    const bool decided = decide_seals(replicator, err, msg);
    if (replicator->seal_count > 0)
        note_wait(replicator, slowest_link(progress), replicator->seals_sent_us / 1000, !decided);
    if (!decided)
        progress->waker = (struct waker){wake, data};
    pthread_mutex_unlock(&progress->lock);
    return decided;
}

void replicator_wake(struct replicator *replicator)
{
    pthread_mutex_lock(&replicator->progress->lock);
    unlock_and_wake(replicator->progress);
}

bool replicator_needs_repair(const struct replicator *replicator)
{
    /* Other nodes still reach the replicas that this one could not, so no repair is urgent. */
    if (peer_monitor_state(replicator->progress->monitor, replicator->options.node).is_cut)
        return false;
    pthread_mutex_lock(&replicator->progress->lock);
    const bool needs_repair = !has_quorums(replicator, UNRESPONSIVE, true);
    pthread_mutex_unlock(&replicator->progress->lock);
    return needs_repair;
}

bool replicator_has_quorum(const struct replicator *replicator)
{
    pthread_mutex_lock(&replicator->progress->lock);
    const bool has_quorum = find_below_quorum(replicator, true) == NULL;
    pthread_mutex_unlock(&replicator->progress->lock);
    return has_quorum;
}

uint8_t replicator_sealed(const struct replicator *replicator, uint32_t i)
{
    struct progress *progress = replicator->progress;

    TG_CHECK(i < replicator->seal_count);
    pthread_mutex_lock(&progress->lock);
    uint8_t sealed = progress->sealed[replicator->seal_buckets[i]];
    pthread_mutex_unlock(&progress->lock);
    return sealed;
}
