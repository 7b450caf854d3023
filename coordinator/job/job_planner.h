/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which tasks and commands a load job needs, without I/O. A planner holds what the leader knows about
 * one generation of a job. Losing it is safe: apply refuses whatever is stale. See docs/internals/execution.md. */
#ifndef TG_COORDINATOR_JOB_JOB_PLANNER_H
#define TG_COORDINATOR_JOB_JOB_PLANNER_H

#include "common/base/random.h"
#include "common/proto/msg_task.h"
#include "coordinator/apply/apply.h"
#include "coordinator/health/health.h"

enum { JOB_ATTEMPTS_MAX = 20, JOB_PROBE_SLOT = JOB_TASKS_MAX };

/* Runs one task at a time. */
struct job_slot {
    uint64_t task; /* 0 while idle */
    node_id node;
    uint64_t started_ms;
    bool awaits_reply;
    uint32_t failures; /* in a row */
    uint64_t due_ms;   /* of the next request */
    /* Broker Load: a part of one listing. */
    uint32_t target, first, count;
    uint64_t bytes; /* read so far */
    bool done;
};

struct job_planner {
    uint64_t job, generation;
    uint32_t proposals; /* in flight; no task starts meanwhile */
    struct job_slot slots[JOB_TASKS_MAX + 1];
    uint64_t failures;
    char error[TG_ERRMSG_MAX];     /* the last one that is being retried, or "" */
    struct msg_task_reply *probes; /* the latest for each target; owned */
    uint32_t probe_count;
    char bad_row[TG_ERRMSG_MAX]; /* the first error of the latest batch that had only bad rows */
    /* Broker Load. */
    uint32_t slot_count, objects, loads;
    uint64_t bytes; /* of all objects */
    struct job_counts counts;
    char error_url[JOB_ERROR_URL_BYTES];
};

/* The callbacks copy their arguments. Outcomes arrive later, through the two functions below. */
struct job_view {
    const struct state *state;
    const struct health *health;
    struct random_source *random;
    uint64_t now_ms, elapsed_ms;
    void (*send)(void *data, const struct job_planner *planner, node_id node,
                 const struct msg_task *task);
    void (*propose)(void *data, const struct command *command);
    void *data;
};

/* In all of these, the run's job must exist and be in the run's generation. */
void job_planner_replied(const struct job_view *view, struct job_planner *planner, uint64_t task,
                         int err, const struct msg_task_reply *reply);
/* result is NULL if the outcome is unknown. */
void job_planner_applied(const struct job_view *view, struct job_planner *planner,
                         const struct apply_result *result);
void job_planner_plan(const struct job_view *view, struct job_planner *planner);

void job_planner_init(struct job_planner *planner, const struct load_job *job, uint64_t now_ms);
/* Stops its tasks, unless view is NULL. */
void job_planner_close(const struct job_view *view, struct job_planner *planner);

uint32_t job_planner_task_count(const struct job_planner *planner);
/* Offsets from the cursor to the end of its partition at the last probe, or -1 if unknown. */
int64_t job_planner_lag(const struct job_planner *planner, const struct job_cursor *cursor);

#endif
