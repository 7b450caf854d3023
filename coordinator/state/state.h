/* SPDX-License-Identifier: Apache-2.0 */
/* The replicated state: a deterministic function of the commands applied to it, with no access to
 * clocks, sockets or randomness. It belongs to the coordinator's loop thread, where any module may
 * read it. Only coordinator/apply and coordinator/snapshot modify it.
 *
 * "Rule N" in these modules refers to the list in docs/transactions.md. */
#ifndef TG_COORDINATOR_STATE_STATE_H
#define TG_COORDINATOR_STATE_STATE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/err.h"
#include "coordinator/state/catalog.h"
#include "coordinator/state/command.h"
#include "coordinator/state/coordinators.h"
#include "coordinator/state/participants.h"
#include "coordinator/state/statements.h"
#include "coordinator/state/txn_table.h"

/* Limits that apply enforces; replicated, so that all coordinators decide alike. COMMAND_SET_LIMITS
 * changes the first three. */
struct state_limits {
    uint32_t running_txns_per_db_max;
    uint32_t unpublished_per_table_max;
    uint64_t label_memory_max;
    uint64_t label_keep_ms; /* in elapsed time */
    uint64_t precommit_timeout_ms;
    uint64_t prepare_timeout_ms; /* for a begin without a timeout */
};

struct state {
    char cluster_uuid[UUID_BYTES];
    uint32_t feature_level;
    uint64_t seq;           /* commands applied so far; the command being applied has this number */
    uint64_t stamp_us;      /* last timestamp used; also the closed timestamp */
    uint64_t batch_next_us; /* next timestamp to assign in the current batch */
    uint64_t elapsed_ms;    /* sum of the batches' deltas; measures ages (rule 9) */
    txn_id txn_low_water;   /* all lower transactions are finished and may be evicted */
    uint64_t next_db, next_table, next_partition, next_tablet, next_txn, next_rowset;
    struct state_limits limits;
    struct members members;
    struct coordinators coordinators;
    struct catalog catalog;
    struct txn_table txns;
    struct statements statements;
};

int state_init(struct state *state); /* 0 or TG_NOMEM */
void state_close(struct state *state);

/* The outcome of a command, for its proposer. */
struct apply_result {
    /* 0, or the reason why the command was refused and changed nothing. One exception: LOAD_FAILED
     * in an explicit transaction takes effect and returns TG_TXN_ABORTED. */
    int err;
    struct tg_errmsg msg; /* error message for the client; Doris's text where there is one */
    bool repeated;        /* no effect: a retry, or the state was already as requested */
    txn_id txn;
    enum txn_state txn_state;
    rowset_id rowset; /* TXN_BEGIN, LOAD_START */
    table_id table;   /* TXN_BEGIN, LOAD_START, CREATE_TABLE */
    node_id node;     /* MEMBER_REGISTER */
    uint64_t epoch;
    uint64_t time_us;
};

/* Begins a batch: advances stamp and elapsed time. A stamp that does not grow is refused with
 * TG_INVALID (rule 14): the whole batch is then void, on every coordinator alike. */
int state_begin_batch(struct state *state, const struct batch_header *header);
/* Applies one command. Running out of memory here ends the process: a coordinator must not diverge.
 */
void state_apply(struct state *state, const struct command *command, struct apply_result *result);

/* True if a participant may delete the rowsets it has staged for this transaction (rule 10): the
 * transaction is ABORTED, or it is finished and the rowsets cannot belong to a clone in progress.
 * Pass may_be_clone if the node has a lagging replica. */
bool state_staged_is_dead(const struct state *state, txn_id txn, bool may_be_clone);

/* The whole state to bytes and back (rule 18). Decode needs an initialised, empty state. */
void state_encode(const struct state *state, struct buf *out);
int state_decode(struct state *state, struct slice bytes, struct tg_errmsg *msg);
/* XXH3 of the encoding: equal on all coordinators at the same applied index. */
uint64_t state_hash(const struct state *state);

#endif
