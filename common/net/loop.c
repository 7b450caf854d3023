/* SPDX-License-Identifier: Apache-2.0 */
/* The event loop: libuv, a queue of posted calls, and end-of-turn hooks. */
#include "common/net/loop.h"

#include <openssl/crypto.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>
#include <utlist.h>
#include <uv.h>

#include "common/base/callback_account.h"
#include "common/base/check.h"
#include "common/base/log.h"
#include "common/base/metrics.h"

enum {
    /* Far below a Raft heartbeat in sum, and long enough that ordinary load never reaches them. */
    LOOP_SLICE_US = 10 * 1000,
    LOOP_ANONYMOUS_SLICE_US = 4 * 1000,
    LOOP_TURN_WINDOW_MS = 60 * 1000,
    LOOP_CLOSE_MS_MAX = 10 * 1000 /* how long loop_close waits for open handles */
};

struct loop {
    uv_loop_t uv;
    uv_async_t wake;
    uv_prepare_t before_poll;
    uv_check_t after_poll;
    uv_idle_t idle; /* active while a call, hook or waiter is due, so that poll does not block */
    uv_timer_t close_timer;
    uv_signal_t signals[2];
    uv_work_t pool_start;
    bool has_signals;
    bool stop_requested;
    void (*on_stop)(void *data);
    void *on_stop_data;
    uv_signal_t reload_signal;
    void (*on_reload)(void *data);
    void *on_reload_data;
    struct tls *tls;

    pthread_mutex_t lock;
    struct loop_call *calls, **calls_end; /* under lock */
    struct loop_end_watch *watches;       /* under lock */
    bool ended;                           /* under lock */

    atomic_bool stopping;
    _Atomic pthread_t thread;
    bool running;

    struct loop_call *ready; /* taken from `calls`, but not run yet */
    bool has_due_calls;      /* `ready` or `calls` has some for which no wake-up was sent */
    uint64_t calls_end_us;   /* of their slice; 0 until it is first used */
    struct loop_turn_hook *armed, **armed_end;
    struct {
        struct loop_waiter *waiters;
        uint64_t end_us; /* of its slice; 0 until it is first used */
    } queues[LOOP_QUEUE_COUNT];
    const struct loop_waiter *admitted; /* whose `run` is running and has not used its turn */

    uint64_t turn_began_us; /* UINT64_MAX until it is known */
    uint64_t window;        /* the time in units of LOOP_TURN_WINDOW_MS */
    uint64_t longest_us[2]; /* in that window and the one before */
    uint8_t scratch[LOOP_SCRATCH_BYTES];
};

static uint64_t loop_clock_us(void)
{
    return uv_hrtime() / 1000;
}

/* Returns when a slice that begins now ends. */
static uint64_t loop_begin_slice(struct loop *loop, uint64_t length_us)
{
    const uint64_t now_us = loop_clock_us();

    loop->turn_began_us = MIN(loop->turn_began_us, now_us);
    return now_us + length_us;
}

static void loop_on_idle(uv_idle_t *handle)
{
    (void)handle;
}

/* ---- posted calls ---- */

/* Has the calls run before the loop next waits. Its own thread needs no wake-up through the kernel. */
static void loop_note_due_calls(struct loop *loop)
{
    loop->has_due_calls = true;
    uv_idle_start(&loop->idle, loop_on_idle);
}

static struct loop_call *loop_take_calls(struct loop *loop)
{
    pthread_mutex_lock(&loop->lock);
    struct loop_call *call = loop->calls;
    loop->calls = NULL;
    loop->calls_end = &loop->calls;
    pthread_mutex_unlock(&loop->lock);
    return call;
}

/* Runs the calls queued so far, until end_us. Calls that they post wait for the next round. */
static void loop_run_ready(struct loop *loop, uint64_t end_us)
{
    while (loop->ready != NULL) {
        struct loop_call *call = loop->ready;
        loop->ready = call->next;
        call->next = NULL;
        IN_CALLBACK_ACCOUNT(call->run(call));
        if (loop->ready != NULL && loop_clock_us() >= end_us)
            return;
    }
}

