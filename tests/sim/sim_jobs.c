/* SPDX-License-Identifier: Apache-2.0 */
/* A task writes generated rows like any load, and remembers which input they stand for. */
#include "tests/sim/sim_jobs.h"

#include <string.h>

#include "common/base/check.h"
#include "common/proto/msg_task.h"
#include "tests/sim/sim_archive.h"
#include "tests/sim/sim_setup.h"

enum {
    TASKS_MAX = 8192,
    PARTITIONS = 3,
    OBJECTS = 3,
    BROKER_TABLES = 2,
    STEP_US_MAX = 300 * 1000,
    START_US_MAX = 600 * 1000
};

#define CREATE_TEXT                                                                               \
    "CREATE ROUTINE LOAD r ON t1 COLUMNS (k) PROPERTIES ('max_batch_interval' = '1') FROM KAFKA " \
    "('kafka_broker_list' = 'k:1', 'kafka_topic' = 'x', 'kafka_default_offsets' = '0')"

struct sim_task {
    struct sim_jobs *jobs;
    uint64_t id, epoch;
    const struct sim_participant *on;
    bool is_probe, started;
    unsigned table, objects; /* a bit for each */
    txn_id txn;              /* 0 for the Routine Load */
    struct job_batch batch;
    struct job_range ranges[PARTITIONS];
    const struct sim_history *load; /* NULL if it found no rows */
};

struct sim_jobs {
    struct sim_net *net;
    struct sim_coordinator **coordinators;
    struct sim_clients *clients;
    int64_t end; /* of every partition */
    uint32_t partitions, labels, statements, task_count;
    struct sim_task tasks[TASKS_MAX];
};

static bool has_row(int64_t offset)
{
    return offset % 8 < 5;
}

/* ---- statements ---- */

static void on_response(void *data, int err, struct slice header)
{
    (void)err;
    (void)header;
    ((struct sim_jobs *)data)->statements--;
}

static void send_statement(struct sim_jobs *jobs, const char *statement)
{
    struct buf text = BUF_INIT;
    buf_append_str(&text, statement);
    jobs->statements++;
    sim_setup_statement(jobs->net, jobs->coordinators, &text, on_response, jobs);
}

static void on_step(void *data)
{
    static const char *const statements[] = {
        CREATE_TEXT,
        "PAUSE ALL ROUTINE LOAD",
        "RESUME ALL ROUTINE LOAD",
        "RESUME ROUTINE LOAD FOR r",
        "ALTER ROUTINE LOAD FOR r PROPERTIES ('desired_concurrent_number' = '2')",
        "CANCEL LOAD WHERE LABEL LIKE '%1'"};
    struct sim_jobs *jobs = data;
    struct sim_world *world = &jobs->net->world;
    uint64_t choice = sim_world_below(world, 12);
    char text[256];

    if (jobs->net->settling)
        return;
    jobs->partitions += ++jobs->end == 10;
    if (choice < sizeof statements / sizeof statements[0]) {
        send_statement(jobs, statements[choice]);
    } else if (choice >= 10) { /* each label is tried twice */
        snprintf(text, sizeof text,
                 "LOAD LABEL b%u (DATA INFILE ('http://s/0') INTO TABLE t0 (k), DATA INFILE "
                 "('http://s/1') "
                 "INTO TABLE t1 (k)) PROPERTIES ('load_parallelism' = '2', 'timeout' = '20')",
                 jobs->labels++ / 2);
        send_statement(jobs, text);
    }
    sim_world_after(world, sim_world_below(world, STEP_US_MAX), on_step, jobs, NULL);
}

void sim_jobs_start(struct sim_net *net, struct sim_coordinator **coordinators,
                    struct sim_clients *clients)
{
    struct sim_jobs *jobs = net->jobs = tg_must_calloc(1, sizeof *jobs);
    jobs->net = net;
    jobs->coordinators = coordinators;
    jobs->clients = clients;
    jobs->partitions = PARTITIONS - 1;
    send_statement(jobs, CREATE_TEXT);
    on_step(jobs);
}

/* ---- tasks ---- */

static void on_start(void *data)
{
    struct sim_task *task = data;

    if (!task->on->up || task->on->epoch != task->epoch)
        return;
    task->started = true;
    for (uint32_t i = 0; i < task->batch.range_count; i++)
        for (struct job_range *range = &task->ranges[i]; range->to < task->jobs->end; range->to++)
            task->batch.counts.loaded += has_row(range->to);
    if (!task->is_probe && (task->txn != 0 || task->batch.counts.loaded > 0))
        task->load = sim_clients_task(task->jobs->clients, task->on->node - 1, task->table,
                                      task->txn, &task->batch);
}

static struct sim_task *add_task(struct sim_jobs *jobs, const struct sim_participant *on,
                                 const struct msg_task *order)
{
    TG_CHECK(jobs->task_count < TASKS_MAX);
    struct sim_task *task = &jobs->tasks[jobs->task_count++];
    struct sim_world *world = &jobs->net->world;

    *task = (struct sim_task){
        .jobs = jobs,
        .id = order->id,
        .epoch = on->epoch,
        .on = on,
        .is_probe = order->action == TASK_PROBE,
        .table = (unsigned)(order->target.name[1] - '0'),
        .txn = order->txn,
        .batch = {.job = order->job, .generation = order->generation, .ranges = task->ranges}};
    task->batch.range_count = task->is_probe ? jobs->partitions : order->cursor_count;
    for (uint32_t i = 0; i < task->batch.range_count; i++) {
        struct job_cursor at =
            task->is_probe ? (struct job_cursor){.partition = (int32_t)i} : order->cursors[i];
        task->ranges[i] =
            (struct job_range){.partition = at.partition, .from = at.offset, .to = at.offset};
    }
    for (uint32_t i = 0; i < order->object_count; i++)
        task->objects |= 1u << order->objects[i].bytes;
    sim_world_after(world, task->is_probe ? 1 : sim_world_below(world, START_US_MAX), on_start,
                    task, NULL);
    return task;
}

