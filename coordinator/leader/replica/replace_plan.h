/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a participant without a configured id takes over the id that is registered at its
 * address. That is a rejoin (rule 13: stale participants are fenced): the id's replicas lag until
 * they are verified and repaired.
 *
 * An empty directory may be a disk that is merely not mounted. So a takeover waits while the id has
 * anything that no running participant has, and the directory that was replaced can take the id
 * back in the same way. Pure. */
#ifndef TG_COORDINATOR_LEADER_REPLICA_REPLACE_PLAN_H
#define TG_COORDINATOR_LEADER_REPLICA_REPLACE_PLAN_H

#include "coordinator/leader/health/health.h"
#include "coordinator/machine/state/state.h"

/* Sets *node to the id to take over, or to 0 for an ordinary registration. Returns TG_CONFLICT if
 * the node has to wait, and TG_REFUSED if an empty directory is configured with the id of a
 * participant that may have the last copy of some rows. */
int replace_plan(const struct state *state, const struct health *health,
                 const struct msg_register *message, uint64_t now_ms, node_id *node,
                 struct tg_errmsg *msg);

/* Returns TG_CONFLICT, and names a tablet or a transaction, if `node` may have rows that no other
 * running participant has. Pass is_empty unless a directory with data takes the node's place. Visits
 * all tablets and open transactions. */
int replace_check_copies(const struct state *state, node_id node, bool is_empty,
                         const struct health *health, uint64_t now_ms, struct tg_errmsg *msg);

#endif
