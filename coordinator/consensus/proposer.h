/* SPDX-License-Identifier: Apache-2.0 */
/* Group commit: batches queued commands, assigns timestamps and tracks batches in flight. Pure: it
 * does not use libraft, and the caller supplies the time.
 *
 *   waiting ──proposer_next──▶ in flight ──applied | rejected | failed──▶ finished
 *
 * Only proposer_deliver calls done, so callbacks never run inside a proposing call or libraft. */
#ifndef TG_COORDINATOR_CONSENSUS_PROPOSER_H
#define TG_COORDINATOR_CONSENSUS_PROPOSER_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "coordinator/consensus/consensus.h"
#include "coordinator/machine/apply/command.h"
#include "coordinator/machine/state/state.h"

enum {
    PROPOSER_WINDOW_MAX = 4,          /* entries in flight */
    PROPOSER_WAITING_MAX = 64 * 1024, /* queued requests */
    PROPOSER_WAITING_BYTES_MAX = 16 * 1024 * 1024,
    /* How far in the future a barrier's min_timestamp_us may be. */
    PROPOSER_BARRIER_AHEAD_US_MAX = 10 * 1000000,
    /* Short enough to wait for, so that it never has to be revoked. */
    PROPOSER_READ_LEASE_US = 10000
};

struct proposer_time {
    uint64_t wall_us;
    uint64_t monotonic_us;
};

/* Free space on the log disk (docs/internals/transactions.md, rule 19: new work needs disk
 * space). */
enum proposer_disk {
    PROPOSER_DISK_OK = 0,
    PROPOSER_DISK_LOW = 1, /* accept only commands that finish existing work */
    PROPOSER_DISK_FULL = 2 /* accept only what frees space; the log's segments are preallocated */
};

struct request_list {
    struct consensus_request *first, *last;
    uint32_t count;
};
void request_list_add(struct request_list *list, struct consensus_request *request);
/* Removes the first request. Returns NULL if there is none. */
struct consensus_request *request_list_take(struct request_list *list);

enum proposer_batch_state { BATCH_FREE = 0, BATCH_IN_FLIGHT, BATCH_ENDED };

/* One log entry. */
struct proposer_batch {
    uint64_t timestamp_us;
    uint64_t elapsed_delta_ms;
    uint64_t proposed_us;         /* monotonic */
    struct request_list commands; /* in batch order */
    struct request_list barriers;
    struct apply_result *results; /* one per command; owned */
    uint32_t results_capacity;
    enum proposer_batch_state state;
    int err; /* valid in BATCH_ENDED */
};

struct proposer {
    uint32_t window;
    uint32_t batch_commands_max;
    size_t batch_bytes_max;
    enum proposer_disk disk;
    const struct state *state; /* if not NULL, its feature level and BATCH_WORK_MAX apply */
    bool leading;
    bool has_seen_leader; /* since startup: it has followed one, or applied a batch of its own */
    uint64_t last_us;     /* upper bound on the timestamps used by any batch so far */
    uint64_t elapsed_from_us; /* monotonic time up to which batches account for elapsed time */
    struct request_list waiting;
    struct buf waiting_bytes; /* the waiting commands, encoded back to back */
    struct request_list barriers;
    struct request_list finished;
    struct proposer_batch batches[PROPOSER_WINDOW_MAX];
    uint64_t lease_end_us;    /* monotonic */
    uint32_t changes_pending; /* commands that change past reads, until they are delivered */
    uint32_t changes_total;   /* may wrap */
    uint64_t commands_proposed, batches_proposed, bytes_proposed; /* totals since startup */
};

/* window is the maximum number of batches in flight, 1..PROPOSER_WINDOW_MAX. */
void proposer_init(struct proposer *proposer, uint32_t window);
/* The proposer must be idle. */
void proposer_close(struct proposer *proposer);

/* Starts accepting commands. Call once leadership is confirmed and all earlier entries are applied.
 * state_timestamp_us is the state's last timestamp. */
void proposer_become_leader(struct proposer *proposer, uint64_t state_timestamp_us,
                            struct proposer_time now);
/* Stops accepting commands. Queued requests fail with TG_NOT_LEADER, those in flight with
 * TG_UNKNOWN_OUTCOME. Idempotent. */
void proposer_step_down(struct proposer *proposer);
void proposer_set_disk(struct proposer *proposer, enum proposer_disk disk);

/* Encodes and queues a command. Rejections are reported through done: TG_NOT_LEADER, TG_BUSY,
 * TG_NOSPACE, TG_TOO_LARGE, TG_UNSUPPORTED, TG_NOMEM. The encoding is decoded again, because an entry
 * that fails to decode stops every coordinator; such a command gets a result with TG_INVALID. */
void proposer_add_command(struct proposer *proposer, const struct command *command,
                          struct consensus_request *request);
/* Queues a barrier; see consensus_ops.barrier. It fails with TG_FUTURE if min_timestamp_us is more than
 * PROPOSER_BARRIER_AHEAD_US_MAX ahead. */
void proposer_add_barrier(struct proposer *proposer, uint64_t min_timestamp_us,
                          struct proposer_time now, struct consensus_request *request);

/* See consensus_ops.grant_read_lease. */
struct read_lease proposer_grant_read_lease(struct proposer *proposer, uint64_t term,
                                            struct proposer_time now);

/* Encodes the next batch into out, which must be empty. Returns NULL if nothing is ready or the
 * window is full. The proposer owns the batch. */
struct proposer_batch *proposer_next(struct proposer *proposer, struct proposer_time now,
                                     struct buf *out);
/* Monotonic time at which the next delayed request is due, or 0 if there is none. */
uint64_t proposer_due_us(const struct proposer *proposer);

/* The batch was committed and applied, and its results are filled in. */
void proposer_applied(struct proposer *proposer, struct proposer_batch *batch,
                      uint64_t state_timestamp_us);
/* The batch is definitely not in the log. */
void proposer_rejected(struct proposer *proposer, struct proposer_batch *batch, int err);
/* The outcome of the batch is unknown. */
void proposer_failed(struct proposer_batch *batch);
/* Ends a request that is in no list. The next proposer_deliver reports err. */
void proposer_finish(struct proposer *proposer, struct consensus_request *request, int err);
/* Calls done for every finished request; the callbacks may add requests. Returns true if it called
 * any. */
bool proposer_deliver(struct proposer *proposer);

/* True if no request is queued, in flight or awaiting delivery. */
bool proposer_is_idle(const struct proposer *proposer);
uint64_t proposer_now_us(const struct proposer *proposer, uint64_t state_timestamp_us,
                         struct proposer_time now);
/* Elapsed time that the state's elapsed_ms does not include yet. */
uint64_t proposer_elapsed_ms(const struct proposer *proposer, struct proposer_time now);

#endif
