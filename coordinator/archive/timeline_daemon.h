/* SPDX-License-Identifier: Apache-2.0 */
/* Moves sealed timeline pages to the archive, and records background work as summary instants. It
 * runs on the leader's loop and proposes nothing while there is no work. */
#ifndef TG_COORDINATOR_ARCHIVE_TIMELINE_DAEMON_H
#define TG_COORDINATOR_ARCHIVE_TIMELINE_DAEMON_H

#include "common/base/clock.h"
#include "coordinator/archive/archive_store.h"
#include "coordinator/consensus/consensus.h"
#include "coordinator/health/replica_reports.h"

enum { TIMELINE_RETRY_MS = 500 };

struct timeline_daemon_options {
    uint64_t sealed_bytes; /* pages are archived once this much is sealed */
    uint64_t summary_ms;   /* the period that one summary covers */
};

struct timeline_daemon;

/* Borrows everything but the options. It takes the automatic work out of `reports`; what is not yet
 * summarized when the leader changes is left out. Returns 0 or TG_NOMEM. */
int timeline_daemon_open(struct consensus *consensus, struct archive_store *archive,
                         struct replica_reports *reports, struct clock *clock,
                         const struct timeline_daemon_options *options,
                         struct timeline_daemon **daemon);
/* Operations in flight may complete later. Accepts NULL. */
void timeline_daemon_close(struct timeline_daemon *daemon);
/* Call periodically, also on followers. */
void timeline_daemon_run(struct timeline_daemon *daemon);

#endif
