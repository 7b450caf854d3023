/* SPDX-License-Identifier: Apache-2.0 */
/* Finds coordinators that are clearly worse than another, from what each measures of its own links
 * and disk. A fault that all of them see, such as a participant that is down, counts against none.
 * Pure; now_us is monotonic time. */
#ifndef TG_COORDINATOR_LEADER_HEALTH_COORDINATOR_VERDICT_H
#define TG_COORDINATOR_LEADER_HEALTH_COORDINATOR_VERDICT_H

#include "coordinator/leader/health/peer_status.h"
#include "coordinator/machine/state/state.h"

enum { HAND_OVER_PAUSE_MS = 60000 };

/* Call once per round. Updates the verdict on each coordinator, and returns the voter to which this node
 * should hand over if it leads, or 0. For a node whose state is outvoted, any voter that can lead will do. */
uint64_t coordinator_verdict_update(struct peer_table *peers, const struct coordinators *members,
                                    const struct participants *participants, uint64_t wall_us,
                                    uint64_t now_us);

/* The leader that another follower reaches, or 0. */
uint64_t coordinator_verdict_leader_of_others(const struct peer_table *peers, uint64_t now_us);

#endif
