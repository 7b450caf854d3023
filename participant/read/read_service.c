/* SPDX-License-Identifier: Apache-2.0 */
/* Read resolution and scheduling.
 *
 * Slow clients can occupy every thread of the main pool. So that small reads still complete, the
 * express pool steals reads from the main pool's queue. Its threads never wait for a client: if the
 * output exceeds one chunk, it is discarded and the read queues again, for the main pool only.
 *
 * Waking a thread costs about as much as a get, so gets go to a thread in batches. Those that arrive
 * while one is running form the next, unless they are many or it is slow. A batch never waits for a
 * client or a peer. A get that would, or that the batch has no time for, is scheduled like any other
 * read. A batch too small to pay for the thread runs on the loop, if its gets are likely to be fast. */
#include "participant/read/read_service.h"

#include <utlist.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/thread_pool.h"
#include "common/proto/message.h"
#include "participant/read/feed.h"
#include "participant/read/get_speed.h"
#include "participant/read/point_cache.h"

enum {
    RESOLVE_TIMEOUT_MS = 10000,
    STALE_POINTS_MAX = 8,
    POINT_EXPANSION = 4, /* estimated decoded bytes per encoded byte */
    POLL_MS = 100,
    EXPRESS_THREADS = 2,
    BATCH_GETS_MAX = 16,
    LOOP_GETS_MAX = 4, /* a busy loop forms larger batches, and so uses the other cores */
    BATCH_WAIT_MS = 2,
    BATCH_US = 1000, /* gets that wait for the disk are better run in parallel */
    STACK_BYTES = 1024 * 1024
};

struct read_service {
    struct loop *loop;
    struct leader_client *leader;
    struct table_reader_context context;
    struct read_pins *pins;
    struct thread_pool *main_pool;
    struct thread_pool *express_pool;
    struct thread_pool_job express_work; /* steals one read */
    atomic_bool express_queued;
    atomic_uint refs; /* the owner, each batch, and turn_end while it is armed */
    struct loop_turn_hook turn_end;
    struct read_job *resolved; /* in this turn; loop only */
    struct read_job *gets;     /* that wait for a batch; loop only */
    unsigned get_count;
    struct batch *running;     /* the batch that they wait for, or NULL */
    struct point_cache points; /* loop only */
    struct get_speed speed;    /* loop only */
};

/* Owned by the loop until it is submitted to a pool. */
struct read_job {
    struct read_service *service;
    struct memory_budget *memory; /* the service's, which the job may outlive */
    const struct read_request *request;
    struct read_sink sink;
    read_done *done;
    struct msg_read_point_reply point;
    struct cached_point *cached; /* if set, owns the point's memory */
    size_t point_bytes;          /* charged for it, also while the read is queued */
    uint64_t asked_us;
    struct read_pins_entry pin;
    struct msg_read_database_reply database; /* replaces the point in the feed of a database */
    struct read_pins_entry *table_pins;      /* parallel to its tables; owned */
    struct read_snapshot *snapshot;          /* if set, takes the point and the pin */
    unsigned stale_points;
    struct loop_timer *poll_timer; /* exists only between polls */
    uint64_t poll_deadline_ms;
    struct thread_pool_job work;
    bool express;
    bool blocked;
    bool succeeded, fast; /* in a batch */
    struct buf rest;
    struct read_job *prev, *next;
};

struct batch {
    struct read_service *service;
    struct loop_timer *timer; /* ends the wait for it; created when the first get waits */
    struct read_job *jobs;
    struct thread_pool_job work;
    struct loop_call post;
};

static void discard_database(struct read_job *job)
{
    if (job->database.table_count == 0)
        return;
    for (uint32_t i = 0; job->table_pins != NULL && i < job->database.table_count; i++)
        read_pins_release(&job->table_pins[i]);
    free(job->table_pins);
    job->table_pins = NULL;
    msg_read_database_reply_close(&job->database);
}

static void discard_point(struct read_job *job)
{
    if (job->point_bytes > 0)
        (void)memory_budget_resize(job->memory, job->sink.user, &job->point_bytes, 0);
    discard_database(job);
    if (job->cached != NULL)
        point_cache_release(job->cached);
    else
        msg_read_point_reply_close(&job->point);
    job->cached = NULL;
    msg_read_point_reply_init(&job->point);
}

