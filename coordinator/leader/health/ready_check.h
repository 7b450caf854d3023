/* SPDX-License-Identifier: Apache-2.0 */
/* Decides whether a node is ready, and whether a participant that is stopping is still needed. Does
 * no I/O. common/base/readiness.h turns these checks into the response of GET /api/ready.
 *
 * The aim is that a rolling restart fails no load. A load cannot add a replica once it has begun,
 * and its commit marks the replicas that it lacks as lagging. So a participant that has started is
 * ready only when it is repaired and no open transaction lacks it, and one that is stopping stays
 * while loads count on it. An acknowledged load is repaired too, so its client is not awaited.
 *
 * A fault that waiting does not cure, such as a lost tablet or a full disk, fails no check: it
 * would hold up every node, and the restart that may be its remedy. No result affects the safety of
 * data. */
#ifndef TG_COORDINATOR_LEADER_HEALTH_READY_CHECK_H
#define TG_COORDINATOR_LEADER_HEALTH_READY_CHECK_H

#include "coordinator/leader/health/health.h"
#include "coordinator/leader/health/peer_status.h"

/* An older transaction does not delay readiness, because its client may have abandoned it. */
enum { READY_TXN_AGE_MS_MAX = 10 * 60 * 1000 };

/* Whether the cluster has one coordinator, at most one participant, and no open transaction. Its nodes
 * then stop without waiting for requests that may be on their way; see struct drain. */
bool ready_check_is_alone(const struct state *state);

/* Sets the reply's phase, since_rowset, is_alone and reason. The heartbeat must have been recorded.
 * elapsed_ms is the replicated time. Visits the lagging tablets and, except in PHASE_SERVING, the
 * open transactions. Returns whether the node is unready because its replicas await repair. */
bool ready_check_participant(const struct state *state, const struct health *health,
                             const struct msg_heartbeat *message, uint64_t now_ms,
                             uint64_t elapsed_ms, struct msg_heartbeat_reply *reply);

/* What a coordinator knows about itself. */
struct coordinator_view {
    uint64_t self;
    uint64_t leader; /* 0 if none is known */
    bool is_leader;
    uint64_t applied_index;
    bool has_old_log; /* rule 28: an old log is not served */
    enum status_disk disk;
    const struct state *state;
    const struct peer_table *peers;
    uint64_t now_us; /* monotonic */
};

/* Returns why it is not ready, as a constant, or "" if it is. */
const char *ready_check_coordinator(const struct coordinator_view *view);
/* For a leader: lists itself and the voters that it reaches. */
void ready_check_list_voters(const struct state *state, const struct peer_table *peers,
                             uint64_t now_us, struct msg_status_reply *reply);

#endif
