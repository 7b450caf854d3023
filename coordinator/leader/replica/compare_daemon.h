/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the rows of each tablet's healthy replicas once per interval. Checksums and the version
 * chain cannot detect a run that was computed wrongly, because each replica compacts on its own.
 *
 * The leader reads the digest of the visible version from each replica, a block at a time, and
 * proposes a command only if they differ or a dispute has ended. A tablet's id determines its time
 * within the interval, so a new leader needs no handover. */
#ifndef TG_COORDINATOR_LEADER_REPLICA_COMPARE_DAEMON_H
#define TG_COORDINATOR_LEADER_REPLICA_COMPARE_DAEMON_H

#include "coordinator/leader/daemon/daemon.h"

enum {
    COMPARE_SCAN_MS = 60000, /* how often to look for due and disputed tablets, at least */
    COMPARE_RETRY_MS = 500,
    COMPARE_ERRORS_MAX = 20, /* before a tablet is skipped until its next turn */
    COMPARE_RPC_MS = 30000
};

/* Each run requests at most one block from each replica, which limits the rate. */
extern const struct daemon_type compare_daemon;

#endif
