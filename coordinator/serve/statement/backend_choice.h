/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the participant for a request. Pure.
 *
 * Health comes first: only the participants of the best rank are considered. Among them, a request stays
 * in the coordinator's zone, because traffic between zones is slower and costs money. The small loads of
 * a table also stay on one participant, because a load lease needs frequent loads on one node.
 *
 * Neither preference may overload a participant while others are idle. So a participant is skipped
 * while it runs BACKEND_SURPLUS_MAX more requests than the mean, as in "Consistent Hashing with
 * Bounded Loads" (Mirrokni, Thorup and Zadimoghaddam, 2018). The zone is no longer preferred once that holds
 * for half of its participants. Neither rule seeks the least busy participant, because one that refuses
 * every request at once would then get them all. */
#ifndef TG_COORDINATOR_SERVE_STATEMENT_BACKEND_CHOICE_H
#define TG_COORDINATOR_SERVE_STATEMENT_BACKEND_CHOICE_H

#include <stdint.h>

#include "common/types/ids.h"

enum { BACKEND_SURPLUS_MAX = 4 };

enum backend_policy {
    BACKEND_ANY_ZONE, /* all participants in turn: for loads that are or may be large */
    BACKEND_OWN_ZONE, /* those of the coordinator's zone in turn: for reads and statements */
    BACKEND_BY_TABLE, /* the same one of that zone for each table: for small loads */
    BACKEND_POLICIES
};

struct backend_request {
    enum backend_policy policy;
    uint64_t table_hash; /* of its names; for BACKEND_BY_TABLE */
    /* The participant of the previous attempt, or 0. A retry goes to the other zones in turn, because
     * the fault may be that of a zone; without other zones, it goes to the other participants. */
    node_id failed;
};

struct backend_candidate {
    node_id node;
    unsigned rank;    /* enum node_rank */
    const char *zone; /* "" if it has none */
    uint32_t running; /* requests from this coordinator */
};

/* Returns the index of a candidate, or -1 if all are dead. `own_zone` is the coordinator's, or "".
 * `turn` is the index that is next in turn, modulo count. */
int backend_choose(const struct backend_candidate *candidates, uint32_t count,
                   const struct backend_request *request, const char *own_zone, uint32_t turn);

#endif
