/* SPDX-License-Identifier: Apache-2.0 */
/* What each thread is working on: a tablet, a job, a request or a daemon. The crash report names
 * the activity of the thread that crashed, the status names activities that make no progress, and
 * quarantine.h holds back those that keep killing nodes.
 *
 *     RUN_ACTIVITY(activity_of_tablet(ACTIVITY_SCRUB, table, tablet), err = scrub(tablet));
 *
 * Activities nest, and the innermost counts. A work item of a thread pool runs in the activity that
 * the item holds. A thread that a job or a request starts, also inside a library, inherits the
 * activity (common/thread_start). All functions are thread-safe, and none allocates. */
#ifndef TG_COMMON_BASE_ACTIVITY_H
#define TG_COMMON_BASE_ACTIVITY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The user of the cluster's own loads, for the archive and for rebucketing. It cannot log in. */
#define SYSTEM_USER "__tidegate"

/* The values are stored and sent between nodes, so they must not change. A new kind goes last, and
 * needs a row in the tables of activity.c and quarantine_source.c. */
enum activity_kind {
    ACTIVITY_NONE = 0,
    /* The background work of a tablet. */
    ACTIVITY_FLUSH = 1,
    ACTIVITY_COMPACTION = 2, /* every step but the flush */
    ACTIVITY_INDEX = 3,
    ACTIVITY_SCRUB = 4,
    ACTIVITY_CLONE = 5, /* at its source too */
    ACTIVITY_GC = 6,
    /* The tasks of jobs. */
    ACTIVITY_ROUTINE_LOAD = 7,
    ACTIVITY_BROKER_LOAD = 8,
    ACTIVITY_EXPORT = 9,
    /* Requests. */
    ACTIVITY_LOAD = 10,
    ACTIVITY_READ = 11,
    ACTIVITY_STATEMENT = 12,
    ACTIVITY_OPERATION = 13, /* on the leader */
    /* The leader's background work. */
    ACTIVITY_DAEMON = 14,
    ACTIVITY_COMMAND = 15, /* that a daemon proposes; only the option `quarantine` names one */
    /* What a node cannot do without. It is never quarantined. */
    ACTIVITY_RPC = 16,
    ACTIVITY_APPLY = 17,
    ACTIVITY_HEARTBEAT = 18,
    ACTIVITY_STORE_WRITE = 19,
    ACTIVITY_START = 20,
    ACTIVITY_KINDS
};

enum {
    ACTIVITY_NAME_BYTES = 65, /* these two fit the names in common/types/ids.h */
    ACTIVITY_OBJECT_BYTES = 129,
    ACTIVITY_ACTION_BYTES = 37,
    ACTIVITY_TEXT_BYTES = 384,
    ACTIVITY_SUSPECTS_MAX = 16
};

/* A value without pointers. What is unknown or does not apply is 0 or "". */
struct activity {
    uint32_t kind;  /* enum activity_kind, or a higher value from a newer node */
    uint32_t watch; /* private: its place among the running activities of this process */
    uint64_t table, tablet, job, log_index; /* `table` only for the work of a tablet */
    char user[ACTIVITY_NAME_BYTES];
    char db[ACTIVITY_NAME_BYTES];
    /* The table as a request names it, or the name of the job, the daemon or the RPC. */
    char object[ACTIVITY_OBJECT_BYTES];
    /* Which statement or operation it is, such as "SELECT"; or which part of other work. */
    char action[ACTIVITY_ACTION_BYTES];
};

/* `tablet` is 0 for work on several, and `table` if they may belong to different tables. */
static inline struct activity activity_of_tablet(enum activity_kind kind, uint64_t table,
                                                 uint64_t tablet)
{
    return (struct activity){.kind = kind, .table = table, .tablet = tablet};
}

/* These three copy their strings, which may be NULL, and cut those that are too long. */
struct activity activity_of_user(enum activity_kind kind, const char *user, const char *db,
                                 const char *object);
struct activity activity_of_node(enum activity_kind kind, const char *object);
struct activity activity_with_action(struct activity activity, const char *action);

