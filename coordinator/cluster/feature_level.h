/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when the cluster's feature level rises; see docs/upgrading.md. Does no I/O. */
#ifndef TG_COORDINATOR_CLUSTER_FEATURE_LEVEL_H
#define TG_COORDINATOR_CLUSTER_FEATURE_LEVEL_H

#include "coordinator/cluster/peer_status.h"
#include "coordinator/state/state.h"

/* Returns the highest level that every node accepts, or 0 if that is unknown because a coordinator
 * is not responding. A participant counts with its last registration, even while it is down.
 * `self` and `own_level` describe the calling coordinator; now_us is monotonic. */
uint32_t feature_level_accepted(const struct state *state, const struct peer_table *peers,
                                uint64_t self, uint32_t own_level, uint64_t now_us);

#endif
