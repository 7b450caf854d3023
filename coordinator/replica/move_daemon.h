/* SPDX-License-Identifier: Apache-2.0 */
/* Moves replicas to new participants and away from draining or dead ones. It only proposes adding
 * and removing replicas; repair_daemon copies the data. Level-triggered, so a new leader needs no
 * handover. Runs on the event loop. */
#ifndef TG_COORDINATOR_REPLICA_MOVE_DAEMON_H
#define TG_COORDINATOR_REPLICA_MOVE_DAEMON_H

#include <stdint.h>

#include "common/base/clock.h"
#include "coordinator/consensus/consensus.h"
#include "coordinator/health/health.h"
#include "coordinator/replica/move_plan.h"

enum {
    MOVE_PLAN_MS = 200, /* planning interval while there is work */
    MOVE_IDLE_MS = 3000 /* planning interval otherwise */
};

struct move_daemon;

/* The dependencies must outlive the daemon. Returns 0 or TG_NOMEM. */
int move_daemon_open(struct consensus *consensus, struct health *health, struct clock *clock,
                     const struct move_options *options, struct move_daemon **daemon);
/* In-flight proposals free themselves when they complete. */
void move_daemon_close(struct move_daemon *daemon);
/* Plans and proposes moves when due. Call it periodically; it does nothing on a follower. */
void move_daemon_run(struct move_daemon *daemon);
/* Call when leadership changes. */
void move_daemon_reset(struct move_daemon *daemon);

#endif
