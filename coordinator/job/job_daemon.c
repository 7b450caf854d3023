/* SPDX-License-Identifier: Apache-2.0 */
/* Requests in flight name their run instead of pointing to it, so a run can end at any time. */
#include "coordinator/job/job_daemon.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/log.h"

enum { CALL_MS = TASK_LEASE_MS / 2 };

struct job_daemon {
    struct consensus *consensus;
    struct participant_calls *participants;
    struct clock *clock;
    struct job_view view;
    uint64_t term; /* in which the runs began */
    struct job_planner *planners[LOAD_JOBS_MAX];
    uint32_t planner_count;
    uint32_t references; /* the owner, and requests in flight */
};

struct call {
    struct consensus_request request;
    struct job_daemon *daemon;
    uint64_t term, job, generation, task;
};

static struct job_planner *find_planner(const struct job_daemon *daemon, uint64_t job,
                                        uint64_t generation)
{
    for (uint32_t i = 0; daemon != NULL && i < daemon->planner_count; i++)
        if (daemon->planners[i]->job == job && daemon->planners[i]->generation == generation)
            return daemon->planners[i];
    return NULL;
}

const struct job_planner *job_daemon_find(const struct job_daemon *daemon,
                                          const struct load_job *job)
{
    static const struct job_planner none;
    const struct job_planner *planner = find_planner(daemon, job->id, job->generation);
    return planner != NULL && !load_job_has_ended(job) ? planner : &none;
}

static bool is_current(const struct job_daemon *daemon, const struct job_planner *planner)
{
    const struct consensus *consensus = daemon->consensus;
    const struct load_job *job =
        load_jobs_find(&consensus_state(consensus)->load_jobs, planner->job);
    return job != NULL && job->generation == planner->generation &&
           consensus_is_leader(consensus) && consensus->ops->term(consensus) == daemon->term;
}

static const struct job_view *view_of(struct job_daemon *daemon)
{
    daemon->view.state = consensus_state(daemon->consensus);
    daemon->view.now_ms = clock_monotonic_ms(daemon->clock);
    daemon->view.elapsed_ms = daemon->consensus->ops->elapsed_ms(daemon->consensus);
    return &daemon->view;
}

/* ---- Requests ---- */

static struct call *open_call(struct job_daemon *daemon, uint64_t job, uint64_t generation)
{
    struct call *call = tg_must_malloc(sizeof *call);
    *call =
        (struct call){.daemon = daemon, .term = daemon->term, .job = job, .generation = generation};
    daemon->references++;
    return call;
}

static struct job_planner *run_of(const struct call *call)
{
    struct job_planner *planner = find_planner(call->daemon, call->job, call->generation);
    return planner != NULL && call->term == call->daemon->term && is_current(call->daemon, planner)
               ? planner
               : NULL;
}

static void close_call(struct call *call)
{
    if (--call->daemon->references == 0)
        free(call->daemon);
    free(call);
}

static void on_replied(void *data, int err, const struct msg_task_reply *reply)
{
    struct call *call = data;
    struct job_planner *planner = run_of(call);

    if (planner != NULL)
        job_planner_replied(view_of(call->daemon), planner, call->task, err, reply);
    close_call(call);
}

static void send_task(void *data, const struct job_planner *planner, node_id node,
                      const struct msg_task *task)
{
    struct job_daemon *daemon = data;
    const struct participant_info *participant =
        participants_find(&daemon->view.state->participants, node);

    if (participant == NULL)
        return;
    struct call *call = open_call(daemon, planner->job, planner->generation);
    call->task = task->id;
    daemon->participants->ops->task(daemon->participants, node, participant->rpc, task, CALL_MS,
                                    on_replied, call);
}

static void on_applied(struct consensus_request *request, int err,
                       const struct apply_result *result)
{
    struct call *call = request->data;
    struct job_planner *planner = run_of(call);

    if (planner != NULL)
        job_planner_applied(view_of(call->daemon), planner, err == 0 ? result : NULL);
    close_call(call);
}

static void propose(void *data, const struct command *command)
{
    const struct command_job_step *step = &command->job_step;
    struct call *call = open_call(data, step->batch.job, step->batch.generation);

    if (step->reason[0] != '\0')
        log_warn("job", "failed id=%" PRIu64 " command=%s reason=%s", call->job,
                 command_type_name(command->type), log_quote(step->reason));
    call->request = (struct consensus_request){.done = on_applied, .data = call};
    consensus_propose(call->daemon->consensus, command, &call->request);
}

/* ---- Lifecycle ---- */

struct job_daemon *job_daemon_open(struct consensus *consensus,
                                   struct participant_calls *participants,
                                   const struct health *health, struct clock *clock,
                                   struct random_source *random)
{
    struct job_daemon *daemon = tg_must_malloc(sizeof *daemon);
    *daemon = (struct job_daemon){.consensus = consensus,
                                  .participants = participants,
                                  .clock = clock,
                                  .view = {.health = health,
                                           .random = random,
                                           .send = send_task,
                                           .propose = propose,
                                           .data = daemon},
                                  .references = 1};
    return daemon;
}

