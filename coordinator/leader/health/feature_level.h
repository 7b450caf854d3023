/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when the cluster's feature level rises; see docs/operate/upgrading.md. Does no I/O. */
#ifndef TG_COORDINATOR_LEADER_HEALTH_FEATURE_LEVEL_H
#define TG_COORDINATOR_LEADER_HEALTH_FEATURE_LEVEL_H

#include "coordinator/leader/health/peer_status.h"
#include "coordinator/machine/state/state.h"

/* Returns the highest level that every node accepts, or 0 if that is unknown because a coordinator
 * is not responding. A participant counts with its last registration, even while it is down.
 * `self` and `own_level` describe the calling coordinator; now_us is monotonic. */
uint32_t feature_level_accepted(const struct state *state, const struct peer_table *peers,
                                uint64_t self, uint32_t own_level, uint64_t now_us);

/* The highest level up to `level` that all participants support. */
uint32_t feature_level_of_participants(const struct state *state, uint32_t level);

/* The accepted level, and when the leader first saw it. Zero it when leadership changes. */
struct feature_level_candidate {
    uint32_t level;
    uint64_t since_us;
};

/* Updates `candidate` with the result of feature_level_accepted. Returns that level once every
 * coordinator has answered a request sent after it was first seen, and 0 until then. An earlier
 * status may come from a process that has since been rolled back or told to hold the level. */
uint32_t feature_level_confirmed(struct feature_level_candidate *candidate, uint32_t accepted,
                                 const struct state *state, const struct peer_table *peers,
                                 uint64_t now_us);

#endif
