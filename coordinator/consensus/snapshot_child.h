/* SPDX-License-Identifier: Apache-2.0 */
/* A forked process that encodes a large state, while the event loop goes on changing its own copy.
 * Even copying such a state takes longer than an election timeout. Forking copies only page tables. */
#ifndef TG_COORDINATOR_CONSENSUS_SNAPSHOT_CHILD_H
#define TG_COORDINATOR_CONSENSUS_SNAPSHOT_CHILD_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "coordinator/machine/state/state.h"

struct snapshot_child {
    int pid, fd; /* pid is 0 if there is none */
};

/* Runs in the child. Appends its result for the state at that log index; returns 0 or an error. */
typedef int snapshot_child_work(const struct state *state, uint64_t index, struct buf *out);

/* Whether the state is too large to encode on the loop. Always false under a sanitizer. */
bool snapshot_child_is_needed(const struct state *state);
/* Starts a process that writes the result of `work` to child->fd, and is killed if that takes two
 * minutes. The caller closes the descriptor and waits for the process. Returns false on failure. */
bool snapshot_child_start(struct snapshot_child *child, snapshot_child_work *work,
                          const struct state *state, uint64_t index);

#endif