static void finish(struct read_job *job, int err, const char *message)
{
    TG_CHECK(job->poll_timer == NULL && !job->blocked);
    read_pins_release(&job->pin);
    discard_database(job);
    job->done(job->sink.data, err, message[0] != 0 ? message : tg_strerror(err), &job->rest);
    buf_close(&job->rest);
    discard_point(job);
    free(job);
}

/* ---- Scheduling ---- */

static void enqueue(struct read_job *job, void (*run)(void *data))
{
    job->express = false;
    job->work.run = run;
    int err = thread_pool_submit(job->service->main_pool, &job->work);
    if (err != 0)
        finish(job, err, err == TG_BUSY ? "too many reads are waiting; retry later" : "");
}

static int run_read(struct read_job *job, bool *overflow, struct tg_errmsg *msg)
{
    const struct table_reader_context *context = &job->service->context;
    const struct read_request *request = job->request;

    if (request->kind != READ_CHANGES)
        return read_output_run(context, request, &job->point, &job->sink, &job->rest, overflow,
                               msg);
    if (!request->of_database)
        return feed_run_table(context, request, &job->point, &job->sink, &job->rest, overflow, msg);
    return feed_run_database(context, request, &job->database, &job->sink, &job->rest, overflow,
                             msg);
}

static void execute(void *data)
{
    struct read_job *job = data;
    struct tg_errmsg msg = {{0}};
    bool overflow = false;
    struct read_memory memory =
        read_memory_begin(&job->service->context, job->sink.user, job->sink.stop, !job->express);
    int err = run_read(job, job->express ? &overflow : NULL, &msg);

    if (err == 0 && !job->express && job->sink.drain != NULL)
        err = job->sink.drain(job->sink.data);
    read_memory_end(memory, err, &msg);
    if (overflow || (job->express && err == TG_NOMEM))
        enqueue(job, execute);
    else
        finish(job, err, msg.text);
}

/* Marks the queued reads that the express pool has not tried yet. */
static void execute_stealable(void *data)
{
    execute(data);
}

static void wake_express(struct read_service *service)
{
    /* Fails only during close, when the main pool runs whatever is left. */
    if (!atomic_exchange(&service->express_queued, true))
        (void)thread_pool_submit(service->express_pool, &service->express_work);
}

static void run_express(void *data)
{
    struct read_service *service = data;

    atomic_store(&service->express_queued, false);
    struct thread_pool_job *work = thread_pool_steal(service->main_pool, execute_stealable);
    if (work == NULL)
        return;
    wake_express(service); /* more may be waiting */
    struct read_job *job = work->data;
    job->express = true;
    execute(job);
}

static void schedule(struct read_job *job)
{
    struct read_service *service = job->service;

    /* A stopped read must not use the pools, which may be closed. */
    if (atomic_load(job->sink.stop)) {
        finish(job, TG_CANCELED, "");
    } else if (thread_pool_try_run(service->main_pool, &job->work) != 0) {
        enqueue(job, execute_stealable);
        wake_express(service);
    }
}

bool read_job_set_blocked(struct read_job *job, bool blocked)
{
    TG_CHECK(!job->express && !loop_is_current_thread(job->service->loop));
    if (blocked != job->blocked)
        thread_pool_set_blocked(job->service->main_pool, blocked);
    job->blocked = blocked;
    return thread_pool_is_exhausted(job->service->main_pool) ||
           memory_budget_is_contended(job->memory);
}

/* ---- Batches ---- */

static struct read_job *pop(struct read_job **jobs)
{
    struct read_job *job = *jobs;

    if (job != NULL)
        DL_DELETE(*jobs, job);
    return job;
}

static void release(struct read_service *service)
{
    if (atomic_fetch_sub(&service->refs, 1) != 1)
        return;
    point_cache_clear(&service->points);
    free(service);
}

static void arm_turn_end(struct read_service *service)
{
    if (!service->turn_end.armed)
        atomic_fetch_add(&service->refs, 1);
    loop_turn_hook_arm(service->loop, &service->turn_end);
}

