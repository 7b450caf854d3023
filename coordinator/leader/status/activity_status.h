/* SPDX-License-Identifier: Apache-2.0 */
/* Turns what a node reports about its crashes and its stalled work, and the quarantined work, into
 * objects of the status, and finds the table that each belongs to. No I/O. */
#ifndef TG_COORDINATOR_LEADER_STATUS_ACTIVITY_STATUS_H
#define TG_COORDINATOR_LEADER_STATUS_ACTIVITY_STATUS_H

#include "coordinator/leader/daemon/quarantine_source.h"
#include "coordinator/leader/status/status_facts.h"
#include "coordinator/machine/state/state.h"

/* The last report of a node. It still counts while the node is down, because a node that keeps
 * crashing is down most of the time. */
struct node_activities {
    const char *role; /* "coordinator" or "participant" */
    uint64_t id;
    const struct activity_report *report; /* borrowed; NULL if there is none */
    uint64_t age_s;                       /* of the report */
};

bool activity_has_recent_crash(struct node_activities node);
bool activity_has_repeated_kills(struct node_activities node);

/* The object and its strings are valid during the call. Its db and table are "*" if the work has
 * none. It is only for admins, since it can name another user. */
typedef void activity_visit(void *data, const struct object_facts *object);

/* Visits one object for all recent crashes that have the same cause, the latest cause first. */
void activity_each_crash(const struct state *state, struct node_activities node,
                         activity_visit *visit, void *data);
void activity_each_stall(const struct state *state, struct node_activities node,
                         activity_visit *visit, void *data);
void activity_each_failure(const struct state *state, struct node_activities node,
                           activity_visit *visit, void *data);
void activity_each_quarantined(const struct state *state, const struct quarantine_source *source,
                               activity_visit *visit, void *data);

#endif
