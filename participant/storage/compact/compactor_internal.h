/* SPDX-License-Identifier: Apache-2.0 */
/* The state that compactor.c and compactor_report.c share. */
#ifndef TG_PARTICIPANT_STORAGE_COMPACT_COMPACTOR_INTERNAL_H
#define TG_PARTICIPANT_STORAGE_COMPACT_COMPACTOR_INTERNAL_H

#include <pthread.h>

#include "common/base/hash.h"
#include "common/base/thread_pool.h"
#include "participant/storage/compact/compactor.h"

/* Each slot covers POLL_MS of compactor.c. A longer wait goes around the wheel several times. */
enum { WHEEL_SLOTS = 1024 };
enum pool { POOL_DISPATCH, POOL_COLLECT, POOL_FLUSH, POOL_MERGE, POOL_LARGE, POOLS };
/* Half of the threads for large merges take tablets in order. The others take only the one whose cleaning
 * lags most, so that its loads do not wait for the whole queue. */
enum large_share { LARGE_IN_ORDER, LARGE_LAGGING, LARGE_SHARES };
enum work_kind { WORK_FLUSH, WORK_MERGE, WORK_PACK, WORK_CLEAN, WORK_MARK, WORK_KINDS };

struct tablet_work {
    tablet_id id;
    struct compactor *compactor;
    version_t last;              /* as of changed_ms */
    uint64_t changed_ms, gap_ms; /* the gap between changes is a moving average */
    bool flushed; /* idle, with no flush due or running; only then may it become inactive */
    uint64_t backoff_ms[WORK_KINDS]; /* 0 unless the last attempt failed */
    uint64_t retry_at_ms[WORK_KINDS];
    char *failure; /* why the last step failed, if that was not its first attempt; owned */
    enum work_kind failed_kind;  /* of that step */
    uint64_t reader_deadline_ms; /* 0 unless readers are delaying a trim */
    version_t failed_merge;      /* its first version; later runs are merged during the backoff */
    bool model_known, keyed;     /* see learn_key_model */

    /* The newest orders. An action is finished once `report` has its id. */
    struct retention offered; /* zero once it is adopted */
    version_t offered_required;
    version_t offered_mark; /* likewise, for clustering */
    uint64_t compact_action, clean_action;
    version_t compact_version;    /* 0 once the action is finished */
    uint64_t clean_seq;           /* the record that came with clean_action */
    struct replica_report report; /* without spans */
    bool has_no_deadline;         /* of erasure; false until an order has said so */
    /* For clean_action: the record under which the keys were compared, or 0, and the result. */
    uint64_t compared_seq;
    bool only_inserts;

    /* As of when it was last examined. */
    table_id table;
    bool flush_due;
    uint64_t tail_bytes;
    struct tablet_backlog backlog;

    /* While a large clean is due or running: what it would have freed when it fell due, and what has been
     * flushed since, up to as much. Space is bounded if loads add no more than each clean frees. Garbage
     * that appears at once, as when a hold ends, is no lag. */
    uint64_t garbage_bytes, lag_bytes;

    bool flushing, visiting; /* queued or running */
    bool in_visit;           /* running */
    bool revisit;            /* it was examined after its visit began */
    version_t large_last;    /* of the inputs of a running large merge, or 0 */
    struct thread_pool_item flush, visit;
    struct tablet_work *flush_next; /* flushed by the same work item */
    uint64_t tick;                  /* when it is examined, if wheel_prev is set */
    struct tablet_work *wheel_prev, *wheel_next;
    struct tablet_work *large_prev, *large_next; /* in large_queue, if large_prev is set */
    struct tablet_work *prev, *next;             /* in the active list; otherwise prev is NULL */
    UT_hash_handle hh;
};

struct compactor {
    struct compactor_options options;
    struct thread_pool *pools[POOLS];
    atomic_bool stop;

    /* The event loop uses these without the lock, which may be held while thousands of tablets are
     * examined. */
    _Atomic(struct msg_heartbeat_reply *) inbox; /* orders that are not yet accepted, or NULL */
    struct {
#define X(name) _Atomic uint64_t name;
        COMPACTOR_STATS(X)
#undef X
    } stats; /* changed only under the lock */

    pthread_mutex_t lock; /* protects everything below; released during I/O */
    uint64_t collect_at_ms, forget_at_ms;
    struct tablet_work *tablets; /* by id */
    struct tablet_work *active;
    struct tablet_work *wheel[WHEEL_SLOTS]; /* active tablets, by their tick */
    uint64_t tick; /* monotonic time in units of POLL_MS, as of the last dispatch */
    struct tablet_work *large_queue;     /* active tablets that wait for a large merge */
    uint32_t large_merges[LARGE_SHARES]; /* running */
};

/* These require the lock. */

/* Adds the tablet if it is unknown. */
struct tablet_work *compactor_tablet(struct compactor *c, tablet_id id);
/* Makes the tablet active, so that the next dispatch examines it. */
void compactor_activate(struct compactor *c, struct tablet_work *tablet);
/* Empties the inbox, and activates the tablets that its orders name. */
void compactor_accept_orders(struct compactor *c);

#endif
