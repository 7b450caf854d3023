/* SPDX-License-Identifier: Apache-2.0 */
/* Repairs lagging and corrupt replicas. It starts a clone from a healthy replica and polls it,
 * proposes that loads write to the replica again, and after a final clone proposes that it is
 * healthy.
 *
 * When a clone keeps failing, its node is excluded as a target (health_exclude_target). A joining
 * replica is then removed, and an established one is replaced by move_daemon if possible. */
#ifndef TG_COORDINATOR_LEADER_REPLICA_REPAIR_DAEMON_H
#define TG_COORDINATOR_LEADER_REPLICA_REPAIR_DAEMON_H

#include "coordinator/leader/daemon/daemon.h"

enum {
    REPAIR_PLAN_MS = 100,    /* planning interval */
    REPAIR_POLL_MS_MIN = 20, /* polling interval of a clone; doubles up to the maximum */
    REPAIR_POLL_MS_MAX = 500,
    REPAIR_RETRY_MS_MIN = 200, /* backoff after a failure; doubles up to the maximum */
    REPAIR_RETRY_MS_MAX = 10000,
    REPAIR_AVOID_MS = 60000, /* how long a target avoids a source that it could not reach */
    REPAIR_RPC_MS = 5000
};

extern const struct daemon_type repair_daemon;

/* Whether the participant is alive, as far as this leader knows. */
bool repair_daemon_is_alive(const struct daemon *daemon, node_id node);
/* The result of the replica's last round, or NULL if there is none or it may be outdated. */
const struct repair *repair_daemon_report(const struct daemon *daemon, const struct tablet *tablet,
                                          node_id node);
/* Whether the replica's last round brought it no closer to being complete. */
bool repair_daemon_is_stalled(const struct daemon *daemon, const struct tablet *tablet,
                              const struct replica *replica);
/* Estimates the seconds until no replica lags, from the pace since their number was highest. Returns 0
 * if that is unknown. */
uint64_t repair_daemon_seconds_left(const struct daemon *daemon);
/* The number of running clones. */
uint32_t repair_daemon_active(const struct daemon *daemon);

#endif