static void remove_run(struct job_daemon *daemon, uint32_t i, const struct job_view *view)
{
    job_planner_close(view, daemon->planners[i]);
    free(daemon->planners[i]);
    daemon->planners[i] = daemon->planners[--daemon->planner_count];
}

void job_daemon_close(struct job_daemon *daemon)
{
    while (daemon != NULL && daemon->planner_count > 0)
        remove_run(daemon, 0, NULL);
    if (daemon != NULL && --daemon->references == 0)
        free(daemon);
}

void job_daemon_run(struct job_daemon *daemon)
{
    const struct job_view *view = view_of(daemon);
    const struct load_jobs *jobs = &view->state->load_jobs;

    for (uint32_t i = daemon->planner_count; i-- > 0;)
        if (!is_current(daemon, daemon->planners[i]))
            remove_run(daemon, i, view);
    daemon->term = daemon->consensus->ops->term(daemon->consensus);
    for (uint32_t i = 0; i < jobs->count && consensus_is_leader(daemon->consensus); i++) {
        struct job_planner *planner =
            find_planner(daemon, jobs->list[i].id, jobs->list[i].generation);
        if (planner == NULL) {
            planner = daemon->planners[daemon->planner_count++] = tg_must_malloc(sizeof *planner);
            job_planner_init(planner, &jobs->list[i], view->now_ms);
        }
        job_planner_plan(view, planner);
    }
}

/* ---- Metrics ---- */

enum series { ROWS, ERROR_ROWS, FAILURES, LAG, RETRYING, PAUSED, SERIES_COUNT };

static uint64_t measure(enum series series, const struct load_job *job,
                        const struct job_planner *planner)
{
    uint64_t values[] = {[ROWS] = job->counts.loaded,
                         [ERROR_ROWS] = job->counts.filtered,
                         [FAILURES] = planner->failures,
                         [RETRYING] = planner->error[0] != '\0',
                         [PAUSED] = job->failed};

    for (uint32_t i = 0; series == LAG && i < job->cursor_count; i++) {
        const int64_t lag = job_planner_lag(planner, &job->cursors[i]);
        values[LAG] += (uint64_t)MAX(lag, 0);
    }
    return values[series];
}

static void print_header(const char *name, const char *type, const char *help, struct buf *out)
{
    buf_printf(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

void job_daemon_print_metrics(const struct job_daemon *daemon, struct buf *out)
{
    enum { RECENT_MS = 3600 * 1000 };
    static const struct {
        const char *name, *type, *help;
    } table[] = {
        [ROWS] = {"tidegate_routine_load_rows_total", "counter", "rows committed"},
        [ERROR_ROWS] = {"tidegate_routine_load_error_rows_total", "counter", "bad rows skipped"},
        [FAILURES] = {"tidegate_routine_load_task_failures_total", "counter", "failed tasks"},
        [LAG] = {"tidegate_routine_load_lag", "gauge", "offsets that remain to be loaded"},
        [RETRYING] = {"tidegate_routine_load_retrying", "gauge", "1 while tasks keep failing"},
        [PAUSED] = {"tidegate_routine_load_paused", "gauge", "1 if an error paused the job"}};

    if (daemon == NULL || !consensus_is_leader(daemon->consensus))
        return;
    const struct load_jobs *jobs = &consensus_state(daemon->consensus)->load_jobs;
    for (enum series series = 0; series < SERIES_COUNT; series++) {
        print_header(table[series].name, table[series].type, table[series].help, out);
        for (uint32_t i = 0; i < jobs->count; i++) {
            const struct load_job *job = &jobs->list[i];
            if (job->kind == ROUTINE_LOAD) /* its name needs no escaping */
                buf_printf(out, "%s{id=\"%" PRIu64 "\",name=\"%s\"} %" PRIu64 "\n",
                           table[series].name, job->id, job->name,
                           measure(series, job, job_daemon_find(daemon, job)));
        }
    }
    const uint64_t elapsed_ms = daemon->consensus->ops->elapsed_ms(daemon->consensus);
    unsigned running = 0, failed = 0;
    for (uint32_t i = 0; i < jobs->count; i++)
        running += jobs->list[i].kind == BROKER_LOAD;
    for (uint32_t i = 0; i < jobs->ended_count; i++)
        failed +=
            jobs->ended[i].failed && elapsed_ms < jobs->ended[i].changed_elapsed_ms + RECENT_MS;
    print_header("tidegate_broker_loads", "gauge", "Broker Loads that are pending or loading", out);
    buf_printf(out, "tidegate_broker_loads %u\n", running);
    print_header("tidegate_load_jobs_failed", "gauge",
                 "jobs that an error cancelled in the last hour", out);
    buf_printf(out, "tidegate_load_jobs_failed %u\n", failed);
}