static bool loop_run_calls(struct loop *loop, uint64_t end_us)
{
    bool any = loop->ready != NULL;

    loop->has_due_calls = false;
    loop_run_ready(loop, end_us);
    if (loop->ready == NULL) {
        loop->ready = loop_take_calls(loop);
        any |= loop->ready != NULL;
        loop_run_ready(loop, end_us);
    }
    if (loop->ready != NULL)
        loop_note_due_calls(loop);
    return any;
}

/* A turn has up to three rounds of calls, which share one slice: in the poll, after it, and before
 * the next. */
static void loop_run_due_calls(struct loop *loop)
{
    if (!loop->has_due_calls)
        return;
    if (loop->calls_end_us == 0)
        loop->calls_end_us = loop_begin_slice(loop, LOOP_SLICE_US);
    else if (loop_clock_us() >= loop->calls_end_us)
        return;
    loop_run_calls(loop, loop->calls_end_us);
}

static void loop_on_wake(uv_async_t *wake)
{
    struct loop *loop = wake->data;
    loop_note_due_calls(loop);
    loop_run_due_calls(loop);
    if (atomic_load(&loop->stopping))
        uv_stop(&loop->uv);
}

void loop_post(struct loop *loop, struct loop_call *call)
{
    const bool is_own = loop_is_current_thread(loop) && loop->running;

    call->next = NULL;
    pthread_mutex_lock(&loop->lock);
    bool first = loop->calls == NULL;
    *loop->calls_end = call;
    loop->calls_end = &call->next;
    /* Under the lock, so that loop_close cannot close the handle concurrently. */
    if (first && !is_own)
        uv_async_send(&loop->wake);
    pthread_mutex_unlock(&loop->lock);
    if (is_own)
        loop_note_due_calls(loop);
}

/* ---- requests that take turns ---- */

static bool loop_queue_has_time(struct loop *loop, enum loop_queue queue)
{
    uint64_t *end_us = &loop->queues[queue].end_us;

    if (*end_us != 0)
        return loop_clock_us() < *end_us;
    *end_us =
        loop_begin_slice(loop, queue == LOOP_ANONYMOUS ? LOOP_ANONYMOUS_SLICE_US : LOOP_SLICE_US);
    return true;
}

bool loop_admit(struct loop *loop, enum loop_queue queue, struct loop_waiter *waiter)
{
    if (loop->admitted == waiter) {
        loop->admitted = NULL;
        return true;
    }
    if (waiter->waiting)
        return false;
    if (loop->queues[queue].waiters == NULL && loop_queue_has_time(loop, queue))
        return true;
    waiter->waiting = true;
    waiter->queue = queue;
    DL_APPEND(loop->queues[queue].waiters, waiter);
    uv_idle_start(&loop->idle, loop_on_idle);
    return false;
}

void loop_waiter_remove(struct loop *loop, struct loop_waiter *waiter)
{
    if (waiter->waiting)
        DL_DELETE(loop->queues[waiter->queue].waiters, waiter);
    waiter->waiting = false;
}

static void loop_reset_slices(struct loop *loop)
{
    for (enum loop_queue queue = 0; queue < LOOP_QUEUE_COUNT; queue++)
        loop->queues[queue].end_us = 0;
}

static void loop_run_waiters(struct loop *loop)
{
    loop_reset_slices(loop);
    for (enum loop_queue queue = 0; queue < LOOP_QUEUE_COUNT; queue++) {
        while (loop->queues[queue].waiters != NULL && loop_queue_has_time(loop, queue)) {
            struct loop_waiter *waiter = loop->queues[queue].waiters;

            loop_waiter_remove(loop, waiter);
            loop->admitted = waiter;
            IN_CALLBACK_ACCOUNT(waiter->run(waiter->data));
            loop->admitted = NULL;
        }
    }
}

static bool loop_has_waiters(const struct loop *loop)
{
    for (enum loop_queue queue = 0; queue < LOOP_QUEUE_COUNT; queue++)
        if (loop->queues[queue].waiters != NULL)
            return true;
    return false;
}

