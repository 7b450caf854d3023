/* SPDX-License-Identifier: Apache-2.0 */
/* A worker hands its output to the loop and waits until it is taken, so cursors need no locks. */
#include "participant/sql/sql_service.h"

#include <stdlib.h>
#include <utlist.h>

#include "common/base/check.h"
#include "common/base/metrics.h"
#include "common/base/thread_pool.h"
#include "common/dml/result_encoder.h"
#include "participant/sql/sql_write.h"

enum {
    QUEUE_MAX = 256,
    WAITING_THREADS_MAX = 128, /* that wait for slow clients */
    STACK_BYTES = 2 * 1024 * 1024
};

struct sql_service {
    struct sql_resources node;
    struct thread_pool *pool;
    struct dml_memory memory;
    struct sql_cursor *cursors; /* the open ones */
};

/* Freed once it is closed and its worker has finished. */
struct sql_cursor {
    struct sql_service *service;
    struct msg_sql_open open;
    struct thread_pool_job work;
    struct loop_call post;
    /* The worker's, except while it waits and after it has finished. */
    struct sql_job job;
    struct result_encoder encoder;
    struct msg_sql_reply last;
    struct completion taken;
    /* The loop's. */
    enum { WORKER_RUNNING, WORKER_WAITING, WORKER_FINISHED } worker;
    bool is_closed, has_sent_columns;
    struct rpc_request *fetch;
    struct loop_timer *timer; /* ends the fetch's wait; without a fetch, the cursor */
    struct sql_cursor *prev, *next;
};

/* ---- The loop ---- */

static void respond(struct sql_cursor *c, const struct msg_sql_reply *reply, struct buf *rows)
{
    struct buf header = BUF_INIT;

    msg_sql_reply_encode(reply, &header);
    if (header.err != 0)
        rpc_request_drop(c->fetch);
    else
        rpc_request_reply_take(c->fetch, 0, &header, rows);
    buf_close(&header);
    c->fetch = NULL;
    loop_timer_start(c->timer, SQL_IDLE_MS, 0);
}

static void close_cursor(struct sql_cursor *c)
{
    if (c->fetch != NULL)
        rpc_request_fail(c->fetch, TG_CLOSED, "the participant stopped the statement");
    c->fetch = NULL;
    c->is_closed = true;
    DL_DELETE(c->service->cursors, c);
    loop_timer_close(c->timer);
    sql_job_cancel(&c->job);
}

static void send_output(struct sql_cursor *c)
{
    struct msg_sql_reply reply = c->last;

    reply.done = c->worker == WORKER_FINISHED;
    if (!c->has_sent_columns) {
        reply.columns = c->encoder.columns;
        reply.column_count = c->encoder.column_count;
        c->has_sent_columns = true;
    }
    reply.err = c->job.ctx.err;
    if (reply.err != 0)
        memcpy(reply.message, c->job.ctx.msg.text, sizeof reply.message);
    respond(c, &reply, reply.err == 0 ? &c->encoder.rows : NULL);
    if (reply.done)
        close_cursor(c);
}

/* Runs after every change of a cursor, and may free it. */
static void advance(struct sql_cursor *c)
{
    if (c->worker == WORKER_RUNNING || (c->fetch == NULL && !c->is_closed))
        return;
    if (c->fetch != NULL)
        send_output(c);
    if (c->worker == WORKER_WAITING) {
        c->worker = WORKER_RUNNING;
        completion_signal(&c->taken, 0);
        return;
    }
    result_encoder_close(&c->encoder);
    msg_sql_open_close(&c->open);
    free(c);
}

static void on_chunk(struct loop_call *post)
{
    struct sql_cursor *c = post->data;

    c->worker = WORKER_WAITING;
    advance(c);
}

static void on_finished(struct loop_call *post)
{
    struct sql_cursor *c = post->data;

    c->worker = WORKER_FINISHED;
    advance(c);
}

static void on_timer(void *data)
{
    struct sql_cursor *c = data;

    if (c->fetch != NULL)
        respond(c, &(struct msg_sql_reply){0}, NULL);
    else
        close_cursor(c);
    advance(c);
}

/* ---- The worker ---- */

static void hand_over_chunk(void *data)
{
    struct sql_cursor *c = data;

    c->taken = (struct completion)COMPLETION_INIT;
    c->post = (struct loop_call){.run = on_chunk, .data = c};
    loop_post(c->service->node.loop, &c->post);
    thread_pool_set_blocked(c->service->pool, true);
    completion_wait(&c->taken);
    thread_pool_set_blocked(c->service->pool, false);
    dml_check(&c->job.ctx, 0);
}

static void run_query(struct sql_cursor *c, const struct dml_statement *statement)
{
    const struct dml_output output = result_encoder_output(&c->encoder);
    struct sql_table tables[DML_TABLES_MAX];
    struct dml_table descriptions[DML_TABLES_MAX] = {{0}};

    for (uint32_t i = 0; i < statement->table_count; i++)
        sql_table_open(&c->job, &statement->tables[i], &tables[i], &descriptions[i]);
    if (c->job.ctx.err == 0)
        dml_run_query(&c->job.ctx, statement, descriptions, &output);
    for (uint32_t i = 0; i < statement->table_count; i++)
        sql_table_close(&tables[i]);
}

