/* SPDX-License-Identifier: Apache-2.0 */
/* Interposes on a raft_io to work around defects of libraft 0.22.1; README.md lists them.
 * raft->data must point to the guard. Use it only on libraft's thread.
 * Disk errors are reported to fatal, which must terminate the process. If it returns, as in the
 * simulator, the caller must close libraft without letting any further message reach a peer. */
#ifndef TG_COORDINATOR_CONSENSUS_RAFT_GUARD_H
#define TG_COORDINATOR_CONSENSUS_RAFT_GUARD_H

#include <raft.h>
#include <stdbool.h>

#include "common/model/ids.h"
#include "coordinator/consensus/raft_changes.h"

struct guard_append;

struct raft_guard {
    struct raft *raft;
    int (*io_start)(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick, raft_io_recv_cb recv);
    int (*io_snapshot_get)(struct raft_io *io, struct raft_io_snapshot_get *request,
                           raft_io_snapshot_get_cb cb);
    int (*io_send)(struct raft_io *io, struct raft_io_send *request,
                   const struct raft_message *message, raft_io_send_cb cb);
    int (*io_set_term)(struct raft_io *io, raft_term term);
    int (*io_set_vote)(struct raft_io *io, raft_id vote);
    int (*io_append)(struct raft_io *io, struct raft_io_append *request,
                     const struct raft_entry entries[], unsigned n, raft_io_append_cb cb);
    int (*io_truncate)(struct raft_io *io, raft_index index);
    int (*io_snapshot_put)(struct raft_io *io, unsigned trailing,
                           struct raft_io_snapshot_put *request,
                           const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb);
    void (*fatal)(void *data, const char *why); /* set by the caller before raft_start */
    void *fatal_data;
    struct guard_append *appends, *last_append; /* in flight, oldest first */
    unsigned puts;                              /* snapshot writes in flight */
    raft_io_recv_cb recv;
    raft_term sending_term; /* term of the snapshot being sent, or 0 */
    struct raft_message held;
    char held_address[ADDRESS_BYTES];
    bool holding;
};

/* Whether a snapshot may be taken now. If not, the state machine returns RAFT_BUSY, and libraft
 * retries later. */
static inline bool raft_guard_may_snapshot(const struct raft *raft)
{
    return raft->last_stored >= raft->last_applied && raft->commit_index == raft->last_applied &&
           raft_changes_known(raft);
}

/* Call between raft_init and raft_start. */
void raft_guard_attach(struct raft_guard *guard, struct raft *raft);
/* Delivers a deferred snapshot once that is safe. Call after every libraft event. */
void raft_guard_turn(struct raft_guard *guard);
/* True if a log write, the truncation preceding it, or a snapshot write is in flight. */
static inline bool raft_guard_writes(const struct raft_guard *guard)
{
    return guard->appends != NULL || guard->puts > 0;
}
/* Age of the oldest log write in flight, or 0 if there is none. */
uint64_t raft_guard_append_ms(const struct raft_guard *guard);
/* Frees a deferred snapshot. Call before raft_close. */
void raft_guard_detach(struct raft_guard *guard);

#endif
