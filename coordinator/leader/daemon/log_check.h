/* SPDX-License-Identifier: Apache-2.0 */
/* A new leader compares its log with what the participants have seen committed (rule 28: an old log
 * is not served). Raft assumes that no disk goes back in time. If a majority's did, it elects a
 * leader that lacks acknowledged commits, and only the participants can tell.
 *
 *     LOG_UNCHECKED ── the probes agree, or LOG_CHECK_MS pass ──▶ LOG_CURRENT
 *        │    ▲                                                       │
 *        │    └───────── a participant presents a point or version that is missing
 *        └── it is still missing after a read barrier ──▶ LOG_OLD
 *
 * The barrier excludes the innocent cause: that this leader has been replaced. Unless the result is
 * LOG_CURRENT, the leader serves no data and runs no daemon, so it neither changes its log nor has
 * anything deleted. Reads and new loads also wait for the first participant, however long that
 * takes. Each leadership starts over. Loop thread only. */
#ifndef TG_COORDINATOR_LEADER_DAEMON_LOG_CHECK_H
#define TG_COORDINATOR_LEADER_DAEMON_LOG_CHECK_H

#include "coordinator/leader/daemon/daemon.h"

enum { LOG_CHECK_MS = 1000, LOG_CHECK_PROBES_MS = 250 /* for the rest, once a majority agrees */ };

#define LOG_OLD_REASON                                                                       \
    "the coordinators' log lacks commits that participants have seen, so the cluster has "   \
    "stopped serving; a coordinator was started from an old copy of its directory; see \"A " \
    "coordinator has an old directory\" in docs/operate/runbook.md"

/* Checks the points that a participant has presented, and the versions in its heartbeat, which may
 * be NULL. `points` is NULL after a failed probe. `node` is 0 if the log lacks the participant. */
void log_check_report(struct consensus *consensus, struct health *health, node_id node,
                      const struct log_points *points, const struct msg_heartbeat *heartbeat);
/* Confirms a missing point, and ends the wait for participants. Call it periodically. */
void log_check_run(struct daemon *daemon);

#endif
