/* SPDX-License-Identifier: Apache-2.0 */
/* The hand-over between a job's worker and the loop. */
#include "participant/sql/sql_cursor.h"

enum { QUEUE_MAX = 256, MEMORY_WAIT_MS = 10000, STACK_BYTES = 2 * 1024 * 1024 };

int sql_cursor_pool_open(unsigned running, unsigned waiting, struct thread_pool **pool)
{
    const struct thread_pool_options options = {.threads_max = running,
                                                .spares_max = waiting,
                                                .queue_max = QUEUE_MAX,
                                                .stack_bytes = STACK_BYTES};

    return thread_pool_open(&options, pool);
}

void sql_cursor_poll(struct sql_cursor *c)
{
    const bool is_last = c->worker == WORKER_FINISHED;

    if (c->worker == WORKER_RUNNING || (!c->is_canceled && !c->ops->take(c, is_last)))
        return;
    if (is_last) {
        dml_context_close(&c->job.ctx); /* the last output is charged until now */
        c->ops->destroy(c);
    } else {
        c->worker = WORKER_RUNNING;
        completion_signal(&c->taken, 0);
    }
}

void sql_cursor_cancel(struct sql_cursor *c)
{
    c->is_canceled = true;
    sql_job_cancel(&c->job);
    sql_cursor_poll(c);
}

static void on_chunk(struct loop_call *post)
{
    struct sql_cursor *c = post->data;

    c->worker = WORKER_WAITING;
    sql_cursor_poll(c);
}

static void on_finished(struct loop_call *post)
{
    struct sql_cursor *c = post->data;

    c->worker = WORKER_FINISHED;
    sql_cursor_poll(c);
}

void sql_cursor_yield(struct sql_cursor *c)
{
    c->taken = (struct completion)COMPLETION_INIT;
    c->post = (struct loop_call){.run = on_chunk, .data = c};
    loop_post(c->job.node->loop, &c->post);
    thread_pool_set_blocked(c->pool, true);
    completion_wait(&c->taken);
    thread_pool_set_blocked(c->pool, false);
    dml_check(&c->job.ctx, 0);
}

static void run(void *data)
{
    struct sql_cursor *c = data;
    struct dml_context *ctx = &c->job.ctx;

    ctx->env.now_us = clock_wall_us(clock_system());
    dml_enter(ctx);
    if (dml_check(ctx, 0) && dml_context_open(ctx))
        c->ops->run(c);
    memory_account_enter(NULL);
    c->post = (struct loop_call){.run = on_finished, .data = c};
    loop_post(c->job.node->loop, &c->post);
}

int sql_cursor_start(struct sql_cursor *c, const struct sql_cursor_ops *ops,
                     struct thread_pool *pool, const struct sql_resources *node,
                     const struct sql_session *session)
{
    *c = (struct sql_cursor){.job = {.node = node,
                                     .ctx = {.session = session,
                                             .memory = node->memory,
                                             .stop = &c->job.stop,
                                             .memory_wait_ms = MEMORY_WAIT_MS}},
                             .ops = ops,
                             .pool = pool,
                             .work = {.run = run, .data = c}};
    return thread_pool_submit(pool, &c->work);
}
