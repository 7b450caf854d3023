/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the clones requested by the leader. */
#include "participant/storage/repair/cloner.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/thread_pool.h"
#include "participant/storage/repair/tablet_verify.h"

enum work_state { WORK_FREE, WORK_ACTIVE, WORK_FINISHED };

struct work {
    struct thread_pool_item item;
    struct cloner *cloner;
    enum work_state state;
    uint64_t sequence; /* when it finished; the oldest result is evicted first */
    struct msg_clone request;
    struct clone_tablet *clone; /* while it runs */
    struct msg_clone_reply reply;
};

struct cloner {
    struct cloner_options options;
    struct throttle throttle;
    atomic_bool stop;
    atomic_uint_fast64_t rounds;
    atomic_uint_fast64_t bytes;
    atomic_uint_fast64_t snapshots, range_repairs;
    struct thread_pool *pool;
    pthread_mutex_t lock; /* protects everything below */
    uint64_t last_sequence;
    struct work slots[CLONER_WORK_MAX];
    struct unfinished {
        tablet_id tablet;
        uint64_t expires_ms;
        struct snapshot_copy *copy; /* NULL: unused */
    } unfinished[CLONER_UNFINISHED_MAX];
    struct recent {
        tablet_id tablet;
        uint64_t ms;
    } recent[CLONER_RECENT_MAX]; /* last request per tablet; tablet 0: unused */
    uint64_t evicted_ms;         /* newest timestamp evicted from `recent` */
};

/* ---- the table of rounds; requires the lock ---- */

static struct work *find_work(struct cloner *cloner, tablet_id tablet)
{
    for (unsigned i = 0; i < CLONER_WORK_MAX; i++)
        if (cloner->slots[i].state != WORK_FREE && cloner->slots[i].request.tablet == tablet)
            return &cloner->slots[i];
    return NULL;
}

static struct work *oldest(struct cloner *cloner, enum work_state state)
{
    struct work *found = NULL;

    for (unsigned i = 0; i < CLONER_WORK_MAX; i++) {
        struct work *work = &cloner->slots[i];

        if (work->state == state && (found == NULL || work->sequence < found->sequence))
            found = work;
    }
    return found;
}

static void run_work(void *data);

static void begin_work(struct cloner *cloner, struct work *work, const struct msg_clone *message)
{
    TG_CHECK(work->state != WORK_ACTIVE);
    *work = (struct work){.item = {.run = run_work, .data = work},
                          .cloner = cloner,
                          .state = WORK_ACTIVE,
                          .request = *message};
    /* Cannot fail: the threads are running, and the queue is as large as the table of rounds. */
    int err = thread_pool_submit(cloner->pool, &work->item);
    TG_CHECK(err == 0);
}

static void record_request(struct cloner *cloner, tablet_id tablet)
{
    struct recent *slot = &cloner->recent[0];

    for (unsigned i = 0; i < CLONER_RECENT_MAX && slot->tablet != tablet; i++) {
        struct recent *recent = &cloner->recent[i];

        if (recent->tablet == tablet || recent->ms < slot->ms)
            slot = recent;
    }
    if (slot->tablet != 0 && slot->tablet != tablet && slot->ms > cloner->evicted_ms)
        cloner->evicted_ms = slot->ms;
    *slot = (struct recent){.tablet = tablet, .ms = clock_monotonic_ms(cloner->options.clock)};
}

bool cloner_requested_since(struct cloner *cloner, tablet_id tablet, uint64_t since_ms)
{
    pthread_mutex_lock(&cloner->lock);
    bool requested = cloner->evicted_ms >= since_ms && cloner->evicted_ms > 0;
    for (unsigned i = 0; i < CLONER_RECENT_MAX && !requested; i++)
        requested = cloner->recent[i].tablet == tablet && cloner->recent[i].ms >= since_ms;
    pthread_mutex_unlock(&cloner->lock);
    return requested;
}

int cloner_request(struct cloner *cloner, const struct msg_clone *message,
                   struct msg_clone_reply *reply)
{
    int err = 0;

