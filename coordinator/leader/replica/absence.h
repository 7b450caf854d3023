/* SPDX-License-Identifier: Apache-2.0 */
/* Judges the absence of participants for the move planner. Pure.
 *
 * A participant has up to two groups of neighbours: the others in its failure domain, and those on
 * its host. If a whole group is down too, the participant will probably return with it, although some
 * seconds earlier or later. Its replicas must not be replaced during those seconds. */
#ifndef TG_COORDINATOR_LEADER_REPLICA_ABSENCE_H
#define TG_COORDINATOR_LEADER_REPLICA_ABSENCE_H

#include "coordinator/leader/health/health.h"

enum { ABSENCE_URGENT_MS = 30000 }; /* or replace_dead_ms, if that is shorter */

/* The arrays are indexed like participants.list. */
struct absences {
    /* It has neighbours in its domain or on its host, and none of that group is online. */
    bool in_outage[NODES_MAX];
    /* It has been silent for replace_dead_ms. In each group that is not in an outage, a neighbour has
     * been online all that time, so the time starts again when a domain begins to return. */
    bool dead[NODES_MAX];
    /* It has been silent or unreachable for ABSENCE_URGENT_MS, so no quorum can count on it. That takes
     * replace_dead_ms if other participants still reach it, or if it has yet to start with the
     * rest of the cluster. */
    bool long_absent[NODES_MAX];
    /* It has been online for ABSENCE_URGENT_MS. So if others are absent, the cause is not that the
     * leader was cut off. */
    bool steady[NODES_MAX];
    bool has_long_absent;
};

/* With a replace_dead_ms of 0, no participant is dead, long absent or steady. */
void absences_judge(struct absences *absences, const struct participants *participants,
                    const struct health *health, uint64_t replace_dead_ms, uint64_t now_ms);

#endif
