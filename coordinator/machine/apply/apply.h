/* SPDX-License-Identifier: Apache-2.0 */
/* Applies commands to the replicated state. Equal logs give equal states on every coordinator. */
#ifndef TG_COORDINATOR_MACHINE_APPLY_APPLY_H
#define TG_COORDINATOR_MACHINE_APPLY_APPLY_H

#include "coordinator/machine/apply/command.h"
#include "coordinator/machine/state/state.h"

/* The outcome of a command, for its proposer. */
struct apply_result {
    /* 0, or the reason why the command was refused and changed nothing. One exception: LOAD_FAILED
     * in an explicit transaction takes effect and returns TG_TXN_ABORTED. */
    int err;
    struct tg_errmsg msg; /* error message for the client; Doris's text where there is one */
    bool repeated;        /* no effect: a retry, or the state was already as requested */
    bool needs_archive;   /* with TG_BUSY: the outcome depends on an evicted transaction */
    txn_id txn;
    enum txn_state txn_state;
    rowset_id rowset; /* TXN_BEGIN, LOAD_START */
    table_id table;   /* TXN_BEGIN, LOAD_START, CREATE_TABLE; RECYCLE_PURGE: the id of the entry */
    node_id node;     /* PARTICIPANT_REGISTER */
    uint64_t epoch;
    uint64_t time_us;
    txn_id first_leased; /* LOAD_LEASE */
    uint64_t expired;    /* an automatic CLEAN_BEGIN: versions that the horizon of `table` passed */
    /* REPLICA_STEPS: a bit for each refused step. `msg` explains one of the refusals. */
    uint8_t refused[REPLICA_STEPS_MAX / 8];
    bool has_mismatch; /* the step that `msg` explains was refused with TG_DIGEST */
};

/* Whether a step of the command from replica_steps_command was refused. */
static inline bool apply_step_was_refused(const struct apply_result *result, uint32_t index)
{
    return result->err != 0 || (result->refused[index / 8] >> index % 8 & 1) != 0;
}

/* The only source of time for the commands of a batch. */
struct batch_header {
    uint64_t timestamp_us; /* the batch's i-th timestamp is timestamp_us + i */
    /* The leader's monotonic time since its previous batch (rule 9: timeouts use elapsed time). */
    uint64_t elapsed_delta_ms;
    uint32_t count; /* of commands */
    /* The leader's wall clock if clock_spans.h asks for a reading, or else 0. */
    uint64_t wall_us;
};

/* Advances the timestamp and elapsed time for a new batch. Returns TG_INVALID unless the timestamp
 * increases (rule 14: timestamps strictly increase); every coordinator then skips the whole
 * batch. */
int state_begin_batch(struct state *state, const struct batch_header *header);
/* Applies one command of the current batch. Exits the process if memory runs out. */
void state_apply(struct state *state, const struct command *command, struct apply_result *result);

/* Estimates how many tablets and rowsets applying the command will visit. The leader ends a batch
 * at BATCH_WORK_MAX, because a batch is applied in one turn of the event loop. The estimate affects
 * only where batches end. */
uint64_t state_estimate_work(const struct state *state, const struct command *command);
enum { BATCH_WORK_MAX = 16384 };

/* Apply never reads the archive. When a command is refused with needs_archive, the leader fetches
 * the transaction and calls this for the result that the command would have had in memory. txn is
 * NULL if the archive does not have it; for a begin it is the newest with the label, linked to the
 * older ones. Returns false if the command is a begin whose label is free. */
bool state_archived_result(const struct state *state, const struct command *command,
                           const struct txn *txn, struct apply_result *result);

#endif
