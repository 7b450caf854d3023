/* SPDX-License-Identifier: Apache-2.0 */
/* Decides what survives when an operator declares a tablet lost. */
#ifndef TG_COORDINATOR_LEADER_REPLICA_LOST_PLAN_H
#define TG_COORDINATOR_LEADER_REPLICA_LOST_PLAN_H

#include <stdbool.h>

#include "coordinator/leader/replica/repair_daemon.h"
#include "coordinator/leader/txn/publish_daemon.h"

/* Fills in the command for a tablet without a healthy replica, from the report of the replica that
 * has the latest version and the least damage.
 *
 * A replica may have a committed version that was never bound, so each must first have been asked
 * to bind it. If a TRUNCATE is lost, the versions before it are discarded too, or their rows would
 * reappear.
 *
 * Returns TG_REFUSED if a replica has not reported yet or its participant is down. `force` ignores
 * participants that are down, and replicas that would have to go back to a version that they no
 * longer retain. */
int lost_plan(const struct state *state, const struct daemon *repairs,
              const struct daemon *publisher, const struct tablet *tablet, bool force,
              struct command_lost *command, struct tg_errmsg *msg);

#endif