    memset(reply, 0, sizeof *reply);
    if (atomic_load(&cloner->stop))
        return TG_CLOSED;
    pthread_mutex_lock(&cloner->lock);
    record_request(cloner, message->tablet);
    struct work *work = find_work(cloner, message->tablet);
    if (work == NULL) {
        work = oldest(cloner, WORK_FREE);
        if (work == NULL)
            work = oldest(cloner, WORK_FINISHED);
        if (work == NULL)
            err = TG_BUSY;
        else
            begin_work(cloner, work, message);
    } else if (work->state == WORK_FINISHED && work->request.round != message->round) {
        begin_work(cloner, work, message);
    } else if (work->state != WORK_FINISHED && work->request.replace == message->replace &&
               work->request.loss_generation == message->loss_generation) {
        work->request.round = message->round; /* a new leader requested the same work */
    }
    if (err == 0) {
        *reply = work->reply;
        if (work->clone != NULL)
            reply->bytes = atomic_load(&work->clone->bytes);
    }
    pthread_mutex_unlock(&cloner->lock);
    return err;
}

/* ---- interrupted snapshot clones ---- */

/* Removes the entry of `tablet`, or if that is 0, one that has expired by `now_ms`. */
static struct unfinished take_unfinished(struct cloner *cloner, tablet_id tablet, uint64_t now_ms)
{
    struct unfinished found = {0};

    pthread_mutex_lock(&cloner->lock);
    for (unsigned i = 0; i < CLONER_UNFINISHED_MAX && found.copy == NULL; i++) {
        struct unfinished *entry = &cloner->unfinished[i];

        if (tablet != 0 ? entry->tablet == tablet : entry->expires_ms <= now_ms) {
            found = *entry;
            entry->copy = NULL;
        }
    }
    pthread_mutex_unlock(&cloner->lock);
    return found;
}

static void keep_unfinished(struct cloner *cloner, tablet_id tablet, struct snapshot_copy *copy)
{
    uint64_t expires_ms = clock_monotonic_ms(cloner->options.clock) + CLONER_UNFINISHED_MS;

    pthread_mutex_lock(&cloner->lock);
    for (unsigned i = 0; i < CLONER_UNFINISHED_MAX && copy != NULL; i++) {
        if (cloner->unfinished[i].copy == NULL) {
            cloner->unfinished[i] = (struct unfinished){tablet, expires_ms, copy};
            copy = NULL;
        }
    }
    pthread_mutex_unlock(&cloner->lock);
    clone_tablet_abandon(cloner->options.store, tablet, copy);
}

static void expire_unfinished(struct cloner *cloner, uint64_t now_ms)
{
    struct unfinished expired;

    while ((expired = take_unfinished(cloner, 0, now_ms)).copy != NULL)
        clone_tablet_abandon(cloner->options.store, expired.tablet, expired.copy);
}

/* ---- threads ---- */

static void run_round(struct cloner *cloner, struct clone_tablet *clone,
                      struct msg_clone_reply *reply)
{
    struct tg_errmsg msg = {0};
    version_t known = corruption_list_find(cloner->options.corruption, clone->request.tablet);
    struct clone_result end = {0};

    /* The leader ignores reports from a replica that is already lagging at an earlier version. */
    if (known != 0 && (clone->request.check_from == 0 || known < clone->request.check_from))
        clone->request.check_from = known;
    clone->unfinished = take_unfinished(cloner, clone->request.tablet, 0).copy;
    int err = clone_tablet_run(clone, &end, &msg);
    keep_unfinished(cloner, clone->request.tablet, clone->unfinished);

    *reply = (struct msg_clone_reply){.state = err == 0 ? CLONE_DONE : CLONE_FAILED,
                                      .bound = end.bound,
                                      .expired = end.expired,
                                      .corrupt = end.corrupt,
                                      .verified = end.verified,
                                      .chain = end.chain,
                                      .bytes = atomic_load(&clone->bytes),
                                      .err = err};
    if (err != 0) {
        reply->damage = clone->damage;
        snprintf(reply->reason, sizeof reply->reason, "%.*s", (int)sizeof reply->reason - 1,
                 msg.text);
        log_warn("clone", "failed tablet=%lu source=%u last=%lu error=%s reason=%s",
                 clone->request.tablet, clone->request.source, end.bound, tg_err_name(err),
                 log_quote(msg.text));
    } else {
        version_t removed =
            corruption_list_remove(cloner->options.corruption, clone->request.tablet, end.repaired);

        /* What was found during the round may or may not have been repaired by it. */
        if (removed != 0 && removed != known)
            tablet_set_suspect(clone->tablets, clone->request.tablet);
        log_info("clone", "done tablet=%lu source=%u last=%lu bytes=%lu", clone->request.tablet,
                 clone->request.source, end.bound, reply->bytes);
    }
    atomic_fetch_add(&cloner->rounds, err == 0);
    atomic_fetch_add(&cloner->snapshots, clone->took_snapshot);
    atomic_fetch_add(&cloner->range_repairs, clone->rebuilt_runs);
    atomic_fetch_add(&cloner->bytes, reply->bytes);
}

