/* SPDX-License-Identifier: Apache-2.0 */
/* What each thread is working on: a tablet, a job, a request or a daemon. The crash report names
 * the activity of the thread that crashed, and the status names activities that make no progress.
 *
 *     IN_ACTIVITY(activity_of_tablet(ACTIVITY_SCRUB, tablet), err = scrub(tablet));
 *
 * Activities nest, and the innermost counts. A work item of a thread pool runs in the activity that
 * the item holds. A thread that a job or a request starts, also inside a library, inherits the
 * activity (common/thread_start). All functions are thread-safe, and none allocates. */
#ifndef TG_COMMON_BASE_ACTIVITY_H
#define TG_COMMON_BASE_ACTIVITY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* The values are stored and sent between nodes, so they must not change. */
enum activity_kind {
    ACTIVITY_NONE = 0,
    /* The background work of a tablet. */
    ACTIVITY_FLUSH = 1,
    ACTIVITY_COMPACTION = 2, /* every step but the flush */
    ACTIVITY_INDEX = 3,
    ACTIVITY_SCRUB = 4,
    ACTIVITY_CLONE = 5,
    ACTIVITY_CLONE_SOURCE = 6,
    ACTIVITY_GC = 7,
    /* The tasks of jobs. */
    ACTIVITY_ROUTINE_LOAD = 8,
    ACTIVITY_BROKER_LOAD = 9,
    ACTIVITY_EXPORT = 10,
    /* Requests. */
    ACTIVITY_LOAD = 11,
    ACTIVITY_READ = 12,
    ACTIVITY_TABLET_READ = 13, /* for a request on another participant */
    ACTIVITY_STATEMENT = 14,
    ACTIVITY_OPERATION = 15, /* on the leader */
    /* The work of the node itself. */
    ACTIVITY_DAEMON = 16,
    ACTIVITY_RPC = 17,
    ACTIVITY_APPLY = 18,
    ACTIVITY_HEARTBEAT = 19,
    ACTIVITY_STORE_WRITE = 20,
    ACTIVITY_START = 21,
    ACTIVITY_KINDS
};

enum {
    ACTIVITY_NAME_BYTES = 65, /* these two fit the names in common/types/ids.h */
    ACTIVITY_OBJECT_BYTES = 129,
    ACTIVITY_TEXT_BYTES = 384
};

/* A value that refers to nothing. What is unknown or does not apply is 0 or "". */
struct activity {
    uint32_t kind;  /* enum activity_kind, or a higher value from a newer node */
    uint32_t watch; /* private: where its progress is counted in this process */
    uint64_t tablet, job, log_index;
    char user[ACTIVITY_NAME_BYTES];
    char db[ACTIVITY_NAME_BYTES];
    /* The table as a request names it, or the name of the job, the daemon or the RPC. */
    char object[ACTIVITY_OBJECT_BYTES];
};

/* `tablet` is 0 for work on several. */
static inline struct activity activity_of_tablet(enum activity_kind kind, uint64_t tablet)
{
    return (struct activity){.kind = kind, .tablet = tablet};
}

/* These two copy their strings, which may be NULL, and cut those that are too long. */
struct activity activity_of_user(enum activity_kind kind, const char *user, const char *db,
                                 const char *object);
struct activity activity_of_node(enum activity_kind kind, const char *object);

bool activity_is_job(const struct activity *activity);
bool activity_is_request(const struct activity *activity);
bool activity_equal(const struct activity *a, const struct activity *b);

/* Writes a phrase such as "flush of tablet 12" or "load on shop.orders for user etl". The phrase
 * has no double quotes, backslashes or control characters. A signal handler may call this. */
void activity_describe(const struct activity *activity, char text[ACTIVITY_TEXT_BYTES]);

/* ---- the calling thread ---- */

/* On the stack of the thread that is in it. */
struct activity_scope {
    struct activity activity; /* set by the caller; the rest is private */
    struct activity_scope *outer;
    bool owns_watch;
};

void activity_enter(struct activity_scope *scope);
/* `scope` must be the innermost. */
void activity_leave(struct activity_scope *scope);

/* Executes `statement`, which must not jump out, in the activity. */
#define IN_ACTIVITY(activity_value, statement) \
    do {                                       \
        struct activity_scope inner_scope;     \
        inner_scope.activity = activity_value; \
        activity_enter(&inner_scope);          \
        statement;                             \
        activity_leave(&inner_scope);          \
    } while (0)

/* Returns a copy, which is zeroed outside any activity. A signal handler may call this. */
struct activity activity_current(void);

/* Names the table of the thread's statement, unless the statement has one already. */
void activity_set_table(const char *db, const char *table);

/* ---- progress ----
 *
 * Flushes and the rounds of exports are watched, because no client waits for them and nothing else
 * would notice that one never ends. */

/* Records that the thread's activity has advanced. Copies of an activity share its progress, so a
 * helper thread counts too. Call this for each unit of data, such as a block or a file. */
void activity_note_progress(void);

struct activity_stall {
    struct activity activity;
    uint32_t seconds; /* without progress */
};

/* Call once a second. Adds that second to each watched activity that has not advanced since the
 * previous call. Time in which the whole process was paused therefore does not count. */
void activity_count_second(void);

/* Writes up to `max` activities that have not advanced for `threshold_s`, which is not 0, and
 * returns their number. */
uint32_t activity_find_stalls(uint32_t threshold_s, struct activity_stall *stalls, uint32_t max);

#endif
