/* SPDX-License-Identifier: Apache-2.0 */
/* Timers and finished work become posted calls, so the loop's fiber has a single queue. */
#include "tests/sim/sim_loop.h"

#include <stdlib.h>
#include <sys/param.h>
#include <utlist.h>

#include "common/base/check.h"
#include "tests/sim/fiber.h"

struct loop {
    struct fiber_process *process;
    uint64_t incarnation;
    struct fiber *fiber;
    struct loop_call *calls, **calls_end;
    struct loop_turn_hook *armed;
    const struct loop_waiter *admitted;
};

int loop_open(struct loop **loop, struct tg_errmsg *msg)
{
    struct fiber_process *process = fiber_current_process();
    (void)msg;
    *loop = tg_must_malloc(sizeof **loop);
    **loop = (struct loop){.process = process,
                           .incarnation = process->incarnation,
                           .fiber = fiber_current(),
                           .calls_end = &(*loop)->calls};
    return 0;
}

void loop_run(struct loop *loop)
{
    for (;;) {
        struct loop_call *call = loop->calls;
        struct loop_turn_hook *hook = loop->armed;
        if (call != NULL) {
            if ((loop->calls = call->next) == NULL)
                loop->calls_end = &loop->calls;
            call->run(call);
        } else if (hook != NULL) {
            loop_turn_hook_remove(loop, hook);
            hook->run(hook);
        } else {
            fiber_wait(loop, UINT64_MAX);
        }
    }
}

bool sim_loop_is_alive(const struct loop *loop)
{
    return loop->process->alive && loop->process->incarnation == loop->incarnation;
}

bool loop_is_current_thread(const struct loop *loop)
{
    return fiber_current() == loop->fiber;
}

uint64_t loop_now_ms(const struct loop *loop)
{
    return loop->process->world->now_us / 1000;
}

void loop_post(struct loop *loop, struct loop_call *call)
{
    TG_CHECK(sim_loop_is_alive(loop));
    call->next = NULL;
    *loop->calls_end = call;
    loop->calls_end = &call->next;
    fiber_wake_if_waiting(loop->fiber, loop);
}

/* ---- requests that take turns ---- */

struct turn {
    struct loop_call call;
    struct loop_waiter *waiter;
};

static void on_turn(struct loop_call *call)
{
    struct loop *loop = call->data;
    struct loop_waiter *waiter = ((struct turn *)call)->waiter;
    free(call);
    loop->admitted = waiter;
    waiter->run(waiter->data);
    loop->admitted = NULL;
}

/* The slice is used up whenever calls are waiting. */
bool loop_admit(struct loop *loop, enum loop_queue queue, struct loop_waiter *waiter)
{
    (void)queue;
    if (loop->admitted == waiter || loop->calls == NULL) {
        loop->admitted = NULL;
        return true;
    }
    struct turn *turn = tg_must_malloc(sizeof *turn);
    *turn = (struct turn){{.run = on_turn, .data = loop}, waiter};
    loop_post(loop, &turn->call);
    return false;
}

/* ---- hooks ---- */

void loop_turn_hook_arm(struct loop *loop, struct loop_turn_hook *hook)
{
    if (!hook->armed)
        LL_APPEND(loop->armed, hook);
    hook->armed = true;
}

void loop_turn_hook_remove(struct loop *loop, struct loop_turn_hook *hook)
{
    if (hook->armed)
        LL_DELETE(loop->armed, hook);
    hook->armed = false;
}

/* The loop never stops, so there is nothing to watch. */
bool loop_end_watch_add(struct loop *loop, struct loop_end_watch *watch)
{
    (void)loop;
    (void)watch;
    return true;
}

void loop_end_watch_remove(struct loop *loop, struct loop_end_watch *watch)
{
    (void)loop;
    (void)watch;
}

/* ---- work ---- */

struct task {
    struct loop_call done;
    struct loop *loop;
    struct loop_work *work;
};

static void on_task_done(struct loop_call *call)
{
    struct loop_work *work = ((struct task *)call)->work;
    free(call);
    work->done(work);
}

static void *run_task(void *data)
{
    struct task *task = data;
    task->work->work(task->work);
    loop_post(task->loop, &task->done);
    return NULL;
}

void loop_work_start(struct loop *loop, struct loop_work *work)
{
    struct task *task = tg_must_malloc(sizeof *task);
    *task = (struct task){{.run = on_task_done}, loop, work};
    fiber_spawn(loop->process, true, run_task, task);
}

/* ---- timers ---- */

struct loop_timer {
    struct loop *loop;
    void (*fire)(void *data);
    void *data;
    uint64_t repeat_ms;
    struct expiry *expiry; /* NULL while it is stopped */
};

/* An event cannot be withdrawn, so stopping a timer only detaches it. */
struct expiry {
    struct loop_call call;
    struct loop_timer *timer; /* NULL once detached */
};

static void fire(struct loop_call *call)
{
    struct loop_timer *timer = ((struct expiry *)call)->timer;
    free(call);
    if (timer == NULL)
        return;
    timer->expiry = NULL;
    if (timer->repeat_ms > 0)
        loop_timer_start(timer, timer->repeat_ms, timer->repeat_ms);
    timer->fire(timer->data);
}

static void on_expiry(void *data)
{
    struct expiry *expiry = data;
    if (expiry->timer != NULL && sim_loop_is_alive(expiry->timer->loop))
        loop_post(expiry->timer->loop, &expiry->call);
    else
        free(expiry);
}

struct loop_timer *loop_timer_open(struct loop *loop, void (*run)(void *data), void *data)
{
    struct loop_timer *timer = tg_must_malloc(sizeof *timer);
    *timer = (struct loop_timer){.loop = loop, .fire = run, .data = data};
    return timer;
}

void loop_timer_start(struct loop_timer *timer, uint64_t after_ms, uint64_t repeat_ms)
{
    TG_CHECK(loop_is_current_thread(timer->loop));
    loop_timer_stop(timer);
    timer->repeat_ms = repeat_ms;
    timer->expiry = tg_must_malloc(sizeof *timer->expiry);
    *timer->expiry = (struct expiry){{.run = fire}, timer};
    sim_world_after(timer->loop->process->world, MIN(after_ms, UINT32_MAX) * 1000, on_expiry,
                    timer->expiry, free);
}

void loop_timer_stop(struct loop_timer *timer)
{
    if (timer->expiry != NULL)
        timer->expiry->timer = NULL;
    timer->expiry = NULL;
}

void loop_timer_close(struct loop_timer *timer)
{
    if (timer != NULL)
        loop_timer_stop(timer);
    free(timer);
}

/* ---- only for sockets, whose code is linked but never runs ---- */

#pragma GCC diagnostic ignored "-Wunused-parameter"
#define NEVER_CALLED(declaration) \
    declaration                   \
    {                             \
        TG_NOT_REACHED();         \
    }

NEVER_CALLED(struct uv_loop_s *loop_uv(struct loop *loop))
NEVER_CALLED(uint8_t *loop_scratch(struct loop *loop))
NEVER_CALLED(struct tls *loop_tls(const struct loop *loop))
NEVER_CALLED(void loop_set_tls(struct loop *loop, struct tls *tls))
NEVER_CALLED(void loop_on_reload_signal(struct loop *loop, void (*reload)(void *data), void *data))
NEVER_CALLED(void loop_waiter_remove(struct loop *loop, struct loop_waiter *waiter))
