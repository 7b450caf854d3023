/* SPDX-License-Identifier: Apache-2.0 */
/* Requests in flight name their planner instead of pointing to it, so that it can end at any time. */
#include "coordinator/leader/job/job_daemon.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/proto/message.h"

enum { CALL_MS = TASK_LEASE_MS / 2 };

struct job_daemon {
    struct daemon base;
    struct job_planner *planners[JOBS_MAX];
    uint32_t planner_count;
};

/* What a request or proposal belongs to. */
struct call {
    uint64_t job, generation, task;
    node_id node;
};

static struct job_planner *find_planner(const struct daemon *daemon, uint64_t job,
                                        uint64_t generation)
{
    const struct job_daemon *d = (const struct job_daemon *)daemon;

    for (uint32_t i = 0; d != NULL && i < d->planner_count; i++)
        if (d->planners[i]->job == job && d->planners[i]->generation == generation)
            return d->planners[i];
    return NULL;
}

const struct job_planner *job_daemon_find(const struct daemon *daemon, const struct job *job)
{
    static const struct job_planner none;

    TG_CHECK(daemon == NULL || daemon->type == &job_daemon);
    const struct job_planner *planner = find_planner(daemon, job->id, job->generation);
    return planner != NULL && !job_has_ended(job) ? planner : &none;
}

static bool is_current(const struct daemon *daemon, const struct job_planner *planner)
{
    const struct job *job = jobs_find(&daemon_state(daemon)->jobs, planner->job);
    return job != NULL && job->generation == planner->generation &&
           consensus_is_leader(daemon->context->consensus);
}

/* ---- Requests ---- */

static struct job_view view_of(struct daemon *daemon);

static struct job_planner *planner_of(const struct daemon *daemon, const struct call *call)
{
    struct job_planner *planner = find_planner(daemon, call->job, call->generation);
    return planner != NULL && is_current(daemon, planner) ? planner : NULL;
}

static void on_replied(struct daemon *daemon, const void *arg, int err, const char *error,
                       const void *reply)
{
    const struct call *call = arg;
    const struct job_view view = view_of(daemon);
    struct job_planner *planner = planner_of(daemon, call);

    (void)error;
    health_record_error(daemon->context->health, call->node, err);
    if (planner != NULL)
        job_planner_replied(&view, planner, call->task, err, reply);
}

static void send_task(void *daemon, const struct job_planner *planner, node_id node,
                      const struct msg_task *task)
{
    const struct participant_info *participant =
        participants_find(&daemon_state(daemon)->participants, node);
    const struct call call = {planner->job, planner->generation, task->id, node};

    if (participant != NULL)
        daemon_send(daemon, participant, MSG_TASK, task, CALL_MS, on_replied, DAEMON_ARG(call));
}

static void on_applied(struct daemon *daemon, const void *arg, int err,
                       const struct apply_result *result)
{
    const struct job_view view = view_of(daemon);
    struct job_planner *planner = planner_of(daemon, arg);

    if (planner != NULL)
        job_planner_applied(&view, planner, err == 0 ? result : NULL);
}

static void propose(void *daemon, const struct command *command)
{
    const struct command_job_step *step = &command->job_step;
    const struct call call = {.job = step->batch.job, .generation = step->batch.generation};

    if (step->reason[0] != '\0')
        log_warn("job", "failed id=%" PRIu64 " command=%s reason=%s", call.job,
                 command_type_name(command->type), log_quote(step->reason));
    daemon_propose(daemon, command, on_applied, DAEMON_ARG(call));
}

static struct job_view view_of(struct daemon *daemon)
{
    const struct job_daemon *d = (const struct job_daemon *)daemon;

    return (struct job_view){.state = daemon_state(daemon),
                             .health = daemon->context->health,
                             .random = daemon->context->random,
                             .now_ms = daemon_now_ms(daemon),
                             .elapsed_ms = daemon_elapsed_ms(daemon),
                             .planners = d->planners,
                             .planner_count = d->planner_count,
                             .send = send_task,
                             .propose = propose,
                             .data = daemon};
}

/* ---- Planners ---- */

static void remove_planner(struct job_daemon *d, uint32_t i, const struct job_view *view)
{
    job_planner_close(view, d->planners[i]);
    free(d->planners[i]);
    d->planners[i] = d->planners[--d->planner_count];
}

static void plan_jobs(struct daemon *daemon)
{
    struct job_daemon *d = (struct job_daemon *)daemon;
    struct job_view view = view_of(daemon);
    const struct jobs *jobs = &view.state->jobs;

    for (uint32_t i = d->planner_count; i-- > 0;)
        if (!is_current(daemon, d->planners[i]))
            remove_planner(d, i, &view);
    for (uint32_t i = 0; i < jobs->count; i++) {
        struct job_planner *planner =
            find_planner(daemon, jobs->list[i].id, jobs->list[i].generation);
        if (planner == NULL) {
            planner = d->planners[d->planner_count++] = tg_must_malloc(sizeof *planner);
            job_planner_init(planner, &jobs->list[i], view.now_ms);
        }
        view.planner_count = d->planner_count;
        job_planner_plan(&view, planner);
    }
}

/* A deposed leader stops its tasks. Those of a leader that shuts down end with their leases. */
static void release(struct daemon *daemon)
{
    struct job_daemon *d = (struct job_daemon *)daemon;
    const struct job_view view = view_of(daemon);

    while (d->planner_count > 0)
        remove_planner(d, 0, consensus_is_leader(daemon->context->consensus) ? NULL : &view);
}

