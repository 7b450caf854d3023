/* SPDX-License-Identifier: Apache-2.0 */
/* A new leader compares its log with what the participants have seen committed (rule 28). Raft
 * assumes that no disk goes back in time. If a majority's did, it elects a leader that lacks
 * acknowledged commits, and only the participants can tell.
 *
 *     LOG_UNCHECKED ── a majority agrees, or LOG_CHECK_MS pass ─▶ LOG_CURRENT
 *        │    ▲                                                       │
 *        │    └───────── a participant presents a point that is missing
 *        └── it is still missing after a read barrier ──▶ LOG_OLD
 *
 * The barrier excludes the innocent cause: that this leader has been replaced. Unless the result is
 * LOG_CURRENT, the leader serves no data and runs no daemon, so it neither changes its log nor has
 * anything deleted. Reads and new loads also wait for the first participant, however long that takes.
 * Each leadership starts over. Loop thread only. */
#ifndef TG_COORDINATOR_DAEMON_LOG_CHECK_H
#define TG_COORDINATOR_DAEMON_LOG_CHECK_H

#include "coordinator/daemon/daemon.h"

enum { LOG_CHECK_MS = 1000 };

#define LOG_OLD_REASON                                                                       \
    "the coordinators' log lacks commits that participants have seen, so the cluster has "   \
    "stopped serving; a coordinator was started from an old copy of its directory; see \"A " \
    "coordinator has an old directory\" in docs/operate/runbook.md"

/* Records the point that a participant has presented. `node` is 0 if the log lacks the participant. */
void log_check_report(struct consensus *consensus, struct health *health, node_id node,
                      const struct log_point *point);
/* Confirms a missing point, and ends the wait for participants. Call it periodically. */
void log_check_run(struct daemon *daemon);
/* The point to send to a participant. It is zero until the participant has presented its own, which a
 * later one would replace. */
struct log_point log_check_point_for(const struct daemon_context *context, node_id node);

#endif
