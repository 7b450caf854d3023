/* SPDX-License-Identifier: Apache-2.0 */
/* A task is listed until the leader has its outcome or abandons it, and freed once it has also ended. */
#include "participant/task/task_service.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "common/base/check.h"
#include "common/base/failpoint.h"
#include "common/base/fair_share.h"
#include "common/base/thread_pool.h"

/* Each task holds a poll, and the connection must keep room for the tasks of other users. */
enum { WAITING_MAX = RPC_CALLS_MAX / 2, THREAD_IDLE_MS = 200 };

struct entry {
    struct task task;
    struct task_source source;
    struct task_service *service; /* NULL once it is not listed */
    struct rpc_request *poll;
    uint64_t polled_ms;
    bool ended;
    struct thread_pool_item job;
    struct loop_call post;
    struct entry *prev, *next;
};

struct task_service {
    struct load_context *loads;
    struct task_source sources[JOB_KINDS];
    struct thread_pool *threads;
    struct loop_timer *timer; /* from the first request on */
    struct entry *entries;
    char address[ADDRESS_BYTES];
    bool https;
};

static void free_entry(struct entry *entry)
{
    msg_task_close(&entry->task.order);
    msg_task_reply_close(&entry->task.reply);
    free(entry);
}

static void unlist(struct entry *entry)
{
    if (entry->poll != NULL)
        rpc_request_drop(entry->poll);
    DL_DELETE(entry->service->entries, entry);
    entry->service = NULL;
    atomic_store(&entry->task.stop, true);
    if (entry->ended)
        free_entry(entry);
}

static void respond(struct entry *entry)
{
    const struct msg_task_reply progress = {.batch.counts.bytes = atomic_load(&entry->task.bytes)};
    struct buf header = BUF_INIT;

    msg_task_reply_encode(entry->ended ? &entry->task.reply : &progress, &header);
    /* A listing must also fit in an order. */
    if (header.len > RPC_HEADER_BYTES_MAX - 2 * JOB_BYTES_MAX) {
        header.len = 0;
        msg_task_reply_encode(
            &(struct msg_task_reply){.outcome = TASK_FAILED,
                                     .error = "the list of objects is too long; split the load"},
            &header);
    }
    rpc_request_reply_status(entry->poll, header.err, TG_ERRMSG(""), buf_slice(&header));
    buf_close(&header);
    entry->poll = NULL;
    if (entry->ended)
        unlist(entry);
}

static void on_ended(struct loop_call *post)
{
    struct entry *entry = post->data;

    entry->ended = true;
    if (entry->service == NULL)
        free_entry(entry);
    else if (entry->poll != NULL)
        respond(entry);
}

static void run(void *data)
{
    struct entry *entry = data;

    FAILPOINT("task.before_run");
    task_run(&entry->task, &entry->source);
    loop_post(entry->task.loads->loop, &entry->post);
}

/* Threads take tasks in turn, so with the usual time, the probes of idle jobs would keep all alive. */
static uint64_t on_idle(void *data)
{
    (void)data;
    return THREAD_IDLE_MS;
}

static void on_timer(void *data)
{
    struct task_service *service = data;
    const uint64_t now_ms = clock_monotonic_ms(service->loads->clock);
    const bool others_wait = thread_pool_is_exhausted(service->threads);

    for (struct entry *entry = service->entries, *next; entry != NULL; entry = next) {
        next = entry->next;
        atomic_store(&entry->task.others_wait, others_wait);
        if (entry->poll != NULL)
            respond(entry);
        else if (now_ms - entry->polled_ms > TASK_LEASE_MS)
            unlist(entry);
    }
    for (size_t i = 0; i < sizeof service->sources / sizeof service->sources[0]; i++)
        if (service->sources[i].tick != NULL)
            service->sources[i].tick(service->sources[i].ctx);
}

static struct activity activity_of_order(const struct msg_task *order)
{
    struct activity activity =
        activity_of_user(job_activity_kind(order->kind), order->owner, order->db, order->name);

    activity.job = order->job;
    return activity_with_action(activity, order->action == TASK_PROBE ? "probe" : "load");
}

/* Takes the order. Returns NULL if too many tasks wait. */
static struct entry *start(struct task_service *service, struct msg_task *order)
{
    struct entry *entry = tg_must_malloc(sizeof *entry);

    *entry =
        (struct entry){.task = {.order = *order, .loads = service->loads},
                       .source = service->sources[order->kind],
                       .service = service,
                       .job = {.run = run, .data = entry, .user = fair_share_user(order->owner)},
                       .post = {.run = on_ended, .data = entry}};
    entry->job.activity = activity_of_order(order);
    *order = (struct msg_task){0};
    snprintf(entry->task.error_url_prefix, sizeof entry->task.error_url_prefix,
             "%s://%s/api/_load_error_log?file=", service->https ? "https" : "http",
             service->address);
    if (thread_pool_submit(service->threads, &entry->job) != 0) {
        free_entry(entry);
        return NULL;
    }
    DL_APPEND(service->entries, entry);
    if (service->timer == NULL) {
        service->timer = loop_timer_open(service->loads->loop, on_timer, service);
        loop_timer_start(service->timer, TASK_POLL_MS, TASK_POLL_MS);
    }
    return entry;
}

void task_service_handle(struct task_service *service, struct rpc_request *request)
{
    struct entry *entry = service->entries;
    struct msg_task order;
    int err = msg_task_decode(rpc_request_header(request), &order);

    if (err != 0) {
        rpc_request_fail(request, err, "could not decode the task");
        return;
    }
    const bool starts = order.action == TASK_PROBE || order.action == TASK_LOAD;
    while (entry != NULL && entry->task.order.id != order.id)
        entry = entry->next;
    if (entry == NULL && starts)
        entry = start(service, &order);
    if (entry == NULL) {
        rpc_request_fail(request, starts ? TG_BUSY : TG_NOT_FOUND, "");
    } else {
        if (entry->poll != NULL)
            rpc_request_drop(entry->poll);
        entry->poll = request;
        entry->polled_ms = clock_monotonic_ms(service->loads->clock);
        if (order.action == TASK_STOP)
            unlist(entry);
        else if (entry->ended)
            respond(entry);
    }
    msg_task_close(&order);
}

struct task_service *task_service_open(struct load_context *loads,
                                       const struct task_source sources[JOB_KINDS],
                                       unsigned running_max)
{
    struct task_service *s = tg_must_calloc(1, sizeof *s);

    s->threads = thread_pool_open(&(struct thread_pool_options){.threads_max = running_max,
                                                                .queue_max = WAITING_MAX,
                                                                .on_idle = on_idle},
                                  loads->memory);
    s->loads = loads;
    memcpy(s->sources, sources, sizeof s->sources);
    return s;
}

void task_service_set_address(struct task_service *service, const char *address, bool https)
{
    snprintf(service->address, sizeof service->address, "%s", address);
    service->https = https;
}

bool task_service_is_busy(const struct task_service *service)
{
    return service->entries != NULL;
}

void task_service_stop(struct task_service *service)
{
    loop_timer_close(service->timer);
    for (struct entry *entry = service->entries, *next; entry != NULL; entry = next) {
        next = entry->next;
        unlist(entry);
    }
}

void task_service_close(struct task_service *service)
{
    thread_pool_close(service->threads);
    free(service);
}
