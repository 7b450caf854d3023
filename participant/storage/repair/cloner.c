/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the clones requested by the leader. */
#include "participant/storage/repair/cloner.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/activity.h"
#include "common/base/check.h"
#include "common/base/hash.h"
#include "common/base/log.h"
#include "common/base/quarantine.h"
#include "common/base/thread_pool.h"
#include "participant/storage/repair/clone_staged.h"
#include "participant/storage/repair/tablet_verify.h"

enum work_state { WORK_QUEUED, WORK_RUNNING, WORK_FINISHED };

/* The lowest runs first. A repair that has begun ends before others begin. */
enum work_priority {
    PRIORITY_NO_QUORUM,   /* loads wait for the replica */
    PRIORITY_CATCHING_UP, /* loads write to it again, so this is its last round */
    PRIORITY_LATER_ROUND, /* an earlier round has succeeded */
    PRIORITY_FIRST_ROUND,
    PRIORITIES
};

enum { ALONE_WORKERS = CLONER_THREADS + 1 + CLONER_SMALL, WORKERS = ALONE_WORKERS + CLONER_GROUPS };
enum { POOL_ITEMS = WORKERS + 1 /* the workers, and one round of MSG_CLONE_STAGED */ };

/* A tablet's latest round. */
struct work {
    tablet_id tablet;
    enum work_state state;
    enum work_priority priority;
    uint64_t round; /* as the current leader knows it */
    uint64_t finished_ms;
    bool awaits_staged;        /* the running round of MSG_CLONE_STAGED has its tablet */
    struct clone_tablet clone; /* belongs to a worker while it runs */
    struct msg_clone_reply reply;
    UT_hash_handle hh;
};

/* Runs one round, or one page of rounds that share it. */
struct worker {
    struct thread_pool_item item;
    struct cloner *cloner;
    node_id source; /* of a shared page, or 0 */
    uint32_t count; /* 0: idle */
    bool yields;    /* to loads */
    struct work *works[CLONE_TABLETS_MAX];
};

/* The latest round of MSG_CLONE_STAGED. While it runs, only its thread uses `clone` and `reply`. */
struct staged_work {
    struct thread_pool_item item;
    bool is_running;
    struct msg_clone_staged request; /* owned */
    bool skipped[CLONE_STAGED_MAX];  /* a clone of the tablet was there first */
    struct clone_tablet clone;
    struct msg_clone_staged_reply reply;
};