static enum task_outcome outcome_of(const struct sim_task *task)
{
    if (!task->started || (task->load != NULL && !task->load->ended))
        return TASK_RUNNING;
    if (task->load == NULL)
        return task->is_probe ? TASK_DONE : TASK_NO_ROWS;
    return task->load->accepted ? TASK_DONE : TASK_RETRY;
}

void sim_jobs_serve(struct sim_jobs *jobs, const struct sim_participant *on,
                    struct rpc_request *request)
{
    static char url[] = "object";
    struct job_object objects[OBJECTS];
    struct sim_task *task = NULL;
    struct msg_task order;
    struct buf header = BUF_INIT;

    TG_CHECK(msg_task_decode(rpc_request_header(request), &order) == 0);
    for (uint32_t i = 0; i < OBJECTS; i++)
        objects[i] = (struct job_object){.url = url, .bytes = i};
    for (uint32_t i = jobs->task_count; i-- > 0 && task == NULL;)
        if (jobs->tasks[i].id == order.id && jobs->tasks[i].epoch == on->epoch)
            task = &jobs->tasks[i];
    if (task == NULL && order.action <= TASK_LOAD && on->epoch != 0)
        task = add_task(jobs, on, &order);
    if (task != NULL)
        msg_task_reply_encode(&(struct msg_task_reply){.outcome = outcome_of(task),
                                                       .batch = task->batch,
                                                       .loads = 1,
                                                       .object_count = OBJECTS,
                                                       .objects = objects},
                              &header);
    msg_task_close(&order);
    rpc_request_reply_take(request, task != NULL ? 0 : TG_NOT_FOUND, &header, NULL);
}

/* ---- checks ---- */

static const struct state *newest_state(const struct sim_jobs *jobs)
{
    const struct sim_coordinator *newest = sim_coordinator_newest(jobs->coordinators);
    return newest != NULL ? sim_coordinator_state(newest) : NULL;
}

bool sim_jobs_settle(struct sim_jobs *jobs)
{
    const struct state *state = newest_state(jobs);
    if (state == NULL || jobs->statements > 0 || state->load_jobs.count > 1)
        return false;
    const struct load_job *job = state->load_jobs.list;
    if (state->load_jobs.count == 0 || job->state == LOAD_JOB_PAUSED) {
        send_statement(jobs, state->load_jobs.count == 0 ? CREATE_TEXT : "RESUME ALL ROUTINE LOAD");
        return false;
    }
    for (uint32_t i = 0; i < job->cursor_count; i++)
        if (job->cursors[i].offset != jobs->end)
            return false;
    return job->cursor_count == jobs->partitions;
}

static bool is_visible(const struct sim_jobs *jobs, const struct sim_task *task)
{
    if (task->load == NULL || (task->txn != 0 && !task->load->accepted))
        return false;
    const struct txn *txn =
        sim_archive_txn(jobs->net->archive, newest_state(jobs), task->load->txn);
    return txn != NULL && txn->state == TXN_VISIBLE;
}

static void check_message(struct sim_jobs *jobs, int32_t partition, int64_t offset)
{
    unsigned copies = 0;
    for (const struct sim_task *task = jobs->tasks; task < jobs->tasks + jobs->task_count; task++)
        for (uint32_t i = 0; i < task->batch.range_count; i++) {
            const struct job_range *range = &task->ranges[i];
            copies += range->partition == partition && range->from <= offset &&
                      offset < range->to && is_visible(jobs, task);
        }
    if (copies != 1)
        sim_net_fail(jobs->net, "offset %ld of partition %d is visible %u times", offset, partition,
                     copies);
    jobs->net->result->job_messages++;
}

static void check_broker_load(struct sim_jobs *jobs, const struct load_job *job)
{
    const bool finished = job->state == LOAD_JOB_FINISHED;
    unsigned seen = 0, twice = 0;

    for (const struct sim_task *task = jobs->tasks; task < jobs->tasks + jobs->task_count; task++)
        if (task->batch.job == job->id && is_visible(jobs, task)) {
            twice |= seen & task->objects << OBJECTS * task->table;
            seen |= task->objects << OBJECTS * task->table;
        }
    if (twice != 0 || seen != (finished ? (1u << OBJECTS * BROKER_TABLES) - 1 : 0))
        sim_net_fail(jobs->net, "job %s in state %d has loaded the objects %x, and %x twice",
                     job->name, job->state, seen, twice);
    for (const struct load_job *old = newest_state(jobs)->load_jobs.ended; old < job; old++)
        if (old->state == LOAD_JOB_FINISHED && strcmp(old->name, job->name) == 0)
            sim_net_fail(jobs->net, "label %s was used again", job->name);
    jobs->net->result->jobs_retried += finished && job->generation > 1;
}

void sim_jobs_check(struct sim_jobs *jobs)
{
    if (!sim_jobs_settle(jobs)) {
        sim_net_fail(jobs->net, "the load jobs did not complete");
        return;
    }
    for (uint32_t partition = 0; partition < jobs->partitions; partition++)
        for (int64_t offset = 0; offset < jobs->end; offset++)
            if (has_row(offset))
                check_message(jobs, (int32_t)partition, offset);
    for (uint32_t i = 0; i < newest_state(jobs)->load_jobs.ended_count; i++)
        check_broker_load(jobs, &newest_state(jobs)->load_jobs.ended[i]);
}
