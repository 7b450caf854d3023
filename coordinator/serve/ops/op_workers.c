/* SPDX-License-Identifier: Apache-2.0 */
/* A task always ends with a call posted to the loop, which frees it. If the workers were stopped by
 * then, its owner has been told already. */
#include "coordinator/serve/ops/op_workers.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <utlist.h>

#include "common/base/check.h"
#include "common/base/fair_share.h"
#include "common/base/thread_pool.h"

static const struct thread_pool_options POOL = {
    .threads_max = 4, .queue_max = 256, .stack_bytes = 2 << 20};

struct task {
    struct op_workers *workers; /* NULL once they are stopped */
    int (*work)(void *data);
    void (*done)(void *data, int err);
    void *data;
    int err;
    struct thread_pool_item item;
    struct loop_call post;
    struct task *prev, *next;
};

/* The first of the list is always posted to the loop. */
struct stepper {
    struct op_workers *workers; /* NULL once they are stopped */
    uint64_t user;
    bool (*step)(void *data, int err);
    void *data;
    struct loop_call post;
    struct stepper *prev, *next;
};

struct op_workers {
    struct loop *loop;
    struct thread_pool *pool;
    atomic_bool stopped;
    struct task *tasks;
    struct stepper *steppers;
};

struct op_workers *op_workers_open(struct loop *loop, struct memory_budget *memory)
{
    struct op_workers *w = tg_must_calloc(1, sizeof *w);

    w->pool = thread_pool_open(&POOL, memory);
    w->loop = loop;
    return w;
}

static void complete(struct op_workers *w, struct task *task, int err)
{
    DL_DELETE(w->tasks, task);
    task->workers = NULL;
    task->done(task->data, err);
}

void op_workers_stop(struct op_workers *w)
{
    if (w == NULL || atomic_exchange(&w->stopped, true))
        return;
    thread_pool_close(w->pool);
    while (w->tasks != NULL)
        complete(w, w->tasks, TG_NOT_LEADER);
    for (bool is_posted = true; w->steppers != NULL; is_posted = false) {
        struct stepper *stepper = w->steppers;

        DL_DELETE(w->steppers, stepper);
        stepper->workers = NULL;
        stepper->step(stepper->data, TG_NOT_LEADER);
        if (!is_posted)
            free(stepper);
    }
}

void op_workers_close(struct op_workers *w)
{
    free(w);
}

static void on_posted(struct loop_call *post)
{
    struct task *task = post->data;

    if (task->workers != NULL)
        complete(task->workers, task, task->err);
    free(task);
}

/* Worker thread. */
static void run(void *data)
{
    struct task *task = data;

    if (!atomic_load(&task->workers->stopped))
        task->err = task->work(task->data);
    loop_post(task->workers->loop, &task->post);
}

int op_workers_submit(struct op_workers *w, const char *user, int (*work)(void *data),
                      void (*done)(void *data, int err), void *data)
{
    if (atomic_load(&w->stopped))
        return TG_NOT_LEADER;
    struct task *task = tg_must_malloc(sizeof *task);
    *task = (struct task){.workers = w,
                          .work = work,
                          .done = done,
                          .data = data,
                          .item = {.run = run, .data = task, .user = fair_share_user(user)},
                          .post = {.run = on_posted, .data = task}};
    int err = thread_pool_submit(w->pool, &task->item);
    if (err != 0) {
        free(task);
        return err;
    }
    DL_APPEND(w->tasks, task);
    return 0;
}

static void on_turn(struct loop_call *post)
{
    struct stepper *stepper = post->data;
    struct op_workers *w = stepper->workers;

    if (w == NULL) {
        free(stepper);
        return;
    }
    if (!stepper->step(stepper->data, 0)) {
        DL_DELETE(w->steppers, stepper);
        free(stepper);
    }
    if (w->steppers != NULL)
        loop_post(w->loop, &w->steppers->post);
}

int op_workers_take_turns(struct op_workers *w, const char *user, bool (*step)(void *data, int err),
                          void *data)
{
    const uint64_t id = fair_share_user(user);
    uint64_t total = 0, held = 0;

    if (atomic_load(&w->stopped))
        return TG_NOT_LEADER;
    for (const struct stepper *other = w->steppers; other != NULL; other = other->next) {
        total++;
        held += other->user == id;
    }
    if (fair_share_available(POOL.queue_max, total, held) == 0)
        return TG_BUSY;
    struct stepper *stepper = tg_must_malloc(sizeof *stepper);
    *stepper = (struct stepper){.workers = w,
                                .user = id,
                                .step = step,
                                .data = data,
                                .post = {.run = on_turn, .data = stepper}};
    DL_APPEND(w->steppers, stepper);
    if (total == 0)
        loop_post(w->loop, &stepper->post);
    return 0;
}