/* ---- the length of turns ---- */

static void loop_record_turn(struct loop *loop)
{
    const uint64_t window = uv_now(&loop->uv) / LOOP_TURN_WINDOW_MS, now_us = loop_clock_us();

    if (window != loop->window) {
        loop->longest_us[1] = window == loop->window + 1 ? loop->longest_us[0] : 0;
        loop->longest_us[0] = 0;
        loop->window = window;
    }
    if (now_us > loop->turn_began_us)
        loop->longest_us[0] = MAX(loop->longest_us[0], now_us - loop->turn_began_us);
    loop->turn_began_us = UINT64_MAX;
}

uint64_t loop_longest_turn_us(const struct loop *loop)
{
    return MAX(loop->longest_us[0], loop->longest_us[1]);
}

void loop_refresh_metrics(const struct loop *loop)
{
    metric_set(metric_duration("tidegate_loop_longest_turn_seconds",
                               "longest turn of the event loop in the last one to two minutes"),
               (int64_t)loop_longest_turn_us(loop));
}

/* ---- hooks at the end of a turn ---- */

static void loop_run_hooks(struct loop *loop)
{
    const uint64_t end_us = loop->armed != NULL ? loop_begin_slice(loop, LOOP_SLICE_US) : 0;

    while (loop->armed != NULL) {
        struct loop_turn_hook *hook = loop->armed;
        loop->armed = hook->next;
        if (loop->armed == NULL)
            loop->armed_end = &loop->armed;
        hook->next = NULL;
        hook->armed = false;
        IN_CALLBACK_ACCOUNT(hook->run(hook));
        if (loop->armed != NULL && loop_clock_us() >= end_us)
            break;
    }
    if (loop->armed == NULL && !loop->has_due_calls && !loop_has_waiters(loop))
        uv_idle_stop(&loop->idle);
}

static void loop_before_poll(uv_prepare_t *handle)
{
    struct loop *loop = handle->data;

    loop_run_waiters(loop);
    loop_run_due_calls(loop);
    loop_run_hooks(loop);
    loop_reset_slices(loop); /* the poll may block */
    loop->calls_end_us = 0;
    loop_record_turn(loop);
}

static void loop_after_poll(uv_check_t *handle)
{
    struct loop *loop = handle->data;

    /* libuv read the clock when its wait ended, but a callback may have had it read again. */
    loop->turn_began_us = MIN(loop->turn_began_us, uv_now(&loop->uv) * 1000);
    loop_run_due_calls(loop);
    loop_run_hooks(loop);
}

void loop_turn_hook_remove(struct loop *loop, struct loop_turn_hook *hook)
{
    if (!hook->armed)
        return;
    for (struct loop_turn_hook **at = &loop->armed; *at != NULL; at = &(*at)->next) {
        if (*at != hook)
            continue;
        *at = hook->next;
        if (*at == NULL)
            loop->armed_end = at;
        break;
    }
    hook->armed = false;
    hook->next = NULL;
}

void loop_turn_hook_arm(struct loop *loop, struct loop_turn_hook *hook)
{
    if (hook->armed)
        return;
    hook->armed = true;
    hook->next = NULL;
    *loop->armed_end = hook;
    loop->armed_end = &hook->next;
    uv_idle_start(&loop->idle, loop_on_idle);
}

/* ---- lifecycle ---- */

static void loop_pool_work(uv_work_t *work)
{
    (void)work;
}

static void loop_pool_done(uv_work_t *work, int status)
{
    (void)work;
    (void)status;
}

static void loop_on_thread_failure(int number)
{
    (void)number;
    tg_no_memory(__FILE__, __LINE__);
}

/* The first work item starts libuv's pool threads. They inherit the signal mask, so block all
 * signals to keep their system calls from being interrupted. libuv aborts if it cannot create a
 * thread; report that as out of memory instead of crashing. */
