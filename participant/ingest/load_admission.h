/* SPDX-License-Identifier: Apache-2.0 */
/* Private to load.c: the state of a load, and the decision when it may begin. Loop only. */
#ifndef TG_PARTICIPANT_INGEST_LOAD_ADMISSION_H
#define TG_PARTICIPANT_INGEST_LOAD_ADMISSION_H

#include "common/base/thread_pool.h"
#include "participant/ingest/load_lease_cache.h"
#include "participant/ingest/load_pipeline.h"

enum load_phase {
    QUEUED,
    BEGINNING,
    VALIDATING,
    PREFETCHING,
    WRITING_ON_LOOP,
    WRITING,
    EXTENDING,
    SEALING,
    REPORTING,
    PUBLISHING,
    ABORTING,
    DONE
};

struct load {
    enum load_phase state;
    struct load_pipeline pipeline;
    struct load_request request;
    struct load_result result;
    uint64_t started_ms;
    struct admission_ticket ticket;
    uint64_t writing_ms;        /* when the row pipeline began */
    uint64_t written_ms;        /* 0 until the rowsets are sealed */
    uint64_t state_deadline_ms; /* when to stop retrying the current request */
    bool has_begun;             /* counted in context->begun */
    bool report_may_have_applied;
    bool needs_repair;
    bool is_small; /* it may be written on the loop */
    bool prefetched;
    struct load_lease_claim claim; /* if it has a lease, that lease lends pipeline.plan */
    int worker_err;
    struct plan_fetch *fetch; /* while EXTENDING */
    struct loop_call fetch_post;
    struct thread_pool_item work;
    struct loop_call post;
    struct loop_waiter turn;
    struct loop_timer *timer; /* created on first use */
    struct process process;
    char kill_reason[2 * NAME_BYTES]; /* "" unless it was killed */
    struct load *prev, *next;         /* in context->admitted; prev is NULL otherwise */
};

/* Gives a new load its slot and its request id. An error has its message in pipeline.msg. */
int load_admission_check(struct load *load);
/* Returns whether the load may begin now. Otherwise start its timer, which fires early on
 * admission. */
bool load_admission_enter(struct load *load);
/* For a QUEUED load: returns 1 if it may begin, 0 if it must poll again, or an error whose message
 * is in pipeline.msg. */
int load_admission_poll(struct load *load);
/* What the load's next begin asks of the leader. May probe the client. */
enum backlog_action load_admission_on_backlog(struct load *load);
/* Releases the load's minimum of memory, if it has one. Call after load_body_close(). */
void load_admission_release_memory(struct load *load);
/* Removes the load from admission control. Safe even without load_admission_enter. */
void load_admission_leave(struct load *load);

#endif
