/* SPDX-License-Identifier: Apache-2.0 */
/* Validates _stream_load_2pc requests and formats their responses. Pure functions. The texts are
 * Doris's, and connectors match them with regular expressions. */
#ifndef TG_COORDINATOR_LEADER_TXN_TXN_2PC_H
#define TG_COORDINATOR_LEADER_TXN_TXN_2PC_H

#include <stdbool.h>

#include "common/proto/msg_txn.h"
#include "coordinator/machine/apply/command.h"
#include "coordinator/machine/state/state.h"

enum txn_2pc_operation { TXN_2PC_BEGIN, TXN_2PC_PRECOMMIT, TXN_2PC_COMMIT, TXN_2PC_ABORT };

struct txn_2pc_target {
    enum txn_2pc_operation operation;
    bool preempts; /* an abort that was sent as the operation "preempt" */
    db_id db;
    bool by_id;
    bool needs_search; /* the result depends on the label's archived transactions, if any */
    txn_id txn;        /* 0 for begin, or if the label is unknown */
};

/* Resolves the operation and its transaction. Returns true if a command can be proposed; otherwise
 * reply holds the error, unless needs_search is set. */
bool txn_2pc_resolve(const struct state *state, const struct msg_txn_2pc *message,
                     struct txn_2pc_target *target, struct msg_txn_2pc_reply *reply);
/* Resolves the target after that search. txn is the newest with the label, or NULL. */
bool txn_2pc_resolve_label(const struct state *state, const struct msg_txn_2pc *message,
                           const struct txn *txn, struct txn_2pc_target *target,
                           struct msg_txn_2pc_reply *reply);
/* Fills in the zeroed command for a resolved request. */
void txn_2pc_make_command(const struct state *state, const struct msg_txn_2pc *message,
                          const struct txn_2pc_target *target, struct command *command);
/* Formats the response to an applied command. err and error_message are 0 and "" on success. */
void txn_2pc_format_response(const struct msg_txn_2pc *message, const struct txn_2pc_target *target,
                             int err, const char *error_message, txn_id txn,
                             struct msg_txn_2pc_reply *reply);

#endif
