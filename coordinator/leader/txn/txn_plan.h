/* SPDX-License-Identifier: Apache-2.0 */
/* The load plan: the schema, tablets and replicas that a participant needs to run a load. */
#ifndef TG_COORDINATOR_LEADER_TXN_TXN_PLAN_H
#define TG_COORDINATOR_LEADER_TXN_TXN_PLAN_H

#include "common/proto/msg_txn.h"
#include "coordinator/machine/state/state.h"

/* Fills an initialized reply for the load `rowset` of `txn`; the caller closes it. `wanted` is NULL unless
 * the load has asked for partitions. Returns 0, TG_NOT_FOUND (the table was dropped) or TG_NOMEM. */
int txn_plan_fill(const struct state *state, const struct txn *txn, rowset_id rowset,
                  const struct wanted_partitions *wanted, struct msg_txn_begin_reply *reply);
/* The same for the first load of a lease. Returns 0 or TG_NOMEM. */
int txn_plan_fill_lease(const struct state *state, const struct load_lease *lease,
                        struct msg_txn_begin_reply *reply);

#endif