static void stop_waiting(void *data)
{
    struct batch *batch = data;

    if (batch->service->running != batch)
        return;
    batch->service->running = NULL;
    arm_turn_end(batch->service);
}

static void end_batch(struct loop_call *post)
{
    struct batch *batch = post->data;

    stop_waiting(batch);
    for (struct read_job *job; (job = pop(&batch->jobs)) != NULL;) {
        get_speed_record(&batch->service->speed, job->point.table, job->fast);
        if (job->succeeded)
            finish(job, 0, "");
        else
            schedule(job);
    }
    loop_timer_close(batch->timer);
    release(batch->service);
    free(batch);
}

static void run_gets(struct batch *batch)
{
    struct table_reader_context local = batch->service->context;
    uint64_t now_us = clock_monotonic_us(clock_system());
    const uint64_t deadline_us = now_us + BATCH_US;

    struct read_memory memory = read_memory_begin(&local, 0, NULL, false);

    local.peers = NULL;
    for (struct read_job *job = batch->jobs; job != NULL && now_us <= deadline_us;
         job = job->next) {
        struct tg_errmsg ignored = {{0}};
        const uint64_t began_us = now_us;
        bool overflow = false;

        job->succeeded = read_output_run(&local, job->request, &job->point, &job->sink, &job->rest,
                                         &overflow, &ignored) == 0;
        now_us = clock_monotonic_us(clock_system());
        job->fast = now_us - began_us <= GET_FAST_US;
    }
    read_memory_end(memory, 0, NULL);
}

static void run_batch(void *data)
{
    struct batch *batch = data;

    run_gets(batch);
    loop_post(batch->service->loop, &batch->post);
}

static void start_batch(struct read_service *service)
{
    struct batch *batch = tg_must_malloc(sizeof *batch);
    bool active = false, on_loop = service->get_count <= LOOP_GETS_MAX;

    *batch = (struct batch){.service = service,
                            .jobs = service->gets,
                            .work = {.run = run_batch, .data = batch},
                            .post = {.run = end_batch, .data = batch}};
    atomic_fetch_add(&service->refs, 1);
    service->gets = NULL;
    service->get_count = 0;
    for (const struct read_job *job = batch->jobs; job != NULL; job = job->next) {
        active = active || !atomic_load(job->sink.stop);
        on_loop = on_loop && get_speed_is_fast(&service->speed, job->point.table);
    }
    if (active && !on_loop &&
        (thread_pool_try_run(service->express_pool, &batch->work) == 0 ||
         thread_pool_try_run(service->main_pool, &batch->work) == 0)) {
        service->running = batch;
        return;
    }
    if (active && on_loop)
        run_gets(batch);
    end_batch(&batch->post);
}

/* Returns false if gets cannot wait for the batch. */
static bool wait_for(struct batch *batch)
{
    if (batch != NULL && batch->timer == NULL &&
        (batch->timer = loop_timer_open(batch->service->loop, stop_waiting, batch)) != NULL)
        loop_timer_start(batch->timer, BATCH_WAIT_MS, 0);
    return batch != NULL && batch->timer != NULL;
}

/* They may be slow, and must not delay a batch of gets or the loop. A row TTL is a condition too, and
 * any condition is compared with the expressions of the indexes. */
static bool binds_expressions(const struct read_job *job)
{
    return job->request->where.root != NULL ||
           (job->point.schema.ttl.column != 0 && job->point.indexes.count > 0);
}

static void on_turn_end(struct loop_turn_hook *hook)
{
    struct read_service *service = hook->data;

    for (struct read_job *job; (job = pop(&service->resolved)) != NULL;) {
        if (job->request->kind != READ_GET || binds_expressions(job)) {
            schedule(job);
            continue;
        }
        DL_APPEND(service->gets, job);
        if (++service->get_count == BATCH_GETS_MAX)
            start_batch(service);
    }
    if (service->gets != NULL && !wait_for(service->running))
        start_batch(service);
    release(service);
}

