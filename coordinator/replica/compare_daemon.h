/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the rows of each tablet's healthy replicas once per interval. Checksums and the version
 * chain cannot detect a run that was computed wrongly, because each replica compacts on its own.
 *
 * The leader reads the digest of the visible version from each replica, a block at a time, and
 * proposes a command only if they differ or a dispute has ended. A tablet's id determines its time
 * within the interval, so a new leader needs no handover. Runs on the event loop. */
#ifndef TG_COORDINATOR_REPLICA_COMPARE_DAEMON_H
#define TG_COORDINATOR_REPLICA_COMPARE_DAEMON_H

#include "common/base/clock.h"
#include "coordinator/consensus/consensus.h"
#include "coordinator/health/participant_calls.h"

enum {
    COMPARE_SCAN_MS = 60000, /* how often to look for due and disputed tablets, at least */
    COMPARE_RETRY_MS = 500,
    COMPARE_ERRORS_MAX = 20, /* before a tablet is skipped until its next turn */
    COMPARE_RPC_MS = 30000
};

/* Initialize the first four fields and zero the rest. */
struct compare_daemon {
    struct consensus *consensus;
    struct participant_calls *participants;
    struct clock *clock;
    uint64_t interval_ms; /* 0 disables it */

    uint64_t compared, skipped, mismatches; /* tablets, since the process started */

    /* Private. */
    uint64_t scanned_ms; /* wall time up to which due tablets have been queued */
    struct buf due;      /* tablet ids */
    struct comparison *running;
};

/* Requests at most one block from each replica, so the caller's period limits the rate. Does nothing
 * on a follower. */
void compare_daemon_run(struct compare_daemon *daemon);
/* Call when leadership changes, and to close it. Calls in flight free themselves. */
void compare_daemon_reset(struct compare_daemon *daemon);

#endif
