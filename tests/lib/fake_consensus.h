/* SPDX-License-Identifier: Apache-2.0 */
/* Consensus for unit tests: a single-node log that applies on demand. Encoding, batching and
 * applying use the product code; only Raft is replaced. */
#ifndef TG_TESTS_LIB_FAKE_CONSENSUS_H
#define TG_TESTS_LIB_FAKE_CONSENSUS_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/clock.h"
#include "coordinator/consensus/consensus.h"

struct fake_consensus;

/* Starts as leader with an empty state. The clock must outlive it. */
struct fake_consensus *fake_consensus_open(struct clock *clock);
/* Fails pending requests with TG_UNKNOWN_OUTCOME or TG_NOT_LEADER and frees the fake. */
void fake_consensus_close(struct fake_consensus *fake);
struct consensus *fake_consensus_consensus(struct fake_consensus *fake);
void fake_consensus_set_observer(struct fake_consensus *fake,
                                 const struct consensus_observer *observer);
/* Mutable state, for test setup without commands. */
struct state *fake_consensus_state(struct fake_consensus *fake);

/* Applies the queued commands as one batch, then calls their callbacks and the observer. Returns
 * the number of completed requests. Commands proposed by callbacks wait for the next step. */
unsigned fake_consensus_step(struct fake_consensus *fake);
/* Steps until idle and returns the number of completed requests. Aborts after 10,000 steps. */
unsigned fake_consensus_run(struct fake_consensus *fake);
/* Applies one command immediately and returns its result, for test setup. */
struct apply_result fake_consensus_do(struct fake_consensus *fake, const struct command *command);

/* Gains leadership in a new term, or loses it like fake_consensus_lose(fake, false). */
void fake_consensus_set_leader(struct fake_consensus *fake, bool leads);
/* Loses leadership with the queued batch in flight. Its requests fail with TG_UNKNOWN_OUTCOME;
 * applied selects whether the batch commits anyway. */
void fake_consensus_lose(struct fake_consensus *fake, bool applied);
/* Sets the leader that this node reports while it is a follower. */
void fake_consensus_set_other_leader(struct fake_consensus *fake, uint64_t id);
/* While set, commands that free no space fail with TG_NOSPACE. */
void fake_consensus_set_disk_full(struct fake_consensus *fake, bool full);

enum { FAKE_CONSENSUS_ID = 1 }; /* this node's raft id */

#endif
