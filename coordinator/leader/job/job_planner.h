/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which tasks and commands a job needs, without I/O. A planner holds what the leader knows about
 * one generation of a job. Losing it is safe: apply refuses whatever is stale. See docs/internals/execution.md. */
#ifndef TG_COORDINATOR_LEADER_JOB_JOB_PLANNER_H
#define TG_COORDINATOR_LEADER_JOB_JOB_PLANNER_H

#include "common/base/hash.h"
#include "common/base/random.h"
#include "common/proto/msg_task.h"
#include "coordinator/leader/health/health.h"
#include "coordinator/machine/apply/apply.h"

enum {
    JOB_ATTEMPTS_MAX = 20,
    JOB_PROBE_SLOT = JOB_TASKS_MAX,
    EXPORT_REST_FACTOR = 4, /* an export rests this many times as long as it rewrites files */
    /* Rest that may be postponed, so that an occasional rewrite does not delay the next rows. */
    EXPORT_POSTPONED_REST_MS = 10000,
    /* Writes of a consistent set and of names in a catalog have no condition, so a late request of an
     * earlier task could undo them. They are checked once more after this time. */
    EXPORT_RECHECK_MS = 60000,
    EXPORT_BACKOFF_MS_MAX = 60000,
    /* An idle export checks its location at least once in so many intervals. */
    EXPORT_CHECK_INTERVALS = 60,
    /* For how long the exports of a purged database, which no statement can stop, are retried. */
    EXPORT_ORPHAN_MS = 3600000,
    BROKER_LOADS_MAX = 8,      /* at a time; later ones wait */
    EXPORT_ROUNDS_PER_NODE = 4 /* at a time, on average; later ones wait */
};

/* Runs one task at a time. */
struct job_slot {
    uint64_t task; /* 0 while idle */
    node_id node;
    uint64_t started_ms;
    bool awaits_reply;
    bool is_caught_up; /* Routine Load: it has no task until a probe finds messages */
    uint32_t failures; /* in a row */
    uint64_t due_ms;   /* of the next request */
    /* Broker Load: a part of one listing. */
    uint32_t target, first, count;
    uint64_t bytes; /* read so far */
    bool done;
};

struct job_planner {
    UT_hash_handle hh; /* this and the next belong to the daemon */
    bool is_due;
    uint64_t job, generation;
    enum job_kind kind;
    /* A Broker Load or a round of an export starts when the daemon gives it a turn. */
    bool has_turn;
    uint64_t place;     /* among those that wait for one, lowest first; 0 if it does not wait */
    uint64_t user;      /* fair_share_user() of the owner */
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
    char failure[TG_ERRMSG_MAX]; /* why the job must not be retried, or "" */
    uint64_t reports_due_ms;     /* until when a failed attempt waits for its tasks, or 0 */
    /* Export. It uses the first slot. */
    struct {
        bool is_done;              /* the last round succeeded, and the log has its progress */
        version_t version;         /* this and the next: of the table, when that round started */
        uint64_t savepoints;       /* a checksum */
        uint64_t name;             /* of a table job, likewise: a checksum */
        uint32_t feature_level;    /* likewise; a round after an upgrade updates the metadata */
        version_t erase_until;     /* likewise; see erasure_half_due */
        enum export_work work;     /* of the last task */
        uint64_t late_until_ms;    /* until when a lost task may still write */
        bool needs_recheck;        /* see EXPORT_RECHECK_MS */
        bool is_check;             /* the round began without a change of the table */
        uint32_t hard_failures;    /* those of the slot's failures that were TASK_FAILED */
        bool is_first;             /* the first export of a table job, which may take hours */
        uint64_t failing_since_ms; /* the first of the slot's failures in a row */
        uint64_t expiry_ms;        /* when a round is due without a change */
        uint64_t rested_ms;        /* when it would have had the rest for all its rounds */
    } round;
    /* Database export. Its only task checks the location and the catalog, and writes the consistent set. */
    uint64_t next_round_ms;
    uint32_t paused_tables;
    uint64_t names;            /* the last result of database_export_list_names() */
    uint64_t names_recheck_ms; /* when to send those names once more; 0 for never */
};

struct job_nodes {
    uint32_t count;
    node_id list[NODES_MAX];
};

/* The callbacks copy their arguments. Outcomes arrive later, through the two functions below. */
struct job_view {
    const struct state *state;
    const struct health *health;
    struct random_source *random;
    uint64_t now_ms, elapsed_ms;
    /* Only job_planner_plan needs these three. */
    const struct job_nodes *nodes; /* from job_usable_nodes */
    uint32_t routine_loads;        /* in the cluster */
    bool may_cancel;               /* a job whose table was dropped */
    void (*send)(void *data, const struct job_planner *planner, node_id node,
                 const struct msg_task *task);
    void (*propose)(void *data, const struct command *command);
    const struct job_planner *(*find)(void *data, const struct job *job); /* never NULL */
    void *data;
};

/* In all of these, the run's job must exist and be in the run's generation. */
void job_planner_replied(const struct job_view *view, struct job_planner *planner, uint64_t task,
                         int err, const struct msg_task_reply *reply);
/* result is NULL if the outcome is unknown. */
void job_planner_applied(const struct job_view *view, struct job_planner *planner,
                         const struct apply_result *result);
void job_planner_plan(const struct job_view *view, struct job_planner *planner);

void job_planner_init(struct job_planner *planner, const struct job *job, uint64_t now_ms);
/* Stops its tasks, unless view is NULL. */
void job_planner_close(const struct job_view *view, struct job_planner *planner);

/* The participants that can run a task. Needs only the view's state, health and now_ms. */
struct job_nodes job_usable_nodes(const struct job_view *view);

/* The age of the oldest version that an export lacks, or 0. A running database export leaves out the tables
 * that it has given up. Times are since the epoch. */
uint64_t export_lag_seconds(const struct state *state, const struct job *job, uint64_t now_us);

uint32_t job_planner_task_count(const struct job_planner *planner);
/* Offsets from the cursor to the end of its partition at the last probe, or -1 if unknown. */
int64_t job_planner_lag(const struct job_planner *planner, const struct job_cursor *cursor);

#endif
