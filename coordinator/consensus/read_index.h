/* SPDX-License-Identifier: Apache-2.0 */
/* Read barriers without a log entry: ReadIndex (Ongaro, "Consensus: Bridging Theory and Practice",
 * section 6.4; docs/internals/transactions.md, rule 22: only a confirmed leader resolves the latest
 * version). Pure: the caller supplies the network and the time.
 *
 * A leader may have been replaced without knowing it. Its successor needed the votes of a majority,
 * which are then in a later term. So if a majority is still in the leader's term after a read has
 * arrived, no other leader had committed anything when it did.
 *
 *   waiting ──a round starts──▶ confirming ──majority, and applied──▶ finished
 *                                   └──────────no majority──────────▶ a barrier in the log
 *
 * One round runs at a time, for all reads that arrived before it. It first asks only as many voters
 * as it needs. Time decides only when it asks the others, never whether a read succeeds. */
#ifndef TG_COORDINATOR_CONSENSUS_READ_INDEX_H
#define TG_COORDINATOR_CONSENSUS_READ_INDEX_H

#include "coordinator/consensus/proposer.h"

enum {
    READ_INDEX_ASK_ALL_US = 10000,  /* a round that takes longer asks all voters */
    READ_INDEX_ASK_ALL_ROUNDS = 256 /* so does one round in this many, to find the fastest */
};

/* What the leader knows in this turn. It must have applied an entry of `term`. */
struct read_index_view {
    uint64_t self, term;
    uint64_t commit_index, applied_index;
    struct consensus_servers servers;
    struct proposer_time now;
};

struct read_index_ids {
    uint32_t count;
    uint64_t list[2 * COORDINATORS_MAX]; /* the voters can change during a round */
};

/* The owner sets the first three fields and zeroes the rest. */
struct read_index {
    struct proposer *proposer; /* delivers the outcomes, and takes the reads that need the log */
    /* Asks a server for its current term. read_index_report must follow once, and may do so at once. */
    void (*ask)(void *data, uint64_t id, uint64_t round);
    void *data;

    struct request_list waiting, confirming;
    uint64_t round; /* the number of rounds started */
    bool running;
    bool failing; /* the last round found no majority, so reads do not wait for the next */
    uint64_t term, commit_index; /* when the round started */
    uint64_t ask_all_us;         /* monotonic; 0 once all voters have been asked */
    uint32_t unanswered;
    struct read_index_ids asked;
    struct read_index_ids confirmed; /* in the order of their responses */
};

/* Queues a read; see consensus_ops.read_barrier. */
void read_index_add(struct read_index *reads, struct consensus_request *request);
/* Records a server's response. term is 0 if there was none. */
void read_index_report(struct read_index *reads, uint64_t id, uint64_t round, uint64_t term);
/* Ends and starts rounds. Call it while leading, after every event, unless read_index_is_idle. */
void read_index_turn(struct read_index *reads, const struct read_index_view *view);
/* Fails all reads with TG_NOT_LEADER. Call it before the next term's first turn. */
void read_index_step_down(struct read_index *reads);

static inline bool read_index_is_idle(const struct read_index *reads)
{
    return !reads->running && reads->waiting.count == 0;
}
/* Monotonic time at which a turn is due without an event, or 0. */
static inline uint64_t read_index_due_us(const struct read_index *reads)
{
    return reads->running ? reads->ask_all_us : 0;
}

#endif