static void schedule_after_turn(struct read_job *job)
{
    DL_APPEND(job->service->resolved, job);
    arm_turn_end(job->service);
}

/* ---- Resolution ---- */

static void resolve(struct read_job *job);

static void on_poll_timer(void *data)
{
    struct read_job *job = data;

    loop_timer_close(job->poll_timer);
    job->poll_timer = NULL;
    if (atomic_load(job->sink.stop))
        finish(job, TG_CANCELED, "");
    else
        resolve(job);
}

static bool should_poll(const struct read_job *job)
{
    return job->request->kind == READ_CHANGES && job->request->bound.at == READ_LATEST &&
           job->point.version <= job->point.after && job->database.table_count == 0 &&
           loop_now_ms(job->service->loop) < job->poll_deadline_ms;
}

static void poll_later(struct read_job *job)
{
    discard_point(job);
    job->poll_timer = loop_timer_open(job->service->loop, on_poll_timer, job);
    if (job->poll_timer == NULL)
        finish(job, TG_NOMEM, "");
    else
        loop_timer_start(job->poll_timer, POLL_MS, 0);
}

static bool pin(struct read_job *job)
{
    struct read_pins *pins = job->service->pins;
    bool with_history = job->request->kind == READ_CHANGES || job->request->include_deleted;

    if (!job->request->of_database)
        return read_pins_acquire(pins, &job->point, with_history,
                                 job->snapshot != NULL ? &job->snapshot->pin : &job->pin);
    if (job->database.table_count > 0)
        job->table_pins = tg_must_calloc(job->database.table_count, sizeof *job->table_pins);
    for (uint32_t i = 0; i < job->database.table_count; i++)
        if (!read_pins_acquire(pins, &job->database.tables[i].point, true, &job->table_pins[i]))
            return false;
    return true;
}

/* A point is stale only if a heartbeat response with a later epoch overtook it. */
static void pin_and_schedule(struct read_job *job)
{
    if (pin(job)) {
        if (job->snapshot != NULL) {
            job->snapshot->point = job->point;
            msg_read_point_reply_init(&job->point);
            finish(job, 0, "");
            return;
        }
        schedule_after_turn(job);
    } else if (++job->stale_points < STALE_POINTS_MAX) {
        discard_point(job);
        resolve(job);
    } else {
        finish(job, TG_STALE,
               "could not pin the version: the coordinator's responses are stale; retry later");
    }
}

static void describe(const struct read_job *job, struct msg_read_point *message)
{
    read_request_point(job->request, message);
    message->read_epoch = read_pins_epoch(job->service->pins);
    message->wants_lease = job->snapshot == NULL && !message->with_changes &&
                           (message->bound.at == READ_VERSION || message->bound.at == READ_TIME);
}

static void accept_point(struct read_job *job, size_t bytes)
{
    struct msg_read_point message;

    if (!memory_budget_resize(job->memory, job->sink.user, &job->point_bytes,
                              bytes * POINT_EXPANSION)) {
        struct tg_errmsg msg;

        finish(job, memory_budget_fail(job->memory, bytes * POINT_EXPANSION, &msg), msg.text);
        return;
    }
    describe(job, &message);
    if (message.wants_lease)
        job->cached =
            point_cache_add(&job->service->points, &message, &job->point, bytes, job->asked_us);
    pin_and_schedule(job);
}

static void on_resolved(void *data, const struct rpc_reply *reply)
{
    struct read_job *job = data;
    /* A token from a dropped table would skip the first versions of one recreated under its name. */
    bool of_database = job->request->of_database;
    table_id token_table = of_database ? 0 : job->request->token.id;
    db_id token_database = of_database ? job->request->token.id : 0;
    int err = reply->err;

    if (err == 0)
        err = of_database ? msg_read_database_reply_decode(reply->header, &job->database)
                          : msg_read_point_reply_decode(reply->header, &job->point);
    if (atomic_load(job->sink.stop))
        finish(job, TG_CANCELED, "");
    else if (err == TG_NOT_YET && token_table != 0)
        finish(job, err,
               "the token is ahead of the table; it may belong to another table or a dropped one");
    else if (err != 0)
        finish(job, err, reply->message);
    else if (token_table != 0 && token_table != job->point.table)
        finish(job, TG_INVALID,
               "the token belongs to another table or a dropped one; restart with after=earliest");
    else if (token_database != 0 && token_database != job->database.database)
        finish(
            job, TG_INVALID,
            "the token belongs to another database or a dropped one; restart with after=earliest");
    else if (should_poll(job))
        poll_later(job);
    else
        accept_point(job, reply->header.len);
}

