/* SPDX-License-Identifier: Apache-2.0 */
/* Whether the loss of one zone would stop loads. No I/O.
 *
 * The result follows from where the nodes and replicas are, not from which of them run or lag.
 * However, the zone of another coordinator is unknown until it has responded once. */
#ifndef TG_COORDINATOR_LEADER_HEALTH_ZONE_RISK_H
#define TG_COORDINATOR_LEADER_HEALTH_ZONE_RISK_H

#include "coordinator/leader/health/node_set.h"
#include "coordinator/leader/health/peer_status.h"
#include "coordinator/machine/state/state.h"

/* The masks and the set hold indexes of the state's lists. All are empty unless zones are in use.
 * Valid until the state changes. */
struct zone_risk {
    const struct participants *participants;
    bool uses_zones; /* the nodes differ in their option `zone`, which may be unset */
    /* These nodes could share a zone with any other. */
    struct node_set participants_without_zone;
    uint32_t coordinators_without_zone;
    uint32_t critical_voters; /* the voters outside their zone are no majority */
    uint8_t zones[NODES_MAX]; /* see participants_zone */
};

/* Ignores participants that are being decommissioned, and coordinators whose zone is unknown. */
struct zone_risk zone_risk_of(const struct state *state, const struct peer_table *peers);

/* Returns a zone without which the tablet would have no write quorum, or NULL. Also returns NULL if
 * the tablet takes no loads, or if it has a single replica or too few, which are other problems. The
 * name is borrowed from the state. */
const char *zone_risk_of_tablet(const struct zone_risk *risk, const struct tablet *tablet);

#endif
