/* SPDX-License-Identifier: Apache-2.0 */
/* Proposes what clean_plan decides, for all tables in a few log entries. Runs on the loop thread and
 * does nothing on a follower. */
#ifndef TG_COORDINATOR_RETENTION_CLEAN_DAEMON_H
#define TG_COORDINATOR_RETENTION_CLEAN_DAEMON_H

#include "common/base/clock.h"
#include "coordinator/consensus/consensus.h"
#include "coordinator/health/health.h"

struct clean_daemon;

/* interval_ms is the time between automatic steps. The other arguments must outlive the daemon.
 * Returns 0 or TG_NOMEM. */
int clean_daemon_open(struct consensus *consensus, struct health *health, struct clock *clock,
                      uint64_t interval_ms, struct clean_daemon **daemon);
/* Accepts NULL. The memory is freed when the last proposal in flight completes. */
void clean_daemon_close(struct clean_daemon *daemon);
/* Call several times a second; each call advances requested actions by one step. */
void clean_daemon_run(struct clean_daemon *daemon);

#endif