static void run_statement(void *data)
{
    struct sql_cursor *c = data;
    struct dml_context *ctx = &c->job.ctx;
    struct dml_statement statement = {0};

    ctx->env.now_us = clock_wall_us(clock_system());
    if (dml_check(ctx, 0) && dml_context_open(ctx) &&
        dml_parse(ctx, buf_slice(&c->open.text), &statement)) {
        if (statement.kind == DML_INSERT)
            ctx->env.random = random_system();
        if (statement.kind == DML_SELECT)
            run_query(c, &statement);
        else
            sql_write(&c->job, &statement, c->open.id, &c->last);
    }
    dml_statement_close(&statement);
    dml_context_close(ctx);
    const struct metric_label label = {"status", ctx->err == 0             ? "success"
                                                 : ctx->err == TG_CANCELED ? "canceled"
                                                                           : "fail"};
    metric_add(metric_counter("tidegate_sql_statements_total",
                              "finished SELECT, INSERT and DELETE statements", &label, 1),
               1);
    c->post = (struct loop_call){.run = on_finished, .data = c};
    loop_post(c->service->node.loop, &c->post);
}

/* ---- Requests ---- */

static int open_cursor(struct sql_service *service, struct slice header, struct sql_cursor **cursor)
{
    struct sql_cursor *c = calloc(1, sizeof *c);

    if (c == NULL)
        return TG_NOMEM;
    c->service = service;
    c->job.node = &service->node;
    c->job.ctx = (struct dml_context){
        .session = &c->open.session, .memory = &service->memory, .stop = &c->job.stop};
    c->encoder = (struct result_encoder){.ctx = &c->job.ctx, .flush = hand_over_chunk, .data = c};
    c->work = (struct thread_pool_job){.run = run_statement, .data = c};
    c->timer = loop_timer_open(service->node.loop, on_timer, c);
    int err = c->timer != NULL ? msg_sql_open_decode(header, &c->open) : TG_NOMEM;
    if (err == 0)
        err = thread_pool_submit(service->pool, &c->work);
    if (err != 0) {
        loop_timer_close(c->timer);
        msg_sql_open_close(&c->open);
        free(c);
        return err;
    }
    DL_APPEND(service->cursors, c);
    *cursor = c;
    return 0;
}

static int find_cursor(const struct sql_service *service, struct slice header,
                       struct sql_cursor **cursor)
{
    struct msg_sql_cursor message;
    int err = msg_sql_cursor_decode(header, &message);

    if (err != 0)
        return err;
    for (*cursor = service->cursors; *cursor != NULL; *cursor = (*cursor)->next)
        if (strcmp((*cursor)->open.id, message.id) == 0)
            return 0;
    return TG_CLOSED;
}

void sql_service_handle(struct sql_service *service, struct rpc_request *request)
{
    const uint16_t type = rpc_request_type(request);
    const struct slice header = rpc_request_header(request);
    struct sql_cursor *c = NULL;
    int err =
        type == MSG_SQL_OPEN ? open_cursor(service, header, &c) : find_cursor(service, header, &c);

    if (err == TG_BUSY) {
        rpc_request_fail(request, err, "too many statements are waiting; retry later");
    } else if (err == TG_CLOSED) {
        rpc_request_fail(request, err,
                         "the participant has restarted, or the client read nothing for a minute");
    } else if (err != 0) {
        rpc_request_fail(request, err, tg_strerror(err));
    } else if (type == MSG_SQL_CLOSE) {
        rpc_request_reply_status(request, 0, "", slice_of(NULL, 0));
        close_cursor(c);
        advance(c);
    } else if (c->fetch != NULL) {
        rpc_request_fail(request, TG_INVALID, "the statement already has a fetch in flight");
    } else {
        c->fetch = request;
        loop_timer_start(c->timer, SQL_FETCH_WAIT_MS, 0);
        advance(c);
    }
}

/* ---- Lifecycle ---- */

int sql_service_open(const struct sql_resources *node, unsigned threads, uint64_t memory_bytes,
                     struct sql_service **service)
{
    const struct thread_pool_options options = {.threads_max = threads,
                                                .spares_max = WAITING_THREADS_MAX,
                                                .queue_max = QUEUE_MAX,
                                                .stack_bytes = STACK_BYTES};
    struct sql_service *s = calloc(1, sizeof *s);

    if (s == NULL || thread_pool_open(&options, &s->pool) != 0) {
        free(s);
        return TG_NOMEM;
    }
    s->node = *node;
    s->memory.limit = memory_bytes;
    s->memory.advice = "add WHERE or LIMIT, raise sql_memory_bytes, or " SQL_ENGINE_HINT;
    *service = s;
    return 0;
}

void sql_service_stop(struct sql_service *service)
{
    for (struct sql_cursor *c = service->cursors, *next; c != NULL; c = next) {
        next = c->next;
        close_cursor(c);
        advance(c);
    }
}

void sql_service_close(struct sql_service *service)
{
    thread_pool_close(service->pool);
    free(service);
}

void sql_service_update_metrics(const struct sql_service *service)
{
    int64_t open = 0;

    for (const struct sql_cursor *c = service->cursors; c != NULL; c = c->next)
        open++;
    metric_set(metric_gauge("tidegate_sql_statements", "statements in flight", NULL, 0), open);
    metric_set(metric_gauge("tidegate_sql_memory_bytes", "memory used by statements", NULL, 0),
               (int64_t)atomic_load(&service->memory.used));
}