static void loop_start_pool(struct loop *loop)
{
    struct sigaction no_thread = {.sa_handler = loop_on_thread_failure};
    struct sigaction previous_action;
    sigset_t all;
    sigset_t before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    sigaction(SIGABRT, &no_thread, &previous_action);
    uv_queue_work(&loop->uv, &loop->pool_start, loop_pool_work, loop_pool_done);
    sigaction(SIGABRT, &previous_action, NULL);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
}

static void *loop_crypto_malloc(size_t size, const char *file, int line)
{
    (void)file;
    (void)line;
    return tg_must_malloc(size);
}

static void *loop_crypto_realloc(void *old, size_t size, const char *file, int line)
{
    (void)file;
    (void)line;
    return tg_must_realloc(old, size);
}

static void loop_crypto_free(void *memory, const char *file, int line)
{
    (void)file;
    (void)line;
    free(memory);
}

/* When allocation fails, libuv aborts and OpenSSL crashes. Exit with an error message instead. */
static void loop_set_allocators(void)
{
    uv_replace_allocator(tg_must_malloc, tg_must_realloc, tg_must_calloc, free);
    CRYPTO_set_mem_functions(loop_crypto_malloc, loop_crypto_realloc, loop_crypto_free);
}

int loop_open(struct loop **out, struct tg_errmsg *msg)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, loop_set_allocators);
    struct loop *loop = tg_must_calloc(1, sizeof *loop);
    int rc = uv_loop_init(&loop->uv);
    if (rc != 0) {
        free(loop);
        return tg_fail(msg, TG_IO, "could not create event loop: %s", uv_strerror(rc));
    }
    rc = uv_async_init(&loop->uv, &loop->wake, loop_on_wake);
    if (rc != 0) {
        uv_loop_close(&loop->uv);
        free(loop);
        return tg_fail(msg, TG_IO, "could not create event loop wake-up handle: %s",
                       uv_strerror(rc));
    }
    signal(SIGPIPE, SIG_IGN);
    loop->turn_began_us = UINT64_MAX;
    loop->calls_end = &loop->calls;
    loop->armed_end = &loop->armed;
    pthread_mutex_init(&loop->lock, NULL);
    atomic_store(&loop->thread, pthread_self());
    loop->wake.data = loop;
    uv_prepare_init(&loop->uv, &loop->before_poll);
    uv_check_init(&loop->uv, &loop->after_poll);
    uv_idle_init(&loop->uv, &loop->idle);
    uv_timer_init(&loop->uv, &loop->close_timer);
    loop->before_poll.data = loop;
    loop->after_poll.data = loop;
    uv_prepare_start(&loop->before_poll, loop_before_poll);
    uv_check_start(&loop->after_poll, loop_after_poll);
    loop_start_pool(loop);
    *out = loop;
    return 0;
}

static void loop_notify_ended(struct loop *loop)
{
    pthread_mutex_lock(&loop->lock);
    loop->ended = true;
    while (loop->watches != NULL) {
        struct loop_end_watch *watch = loop->watches;
        loop->watches = watch->next;
        if (watch->next != NULL)
            watch->next->previous = NULL;
        watch->previous = NULL;
        watch->next = NULL;
        watch->ended(watch);
    }
    pthread_mutex_unlock(&loop->lock);
}

void loop_run(struct loop *loop)
{
    pthread_mutex_lock(&loop->lock);
    loop->ended = false;
    pthread_mutex_unlock(&loop->lock);
    atomic_store(&loop->thread, pthread_self());
    loop->running = true;
    loop->turn_began_us = UINT64_MAX;
    while (!atomic_load(&loop->stopping))
        uv_run(&loop->uv, UV_RUN_DEFAULT);
    if (loop->has_due_calls) /* finish what was posted before the stop */
        loop_run_calls(loop, UINT64_MAX);
    loop_run_hooks(loop);
    loop->running = false;
    atomic_store(&loop->stopping, false);
    loop_notify_ended(loop);
}