static void init_clone(struct cloner *cloner, struct clone_tablet *clone)
{
    memset(clone, 0, sizeof *clone);
    clone->store = cloner->options.store;
    clone->tablets = cloner->options.tablets;
    clone->clock = cloner->options.clock;
    clone->throttle = &cloner->throttle;
    clone->calls = &cloner->options.calls;
    clone->stop = &cloner->stop;
}

static void run_work(void *data)
{
    struct work *work = data;
    struct cloner *cloner = work->cloner;
    struct clone_tablet clone;
    struct msg_clone_reply reply;

    if (atomic_load(&cloner->stop))
        return;
    init_clone(cloner, &clone);
    pthread_mutex_lock(&cloner->lock);
    TG_CHECK(work->state == WORK_ACTIVE && work->clone == NULL);
    clone.request = work->request;
    work->clone = &clone;
    pthread_mutex_unlock(&cloner->lock);
    run_round(cloner, &clone, &reply);
    pthread_mutex_lock(&cloner->lock);
    work->clone = NULL;
    work->reply = reply;
    work->state = WORK_FINISHED;
    work->sequence = ++cloner->last_sequence;
    pthread_mutex_unlock(&cloner->lock);
}

/* Verifies a tablet after a failed read. Returns false if the corruption list refuses the finding,
 * in which case the tablet stays suspect. */
static bool check_suspect(struct cloner *cloner, tablet_id tablet)
{
    struct clone_tablet clone;
    struct verifier verifier = {cloner->options.store, cloner->options.tablets, clone_progress,
                                &clone, 0};
    version_t corrupt;
    uint32_t generation = corruption_list_generation(cloner->options.corruption, tablet);

    init_clone(cloner, &clone);
    int err = tablet_verify(&verifier, tablet, 0, UINT64_MAX, &corrupt, &clone.damage);
    if (corrupt != 0) /* a clone may have replaced the data meanwhile */
        err = tablet_verify(&verifier, tablet, corrupt, UINT64_MAX, &corrupt, &clone.damage);
    if (err != 0)
        log_warn("clone", "verify_failed tablet=%lu error=%s", tablet, tg_err_name(err));
    if (corrupt == 0)
        return true;
    log_error("clone", "corruption_found tablet=%lu version=%lu", tablet, corrupt);
    if (corruption_list_add(cloner->options.corruption, tablet, corrupt, generation) == 0)
        return true;
    tablet_set_suspect(cloner->options.tablets, tablet);
    return false;
}

static uint64_t on_idle(void *data)
{
    struct cloner *cloner = data;
    tablet_id suspect = tablet_set_take_suspect(cloner->options.tablets);

    expire_unfinished(cloner, clock_monotonic_ms(cloner->options.clock));
    return suspect != 0 && check_suspect(cloner, suspect) ? 0 : CLONER_IDLE_MS;
}

struct cloner *cloner_open(const struct cloner_options *options)
{
    struct cloner *c = tg_must_calloc(1, sizeof *c);
    const struct thread_pool_options pool_options = {.threads_min = CLONER_THREADS,
                                                     .threads_max = CLONER_THREADS,
                                                     .queue_max = CLONER_WORK_MAX,
                                                     .on_idle = on_idle,
                                                     .data = c};

    c->options = *options;
    throttle_init(&c->throttle, options->clock, options->bytes_per_s);
    pthread_mutex_init(&c->lock, NULL);
    /* Requests may depend on a repair, so it stays in the pool's account, which never waits. */
    c->pool = thread_pool_open(&pool_options, store_memory(options->store));
    return c;
}

void cloner_close(struct cloner *cloner)
{
    if (cloner == NULL)
        return;
    atomic_store(&cloner->stop, true);
    thread_pool_close(cloner->pool);
    expire_unfinished(cloner, UINT64_MAX);
    throttle_close(&cloner->throttle);
    pthread_mutex_destroy(&cloner->lock);
    free(cloner);
}

uint64_t cloner_rounds(const struct cloner *cloner)
{
    return atomic_load(&cloner->rounds);
}

uint64_t cloner_bytes(const struct cloner *cloner)
{
    return atomic_load(&cloner->bytes);
}

uint64_t cloner_snapshots(const struct cloner *cloner)
{
    return atomic_load(&cloner->snapshots);
}

uint64_t cloner_range_repairs(const struct cloner *cloner)
{
    return atomic_load(&cloner->range_repairs);
}
