/* SPDX-License-Identifier: Apache-2.0 */
/* Which tablets of a table can be loaded and read, given the state of the participants. No I/O. */
#ifndef TG_COORDINATOR_LEADER_HEALTH_TABLE_HEALTH_H
#define TG_COORDINATOR_LEADER_HEALTH_TABLE_HEALTH_H

#include "coordinator/leader/health/health.h"
#include "coordinator/leader/health/node_set.h"

/* The sets hold indexes of participants.list. */
struct participant_sets {
    const struct participants *participants;
    bool has_any;
    struct node_set offline;
    struct node_set full; /* online, but without space for loads */
};
struct participant_sets participant_sets_of(const struct health *health,
                                            const struct participants *participants,
                                            uint64_t now_ms);

/* Tablets with some defect, and the participants whose replicas are its cause. */
struct tablet_defect {
    uint32_t tablets;
    struct node_set participants;
};

struct table_health {
    struct tablet_defect unreadable;     /* no replica is healthy and online */
    struct tablet_defect without_quorum; /* too few of those have space */
    /* It has a quorum, but fewer such replicas than it should. One that lacks precommitted rows does
     * not count. */
    struct tablet_defect under_replicated;
    struct tablet_defect disputed;
};
/* Visits all tablets of the table. Those of dropped partitions are at worst under-replicated, because
 * neither loads nor reads of the latest version need them. */
struct table_health table_health_of(const struct table *table, const struct participant_sets *sets);

#endif