void loop_stop(struct loop *loop)
{
    pthread_mutex_lock(&loop->lock);
    atomic_store(&loop->stopping, true);
    uv_async_send(&loop->wake);
    pthread_mutex_unlock(&loop->lock);
}

static void loop_on_close_timeout(uv_timer_t *timer)
{
    uv_stop(timer->loop);
}

static void loop_close_leftover(uv_handle_t *handle, void *count)
{
    if (uv_is_closing(handle))
        return;
    (*(unsigned *)count)++;
    uv_close(handle, NULL);
}

void loop_close(struct loop *loop)
{
    if (loop == NULL)
        return;
    /* A stop that no loop_run has taken would end the wait below, and leave requests behind. */
    atomic_store(&loop->stopping, false);
    /* Unreference our own handles, so that uv_run returns once all others are closed. */
    uv_unref((uv_handle_t *)&loop->wake);
    uv_unref((uv_handle_t *)&loop->before_poll);
    uv_unref((uv_handle_t *)&loop->after_poll);
    uv_update_time(&loop->uv);
    uv_timer_start(&loop->close_timer, loop_on_close_timeout, LOOP_CLOSE_MS_MAX, 0);
    uv_unref((uv_handle_t *)&loop->close_timer);
    do
        uv_run(&loop->uv, UV_RUN_DEFAULT);
    while (loop_run_calls(loop, UINT64_MAX));

    uv_handle_t *own[] = {(uv_handle_t *)&loop->wake, (uv_handle_t *)&loop->before_poll,
                          (uv_handle_t *)&loop->after_poll, (uv_handle_t *)&loop->idle,
                          (uv_handle_t *)&loop->close_timer};
    for (size_t i = 0; i < sizeof own / sizeof own[0]; i++)
        uv_close(own[i], NULL);
    if (loop->has_signals) {
        uv_close((uv_handle_t *)&loop->signals[0], NULL);
        uv_close((uv_handle_t *)&loop->signals[1], NULL);
    }
    if (loop->on_reload != NULL)
        uv_close((uv_handle_t *)&loop->reload_signal, NULL);
    unsigned left = 0;
    uv_walk(&loop->uv, loop_close_leftover, &left);
    if (left > 0)
        log_warn("loop", "handles left open at shutdown count=%u", left);
    uv_run(&loop->uv, UV_RUN_NOWAIT);
    int rc = uv_loop_close(&loop->uv);
    if (rc != 0) {
        /* A pool thread still refers to the loop, so it cannot be freed. */
        log_warn("loop", "loop still busy at shutdown error=%s", uv_strerror(rc));
        return;
    }
    pthread_mutex_destroy(&loop->lock);
    free(loop);
}

struct uv_loop_s *loop_uv(struct loop *loop)
{
    return &loop->uv;
}

bool loop_is_current_thread(const struct loop *loop)
{
    return pthread_equal(atomic_load(&loop->thread), pthread_self()) != 0;
}

uint64_t loop_now_ms(const struct loop *loop)
{
    return uv_now(&loop->uv);
}

struct tls *loop_tls(const struct loop *loop)
{
    return loop->tls;
}

void loop_set_tls(struct loop *loop, struct tls *tls)
{
    loop->tls = tls;
}

uint8_t *loop_scratch(struct loop *loop)
{
    return loop->scratch;
}

bool loop_end_watch_add(struct loop *loop, struct loop_end_watch *watch)
{
    pthread_mutex_lock(&loop->lock);
    bool added = !loop->ended;
    watch->previous = NULL;
    watch->next = NULL;
    if (added) {
        watch->next = loop->watches;
        if (watch->next != NULL)
            watch->next->previous = watch;
        loop->watches = watch;
    }
    pthread_mutex_unlock(&loop->lock);
    return added;
}

void loop_end_watch_remove(struct loop *loop, struct loop_end_watch *watch)
{
    pthread_mutex_lock(&loop->lock);
    if (watch->next != NULL)
        watch->next->previous = watch->previous;
    if (watch->previous != NULL)
        watch->previous->next = watch->next;
    else if (loop->watches == watch)
        loop->watches = watch->next;
    watch->previous = NULL;
    watch->next = NULL;
    pthread_mutex_unlock(&loop->lock);
}

