/* SPDX-License-Identifier: Apache-2.0 */
/* Hashes the state after a log entry with COMMAND_HASH_STATE. Use it only on the loop thread.
 *
 * One hash runs at a time, and ends in a later turn of the loop. A request that comes meanwhile is
 * skipped, so replaying a log with many requests costs only one hash. The leader notices a skipped
 * request, and repeats it (leader/health/state_verdict.h). */
#ifndef TG_COORDINATOR_CONSENSUS_STATE_HASHER_H
#define TG_COORDINATOR_CONSENSUS_STATE_HASHER_H

#include "common/proto/msg_status.h"
#include "coordinator/consensus/snapshot_child.h"

/* Set the first two fields and zero the rest. */
struct state_hasher {
    struct state_report *report; /* borrowed; it gets the result */
    bool may_fork;               /* otherwise even a large state is hashed on the loop */
    struct snapshot_child child;
};

/* Starts to hash the state, which has applied the log up to `index`. A failure is only logged. */
void state_hasher_start(struct state_hasher *hasher, const struct state *state, uint64_t index);
/* Completes the report if the hash is ready. Never blocks. Call it in every turn of the loop. */
void state_hasher_poll(struct state_hasher *hasher);
/* Kills a running child and clears the report. Call it when the state is replaced or closed. */
void state_hasher_reset(struct state_hasher *hasher);

#endif