/* Whether the strings of an activity from a file are terminated. */
bool activity_is_valid(const struct activity *activity);
bool activity_is_of_tablet(const struct activity *activity);
bool activity_is_job(const struct activity *activity);
bool activity_is_request(const struct activity *activity);
/* False for what a node cannot do without. Also false for a statement or an operation without an action,
 * because it may be a commit, an abort or a request for the status. */
bool activity_can_be_quarantined(const struct activity *activity);
/* Whether a bug that one meets is likely to be met by the other too. They are then the same kind of
 * work on the tablets of one table, tasks of one job, or requests of one user, table and action. */
bool activity_is_same_work(const struct activity *a, const struct activity *b);

/* Writes a phrase such as "flush of tablet 12" or "load on shop.orders for user etl". The phrase
 * has no double quotes, backslashes or control characters. A signal handler may call this. */
void activity_describe(const struct activity *activity, char text[ACTIVITY_TEXT_BYTES]);

/* ---- the calling thread ---- */

/* On the stack of the thread that is in it. */
struct activity_scope {
    struct activity activity; /* set by the caller; the rest is private */
    struct activity_scope *outer;
    bool owns_watch, was_refused;
};

/* `is_whole`: the work begins and ends with the scope, so it is listed as running. That takes a lock, and
 * does not apply to a copy of an activity that is listed already. */
void activity_enter(struct activity_scope *scope, bool is_whole);
/* `scope` must be the innermost. */
void activity_leave(struct activity_scope *scope);

#define ACTIVITY_SCOPE(activity_value, is_whole, statement) \
    do {                                                    \
        struct activity_scope inner_scope;                  \
        inner_scope.activity = activity_value;              \
        activity_enter(&inner_scope, is_whole);             \
        statement;                                          \
        activity_leave(&inner_scope);                       \
    } while (0)

/* Both execute `statement`, which must not jump out, in the activity. With RUN_ACTIVITY the statement is
 * the whole work, and with IN_ACTIVITY one of its steps. */
#define RUN_ACTIVITY(activity_value, statement) ACTIVITY_SCOPE(activity_value, true, statement)
#define IN_ACTIVITY(activity_value, statement)  ACTIVITY_SCOPE(activity_value, false, statement)

/* Returns a copy, which is zeroed outside any activity. A signal handler may call this. */
struct activity activity_current(void);

/* Replaces the thread's activity, once more is known about the work. Does nothing outside an activity. */
void activity_replace(struct activity activity);

/* ---- suspects ----
 *
 * A suspect is work that was running when an earlier process died (running_work.h). It remains one
 * until the same work runs to its end. */

struct activity_suspect {
    struct activity work;
    uint32_t deaths; /* at which it was running, without finishing in between */
};

/* `count` is at most ACTIVITY_SUSPECTS_MAX. */
void activity_set_suspects(const struct activity_suspect *suspects, uint32_t count);
/* Writes each running piece of work that can be quarantined once, and then the suspects that are not running.
 * If there are too many, it prefers running suspects. Returns the number of both, and of the first in *running. */
uint32_t activity_list_work(struct activity_suspect list[ACTIVITY_SUSPECTS_MAX], uint32_t *running);
uint32_t activity_list_suspects(struct activity_suspect suspects[ACTIVITY_SUSPECTS_MAX]);
/* From now on, a thread calls `note` before it begins work that can be quarantined, and after it has cleared a
 * suspect. NULL ends that, although calls may still be running. */
void activity_observe(void (*note)(const struct activity *work));
/* Records that the thread's activity was refused, so that its end does not clear a suspect. */
void activity_note_refusal(void);

/* ---- progress ----
 *
 * Flushes and the rounds of exports are reported if they stall, because no client waits for them and
 * nothing else would notice that one never ends. */

/* Records that the thread's activity has advanced. Copies of an activity share its progress, so a
 * helper thread counts too. Call this for each unit of data, such as a block or a file. */
void activity_note_progress(void);

struct activity_stall {
    struct activity activity;
    uint32_t seconds; /* without progress */
};

/* Call once a second. Adds that second to each running activity that has not advanced since the
 * previous call. Time in which the whole process was paused therefore does not count. */
void activity_count_second(void);

/* Writes up to `max` flushes and exports that have not advanced for `threshold_s`, which is not 0, and
 * returns their number. */
uint32_t activity_find_stalls(uint32_t threshold_s, struct activity_stall *stalls, uint32_t max);

#endif
