/* SPDX-License-Identifier: Apache-2.0 */
/* Preconditions for removing replicas and participants. Apply enforces them; planners and status
 * queries use them to predict or explain a refusal. */
#ifndef TG_COORDINATOR_MACHINE_STATE_MOVE_H
#define TG_COORDINATOR_MACHINE_STATE_MOVE_H

#include "coordinator/machine/state/state.h"

/* Returns an open transaction that still needs the replica in this slot (rule 17: placement changes
 * have an epoch), or NULL. */
const struct txn *move_blocker(const struct state *state, const struct tablet *tablet,
                               unsigned slot);
/* Returns an open transaction with a load that has written, or is writing, to fewer than `copies`
 * healthy replicas of the tablet; NULL if there is none. */
const struct txn *move_txn_below(const struct state *state, const struct tablet *tablet,
                                 unsigned copies);
/* The healthy replicas that must remain if the one in this slot is removed; at least 1. */
unsigned move_healthy_needed(const struct state *state, const struct tablet *tablet, unsigned slot);
/* Checks that the `left` remaining participants satisfy every table's replication_num. Returns 0 or
 * TG_REFUSED. */
int move_check_decommission(const struct state *state, node_id node, uint32_t left,
                            struct tg_errmsg *msg);
/* Checks that dropping the node loses no data. Returns 0 or TG_REFUSED. */
int move_check_drop(const struct state *state, node_id node, struct tg_errmsg *msg);
/* Counts the node's replicas, excluding those of purged tables. */
uint32_t move_replica_count(const struct state *state, node_id node);

#endif
