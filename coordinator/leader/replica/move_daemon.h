/* SPDX-License-Identifier: Apache-2.0 */
/* Moves replicas to new participants and away from decommissioning or dead ones, and follows changes of
 * replication_num. It only proposes the steps; repair_daemon copies the data. */
#ifndef TG_COORDINATOR_LEADER_REPLICA_MOVE_DAEMON_H
#define TG_COORDINATOR_LEADER_REPLICA_MOVE_DAEMON_H

#include "coordinator/leader/daemon/daemon.h"
#include "coordinator/leader/replica/move_plan.h"

enum {
    MOVE_PLAN_MS = 200,        /* planning interval while there is work */
    MOVE_TABLETS_PER_MS = 100, /* a larger catalog is planned less often, whatever changes */
    MOVE_IDLE_MS = 3000        /* planning interval otherwise */
};

extern const struct daemon_type move_daemon;

#endif