const struct daemon_type job_daemon = {
    .size = sizeof(struct job_daemon), .run = plan_jobs, .release = release};

/* ---- Metrics ---- */

enum series { ROWS, ERROR_ROWS, FAILURES, LAG, RETRYING, PAUSED, SERIES_COUNT };

uint64_t job_total_lag(const struct job *job, const struct job_planner *planner)
{
    uint64_t total = 0;

    for (uint32_t i = 0; i < job->cursor_count; i++) {
        const int64_t lag = job_planner_lag(planner, &job->cursors[i]);
        total += (uint64_t)MAX(lag, 0);
    }
    return total;
}

bool job_failed_recently(const struct job *ended, uint64_t elapsed_ms)
{
    enum { RECENT_MS = 3600 * 1000 };

    return ended->failed && elapsed_ms < ended->changed_elapsed_ms + RECENT_MS;
}

static uint64_t measure(enum series series, const struct job *job,
                        const struct job_planner *planner)
{
    uint64_t values[] = {[ROWS] = job->counts.loaded,
                         [ERROR_ROWS] = job->counts.filtered,
                         [FAILURES] = planner->failures,
                         [RETRYING] = planner->error[0] != '\0',
                         [PAUSED] = job->failed};

    return series == LAG ? job_total_lag(job, planner) : values[series];
}

static void print_header(const char *name, const char *type, const char *help, struct buf *out)
{
    buf_printf(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

static void print_exports(const struct daemon *daemon, struct buf *out)
{
    static const struct {
        const char *name, *type, *help;
    } table[] = {
        {"tidegate_export_lag_seconds", "gauge", "age of the oldest version that is not exported"},
        {"tidegate_export_interval_seconds", "gauge", "the job's interval"},
        {"tidegate_export_written_bytes_total", "counter", "bytes of data files committed"},
        {"tidegate_export_rewritten_bytes_total", "counter", "those that replaced other files"},
        {"tidegate_export_task_failures_total", "counter", "failed rounds"},
        {"tidegate_export_failing", "gauge",
         "1 if an error paused the job, or rounds keep failing"}};
    const struct state *state = daemon_state(daemon);
    const uint64_t now_us = clock_wall_us(daemon->context->clock);

    for (size_t series = 0; series < sizeof table / sizeof table[0]; series++) {
        print_header(table[series].name, table[series].type, table[series].help, out);
        for (uint32_t i = 0; i < state->jobs.count; i++) {
            const struct job *job = &state->jobs.list[i];
            if (job->kind != EXPORT_JOB)
                continue;
            const struct job_planner *planner = job_daemon_find(daemon, job);
            const uint64_t values[] = {export_lag_seconds(state, job, now_us),
                                       job->limits.batch_seconds,
                                       job->lake.progress.bytes_written,
                                       job->lake.progress.bytes_rewritten,
                                       planner->failures,
                                       job->failed || planner->error[0] != '\0'};
            buf_printf(out, "%s{id=\"%" PRIu64 "\",name=\"%s\"} %" PRIu64 "\n", table[series].name,
                       job->id, job->name, values[series]);
        }
    }
}

void job_daemon_print_metrics(const struct daemon *daemon, struct buf *out)
{
    static const struct {
        const char *name, *type, *help;
    } table[] = {
        [ROWS] = {"tidegate_routine_load_rows_total", "counter", "rows committed"},
        [ERROR_ROWS] = {"tidegate_routine_load_error_rows_total", "counter", "bad rows skipped"},
        [FAILURES] = {"tidegate_routine_load_task_failures_total", "counter", "failed tasks"},
        [LAG] = {"tidegate_routine_load_lag", "gauge", "offsets that remain to be loaded"},
        [RETRYING] = {"tidegate_routine_load_retrying", "gauge", "1 while tasks keep failing"},
        [PAUSED] = {"tidegate_routine_load_paused", "gauge", "1 if an error paused the job"}};

    if (daemon == NULL || !consensus_is_leader(daemon->context->consensus))
        return;
    const struct jobs *jobs = &daemon_state(daemon)->jobs;
    for (enum series series = 0; series < SERIES_COUNT; series++) {
        print_header(table[series].name, table[series].type, table[series].help, out);
        for (uint32_t i = 0; i < jobs->count; i++) {
            const struct job *job = &jobs->list[i];
            if (job->kind == ROUTINE_LOAD) /* its name needs no escaping */
                buf_printf(out, "%s{id=\"%" PRIu64 "\",name=\"%s\"} %" PRIu64 "\n",
                           table[series].name, job->id, job->name,
                           measure(series, job, job_daemon_find(daemon, job)));
        }
    }
    const uint64_t elapsed_ms = daemon_elapsed_ms(daemon);
    unsigned running = 0, failed = 0;
    for (uint32_t i = 0; i < jobs->count; i++)
        running += jobs->list[i].kind == BROKER_LOAD && jobs->list[i].state != JOB_PAUSED;
    for (uint32_t i = 0; i < jobs->ended_count; i++)
        failed += job_failed_recently(&jobs->ended[i], elapsed_ms);
    print_header("tidegate_broker_loads", "gauge", "Broker Loads that are pending or loading", out);
    buf_printf(out, "tidegate_broker_loads %u\n", running);
    print_header("tidegate_load_jobs_failed", "gauge",
                 "jobs that an error cancelled in the last hour", out);
    buf_printf(out, "tidegate_load_jobs_failed %u\n", failed);
    print_exports(daemon, out);
}