struct cloner {
    struct cloner_options options;
    struct throttle throttle;
    atomic_bool stop;
    struct cloner_totals totals;
    struct thread_pool *pool;
    pthread_mutex_t lock; /* protects everything below */
    struct work *works;   /* by tablet; iterates in the order of queueing */
    struct worker workers[WORKERS];
    struct staged_work staged;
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

static void remove_work(struct cloner *cloner, struct work *work)
{
    HASH_DEL(cloner->works, work);
    free(work);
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

static bool is_copying_staged(const struct staged_work *staged, tablet_id tablet)
{
    for (uint32_t i = 0; staged->is_running && i < staged->request.count; i++)
        if (staged->request.rowsets[i].tablet == tablet && !staged->skipped[i])
            return true;
    return false;
}

/* Returns NULL if the table is full of unfinished rounds. */
static struct work *add_work(struct cloner *cloner, const struct msg_clone *message)
{
    struct work *work = cloner->works;

    if (HASH_COUNT(cloner->works) == CLONER_WORK_MAX) {
        while (work != NULL && work->state != WORK_FINISHED)
            work = work->hh.next;
        if (work == NULL)
            return NULL;
        remove_work(cloner, work);
    }
    work = tg_must_calloc(1, sizeof *work);
    work->tablet = message->tablet;
    work->awaits_staged = is_copying_staged(&cloner->staged, message->tablet);
    init_clone(cloner, &work->clone);
    work->clone.request = *message;
    /* The leader holds back the clones of a table. If pages with several tables have crashed nodes, each
     * tablet is cloned alone, so that a further crash names its table. */
    const struct activity shared_page = activity_of_tablet(ACTIVITY_CLONE, 0, 0);
    if (!clone_tablet_can_share(message) || quarantine_covers(&shared_page) ||
        corruption_list_find(cloner->options.corruption, message->tablet) != 0)
        work->clone.stage = CLONE_ALONE;
    HASH_ADD(hh, cloner->works, tablet, sizeof work->tablet, work);
    return work;
}

static bool can_take(const struct cloner *cloner, const struct worker *worker,
                     const struct work *work)
{
    const ptrdiff_t index = worker - cloner->workers;
    const node_id source = work->clone.request.source;

    if (work->awaits_staged)
        return false;
    if (index < ALONE_WORKERS)
        return work->clone.stage == CLONE_ALONE && worker->count == 0 &&
               (index < CLONER_THREADS ||
                (index == CLONER_THREADS ? work->priority <= PRIORITY_CATCHING_UP
                                         : work->clone.request.small));
    if (work->clone.stage != CLONE_SHARING)
        return false;
    for (const struct worker *other = cloner->workers; other < cloner->workers + WORKERS; other++)
        if (other->count > 0 && (other == worker) != (other->source == source))
            return false;
    return worker->count < CLONE_TABLETS_MAX;
}

static struct activity activity_of(const struct worker *worker)
{
    table_id table = worker->count > 0 ? worker->works[0]->clone.request.table : 0;

    for (uint32_t i = 1; i < worker->count; i++)
        if (worker->works[i]->clone.request.table != table)
            table = 0;
    return activity_of_tablet(ACTIVITY_CLONE, table,
                              worker->count == 1 ? worker->works[0]->tablet : 0);
}

static void run_worker(void *data);

static void start_workers(struct cloner *cloner)
{
    for (struct worker *worker = cloner->workers; worker < cloner->workers + WORKERS; worker++) {
        if (worker->count > 0 || atomic_load(&cloner->stop))
            continue;
        for (enum work_priority priority = 0; priority < PRIORITIES; priority++) {
            for (struct work *work = cloner->works; work != NULL; work = work->hh.next) {
                if (work->state != WORK_QUEUED || work->priority != priority ||
                    !can_take(cloner, worker, work))
                    continue;
                work->state = WORK_RUNNING;
                worker->source =
                    work->clone.stage == CLONE_SHARING ? work->clone.request.source : 0;
                worker->works[worker->count++] = work;
            }
        }
        worker->cloner = cloner;
        worker->yields = worker->count > 0 && worker->works[0]->priority == PRIORITY_FIRST_ROUND &&
                         HASH_COUNT(cloner->works) > CLONER_YIELD_ROUNDS;
        worker->item = (struct thread_pool_item){
            .run = run_worker, .data = worker, .activity = activity_of(worker)};
        /* Some threads always run, and the queue has room for every worker. */
        int err = worker->count > 0 ? thread_pool_submit(cloner->pool, &worker->item) : 0;
        TG_CHECK(err == 0 || atomic_load(&cloner->stop));
    }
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

static void request_one(struct cloner *cloner, const struct msg_clone *message,
                        struct msg_clone_reply *reply)
{
    struct work *work;

    record_request(cloner, message->tablet);
    HASH_FIND(hh, cloner->works, &message->tablet, sizeof message->tablet, work);
    if (work != NULL && work->state != WORK_RUNNING && work->round != message->round) {
        remove_work(cloner, work);
        work = NULL;
    }
    if (work == NULL && (work = add_work(cloner, message)) == NULL) {
        reply->err = TG_BUSY;
        return;
    }
    if (work->clone.request.replace == message->replace &&
        work->clone.request.loss_generation == message->loss_generation)
        work->round = message->round; /* a new leader may have requested the same work */
    work->priority = message->urgent            ? PRIORITY_NO_QUORUM
                     : message->catching_up     ? PRIORITY_CATCHING_UP
                     : message->check_from == 0 ? PRIORITY_LATER_ROUND
                                                : PRIORITY_FIRST_ROUND;
    if (work->state == WORK_FINISHED)
        *reply = work->reply;
    reply->bytes = atomic_load(&work->clone.bytes);
    reply->corruption_seq = cloner->options.corruption->seq;
}

void cloner_request_all(struct cloner *cloner, const struct msg_clone *messages, uint32_t count,
                        struct msg_clone_reply *replies)
{
    pthread_mutex_lock(&cloner->lock);
    for (uint32_t i = 0; i < count; i++) {
        if (atomic_load(&cloner->stop))
            replies[i].err = TG_CLOSED;
        if (replies[i].err == 0)
            request_one(cloner, &messages[i], &replies[i]);
    }
    start_workers(cloner);
    pthread_mutex_unlock(&cloner->lock);
}

int cloner_request(struct cloner *cloner, const struct msg_clone *message,
                   struct msg_clone_reply *reply)
{
    memset(reply, 0, sizeof *reply);
    cloner_request_all(cloner, message, 1, reply);
    return reply->state == CLONE_RUNNING ? reply->err : 0;
}

/* ---- rowsets of precommitted transactions ---- */

static void run_staged(void *data)
{
    struct cloner *cloner = data;
    struct staged_work *staged = &cloner->staged;

    init_clone(cloner, &staged->clone);
    clone_staged_run(&staged->clone, &staged->request, staged->skipped, staged->reply.results);
    staged->reply.count = staged->request.count;
    atomic_fetch_add(&cloner->totals.bytes, atomic_load(&staged->clone.bytes));
    pthread_mutex_lock(&cloner->lock);
    staged->is_running = false;
    for (struct work *work = cloner->works; work != NULL; work = work->hh.next)
        work->awaits_staged = false;
    start_workers(cloner);
    pthread_mutex_unlock(&cloner->lock);
}

/* Requires the lock. */
static int start_staged(struct cloner *cloner, const struct msg_clone_staged *message)
{
    struct staged_work *staged = &cloner->staged;

    msg_clone_staged_close(&staged->request);
    *staged = (struct staged_work){.item = {.run = run_staged, .data = cloner}};
    record_copy(msg_clone_staged_record, message, &staged->request);
    for (uint32_t i = 0; i < message->count; i++) {
        const struct work *work;

        HASH_FIND(hh, cloner->works, &message->rowsets[i].tablet, sizeof(tablet_id), work);
        staged->skipped[i] = work != NULL && work->state != WORK_FINISHED;
    }
    staged->item.activity = activity_of_node(ACTIVITY_DAEMON, "precommit"); /* which asks for it */
    staged->is_running = thread_pool_submit(cloner->pool, &staged->item) == 0;
    return staged->is_running ? 0 : TG_CLOSED;
}

int cloner_request_staged(struct cloner *cloner, const struct msg_clone_staged *message,
                          struct msg_clone_staged_reply *reply)
{
    const struct staged_work *staged = &cloner->staged;
    int err = 0;

    memset(reply, 0, sizeof *reply);
    pthread_mutex_lock(&cloner->lock);
    if (atomic_load(&cloner->stop))
        err = TG_CLOSED;
    else if (staged->request.round != message->round || staged->request.epoch != message->epoch)
        err = staged->is_running ? TG_BUSY : start_staged(cloner, message);
    else if (!staged->is_running)
        *reply = staged->reply;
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
    const bool shared = clone->stage == CLONE_COPIED;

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
        if (removed != 0)
            tablet_set_suspect(clone->tablets, clone->request.tablet);
        if (!shared)
            log_info("clone", "done tablet=%lu source=%u last=%lu bytes=%lu", clone->request.tablet,
                     clone->request.source, end.bound, reply->bytes);
    }
    atomic_fetch_add(&cloner->totals.snapshots, clone->took_snapshot);
    atomic_fetch_add(&cloner->totals.range_repairs, clone->rebuilt_runs);
    atomic_fetch_add(&cloner->totals.bytes, reply->bytes);
}

static void run_shared_page(struct worker *worker)
{
    struct clone_tablet *clones[CLONE_TABLETS_MAX] = {0};
    struct tg_errmsg msg = {0};

    for (uint32_t i = 0; i < worker->count; i++)
        clones[i] = &worker->works[i]->clone;
    clone_tablets_advance(clones, worker->count, &msg);
    for (uint32_t i = 0; i < worker->count; i++)
        if (clones[i]->stage == CLONE_COPIED)
            run_round(worker->cloner, clones[i], &worker->works[i]->reply);
}

/* Fails the rounds that would each wait for a silent source in turn, so that the leader can choose
 * another. A round without a healthy source must still examine its replica. Requires the lock. */
static void fail_queued(struct cloner *cloner, node_id source, int err)
{
    for (struct work *work = cloner->works; work != NULL; work = work->hh.next) {
        if (work->state != WORK_QUEUED || work->clone.request.source != source ||
            !work->clone.request.trusted)
            continue;
        work->state = WORK_FINISHED;
        work->finished_ms = clock_monotonic_ms(cloner->options.clock);
        work->reply = (struct msg_clone_reply){
            .state = CLONE_FAILED,
            .err = err,
            .bound = tablet_set_last(cloner->options.tablets, work->tablet)};
        snprintf(work->reply.reason, sizeof work->reply.reason,
                 "could not copy from participant %u: %s", source, tg_strerror(err));
    }
}

static void run_worker(void *data)
{
    struct worker *worker = data;
    struct cloner *cloner = worker->cloner;
    struct clone_tablet *first = &worker->works[0]->clone;
    bool succeeded = false;

    if (worker->yields)
        throttle_sleep(throttle_until_turn_us(&cloner->throttle), &cloner->stop);
    if (atomic_load(&cloner->stop))
        return;
    if (worker->source != 0)
        run_shared_page(worker);
    else
        run_round(cloner, first, &worker->works[0]->reply);
    pthread_mutex_lock(&cloner->lock);
    for (uint32_t i = 0; i < worker->count; i++) {
        struct work *work = worker->works[i];

        work->state = work->reply.state == CLONE_RUNNING ? WORK_QUEUED : WORK_FINISHED;
        work->finished_ms = clock_monotonic_ms(cloner->options.clock);
        succeeded |= work->reply.state == CLONE_DONE;
    }
    if (clone_source_is_silent(first->source_err))
        fail_queued(cloner, first->request.source, first->source_err);
    /* The first may have filled the page. It goes last, so that it cannot keep the others waiting. */
    HASH_DEL(cloner->works, worker->works[0]);
    HASH_ADD(hh, cloner->works, tablet, sizeof(tablet_id), worker->works[0]);
    atomic_fetch_add(&cloner->totals.rounds, succeeded);
    worker->count = 0;
    start_workers(cloner);
    pthread_mutex_unlock(&cloner->lock);
}

static void expire_results(struct cloner *cloner, uint64_t now_ms)
{
    pthread_mutex_lock(&cloner->lock);
    for (struct work *work = cloner->works, *next; work != NULL; work = next) {
        next = work->hh.next;
        if (work->state == WORK_FINISHED && work->finished_ms + CLONER_RESULT_MS <= now_ms)
            remove_work(cloner, work);
    }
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
    if (err != 0 && err != TG_CANCELED)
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
    expire_results(cloner, clock_monotonic_ms(cloner->options.clock));
    if (suspect == 0)
        return CLONER_IDLE_MS;
    const struct activity work =
        tablet_set_activity(cloner->options.tablets, ACTIVITY_SCRUB, suspect);
    bool is_checked = true; /* after a quarantine, the scrubber checks the tablet */

    if (!quarantine_covers(&work))
        RUN_ACTIVITY(work, is_checked = check_suspect(cloner, suspect));
    return is_checked ? 0 : CLONER_IDLE_MS;
}

struct cloner *cloner_open(const struct cloner_options *options)
{
    struct cloner *c = tg_must_calloc(1, sizeof *c);
    const struct thread_pool_options pool_options = {.threads_min = CLONER_THREADS,
                                                     .threads_max = POOL_ITEMS,
                                                     .queue_max = POOL_ITEMS,
                                                     .on_idle = on_idle,
                                                     .data = c};

    c->options = *options;
    throttle_init(&c->throttle, options->clock, options->bytes_per_s);
    if (options->bytes_per_s == 0)
        throttle_yield_to_loads(&c->throttle, options->store);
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
    while (cloner->works != NULL)
        remove_work(cloner, cloner->works);
    msg_clone_staged_close(&cloner->staged.request);
    throttle_close(&cloner->throttle);
    pthread_mutex_destroy(&cloner->lock);
    free(cloner);
}

const struct cloner_totals *cloner_totals(const struct cloner *cloner)
{
    return &cloner->totals;
}