static void resolve(struct read_job *job)
{
    struct leader_client *leader = job->service->leader;
    uint16_t type = job->request->of_database ? MSG_READ_DATABASE : MSG_READ_POINT;
    struct msg_read_point message;
    struct buf head = BUF_INIT;

    TG_CHECK(loop_is_current_thread(job->service->loop));
    describe(job, &message);
    job->asked_us = clock_monotonic_us(clock_system());
    if (message.wants_lease)
        job->cached = point_cache_find(&job->service->points, &message, job->asked_us, &job->point);
    if (job->cached != NULL && pin(job)) {
        schedule_after_turn(job);
        return;
    }
    discard_point(job);
    msg_read_point_encode(&message, &head);
    /* Followers can resolve historical and local reads, which therefore survive an election. */
    if (message.local || message.bound.at != READ_LATEST)
        leader_client_call_any(leader, type, &head, RESOLVE_TIMEOUT_MS, on_resolved, job);
    else
        leader_client_call(leader, type, &head, RESOLVE_TIMEOUT_MS, 0, on_resolved, job);
}

static struct read_job *start(struct read_service *service, const struct read_request *request,
                              const struct read_sink *sink, struct read_snapshot *snapshot,
                              read_done *done)
{
    struct read_job *job = tg_must_malloc(sizeof *job);

    *job = (struct read_job){.service = service,
                             .memory = service->context.memory,
                             .request = request,
                             .sink = *sink,
                             .done = done,
                             .snapshot = snapshot,
                             .poll_deadline_ms = loop_now_ms(service->loop) + request->wait_ms,
                             .work = {.run = execute, .data = job, .user = sink->user}};
    msg_read_point_reply_init(&job->point);
    resolve(job);
    return job;
}

struct read_job *read_start(struct read_service *service, const struct read_request *request,
                            const struct read_sink *sink, read_done *done)
{
    return start(service, request, sink, NULL, done);
}

void read_pin_snapshot(struct read_service *service, const struct read_request *request,
                       const struct read_sink *sink, struct read_snapshot *snapshot,
                       read_done *done)
{
    start(service, request, sink, snapshot, done);
}

void read_snapshot_close(struct read_snapshot *snapshot)
{
    read_pins_release(&snapshot->pin);
    msg_read_point_reply_close(&snapshot->point);
}

/* ---- Lifecycle ---- */

int read_service_open(struct loop *loop, struct leader_client *leader,
                      const struct table_reader_context *context, struct read_pins *pins,
                      unsigned threads, struct read_service **service)
{
    struct thread_pool_options options = {.threads_min = 1,
                                          .threads_max = EXPRESS_THREADS,
                                          .queue_max = READ_QUEUE_MAX,
                                          .stack_bytes = STACK_BYTES};
    struct read_service *s = malloc(sizeof *s);

    if (s == NULL)
        return TG_NOMEM;
    *s = (struct read_service){.loop = loop, .leader = leader, .context = *context, .pins = pins};
    s->express_work = (struct thread_pool_job){.run = run_express, .data = s};
    s->turn_end = (struct loop_turn_hook){.run = on_turn_end, .data = s};
    atomic_init(&s->refs, 1);
    int err = thread_pool_open(&options, &s->express_pool);
    options.threads_max = options.spares_max = threads;
    if (err == 0)
        err = thread_pool_open(&options, &s->main_pool);
    if (err == 0)
        *service = s;
    else
        read_service_close(s);
    return err;
}

void read_service_close(struct read_service *service)
{
    if (service == NULL)
        return;
    thread_pool_close(service->express_pool); /* first, because it submits to the main pool */
    thread_pool_close(service->main_pool);
    release(service);
}
