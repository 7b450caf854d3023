/* SPDX-License-Identifier: Apache-2.0 */
/* Interposes on a raft_io to work around defects of libraft 0.22.1; README.md lists them.
 * raft->data must point to the guard. Use it only on libraft's thread.
 * Disk errors are reported to fatal, which must terminate the process. If it returns, as in the
 * simulator, the caller must close libraft without letting any further message reach a peer. */
#ifndef TG_COORDINATOR_CONSENSUS_LIBRAFT_COMPAT_RAFT_GUARD_H
#define TG_COORDINATOR_CONSENSUS_LIBRAFT_COMPAT_RAFT_GUARD_H

#include <raft.h>
#include <stdbool.h>

#include "common/base/address.h"
#include "coordinator/consensus/libraft_compat/raft_changes.h"
#include "coordinator/consensus/libraft_compat/raft_old_log.h"

struct guard_append;

struct raft_guard {
    struct raft *raft;
    struct raft_io backend;                        /* the original methods */
    void (*fatal)(void *data, const char *reason); /* set this and the next two before attaching */
    void *fatal_data;
    void (*on_step)(struct raft *raft);         /* optional; called for every libraft event */
    struct guard_append *appends, *last_append; /* in flight, oldest first */
    /* Optional; set after attaching. Called when an append begins and ends. Appends
     * that overlap a reported one are left out, so that one slow sync is reported once. */
    void (*on_timed)(struct raft *raft, bool begins, uint64_t bytes);
    struct guard_append *timed;
    unsigned puts;           /* snapshot writes in flight */
    unsigned truncations;    /* appends in flight that may be preceded by a truncation */
    bool conflict;           /* the message being delivered may truncate the log */
    bool disk_is_full;       /* set by the owner: there is no space for a copy of a segment */
    raft_term appended_term; /* of the last entry appended since startup, or 0 */
    raft_io_tick_cb tick;
    raft_io_recv_cb recv;
    raft_term sending_term; /* term of the snapshot being sent, or 0 */
    struct raft_message held;
    char held_address[ADDRESS_BYTES];
    bool holding;
    uint64_t messages_sent;
    struct raft_old_log old_log;
};

/* Whether a snapshot may be taken now. If not, the state machine returns RAFT_BUSY, and libraft
 * retries later. */
bool raft_guard_may_snapshot(const struct raft *raft);

/* Call between raft_init and raft_start. */
void raft_guard_attach(struct raft_guard *guard, struct raft *raft);
/* Delivers a deferred snapshot once that is safe. Call after every libraft event. */
void raft_guard_turn(struct raft_guard *guard);
/* True if a log write, the truncation preceding it, or a snapshot write is in flight. */
static inline bool raft_guard_is_writing(const struct raft_guard *guard)
{
    return guard->appends != NULL || guard->puts > 0;
}
/* Age of the oldest log write in flight, or 0 if there is none. */
uint64_t raft_guard_append_ms(const struct raft_guard *guard);
/* Frees a deferred snapshot. Call before raft_close. */
void raft_guard_detach(struct raft_guard *guard);

#endif