/* ---- work in the pool ---- */

_Static_assert(sizeof(uv_work_t) <= LOOP_WORK_IMPL_BYTES, "uv_work_t must fit in loop_work");

static void loop_work_run(uv_work_t *request)
{
    struct loop_work *work = request->data;
    work->work(work);
}

static void loop_work_done(uv_work_t *request, int status)
{
    (void)status;
    struct loop_work *work = request->data;
    IN_CALLBACK_ACCOUNT(work->done(work));
}

void loop_work_start(struct loop *loop, struct loop_work *work)
{
    uv_work_t *request = (uv_work_t *)(void *)work->impl;
    request->data = work;
    TG_CHECK(uv_queue_work(&loop->uv, request, loop_work_run, loop_work_done) == 0);
}

/* ---- timers ---- */

struct loop_timer {
    uv_timer_t uv;
    struct loop *loop;
    void (*fire)(void *data);
    void *data;
};

struct loop_timer *loop_timer_open(struct loop *loop, void (*fire)(void *data), void *data)
{
    struct loop_timer *timer = tg_must_calloc(1, sizeof *timer);
    timer->loop = loop;
    timer->fire = fire;
    timer->data = data;
    uv_timer_init(&loop->uv, &timer->uv);
    timer->uv.data = timer;
    return timer;
}

static void loop_timer_fire(uv_timer_t *uv)
{
    struct loop_timer *timer = uv->data;
    IN_CALLBACK_ACCOUNT(timer->fire(timer->data));
}

void loop_timer_start(struct loop_timer *timer, uint64_t after_ms, uint64_t repeat_ms)
{
    /* Until the loop runs, its cached time is stale. */
    if (!timer->loop->running)
        uv_update_time(&timer->loop->uv);
    uv_timer_start(&timer->uv, loop_timer_fire, after_ms, repeat_ms);
}

void loop_timer_stop(struct loop_timer *timer)
{
    uv_timer_stop(&timer->uv);
}

static void loop_timer_free(uv_handle_t *handle)
{
    free(handle->data);
}

void loop_timer_close(struct loop_timer *timer)
{
    if (timer != NULL)
        uv_close((uv_handle_t *)&timer->uv, loop_timer_free);
}

/* ---- signals ---- */

static void loop_on_hangup(uv_signal_t *handle, int number)
{
    struct loop *loop = handle->data;
    (void)number;
    loop->on_reload(loop->on_reload_data);
}

void loop_on_reload_signal(struct loop *loop, void (*reload)(void *data), void *data)
{
    TG_CHECK(loop->on_reload == NULL);
    loop->on_reload = reload;
    loop->on_reload_data = data;
    uv_signal_init(&loop->uv, &loop->reload_signal);
    loop->reload_signal.data = loop;
    TG_CHECK(uv_signal_start(&loop->reload_signal, loop_on_hangup, SIGHUP) == 0);
    uv_unref((uv_handle_t *)&loop->reload_signal);
}

static void loop_on_signal(uv_signal_t *handle, int number)
{
    struct loop *loop = handle->data;
    if (loop->stop_requested)
        _exit(128 + number);
    loop->stop_requested = true;
    loop->on_stop(loop->on_stop_data);
}

int loop_on_stop_signal(struct loop *loop, void (*stop)(void *data), void *data)
{
    static const int numbers[2] = {SIGTERM, SIGINT};
    TG_CHECK(!loop->has_signals);
    loop->on_stop = stop;
    loop->on_stop_data = data;
    loop->has_signals = true;
    int err = 0;
    for (int i = 0; i < 2; i++) {
        uv_signal_init(&loop->uv, &loop->signals[i]);
        loop->signals[i].data = loop;
        if (uv_signal_start(&loop->signals[i], loop_on_signal, numbers[i]) != 0)
            err = TG_IO;
        uv_unref((uv_handle_t *)&loop->signals[i]);
    }
    return err;
}
