/* SPDX-License-Identifier: Apache-2.0 */
/* Aborts timed-out transactions, one round of proposals at a time. Runs on
 * the loop thread and does nothing on a follower. */
#ifndef TG_COORDINATOR_TXN_SWEEP_DAEMON_H
#define TG_COORDINATOR_TXN_SWEEP_DAEMON_H

#include "common/base/clock.h"
#include "coordinator/consensus/consensus.h"
#include "coordinator/txn/txn_sweeper.h"

struct sweep_daemon;

/* Copies the options; the other arguments must outlive the daemon. Returns 0 or TG_NOMEM. */
int sweep_daemon_open(struct consensus *consensus, const struct health *health, struct clock *clock,
                      const struct txn_sweeper_options *options, struct sweep_daemon **daemon);
/* Proposals in flight free themselves on completion. */
void sweep_daemon_close(struct sweep_daemon *daemon);
/* Call every SWEEP_MS. */
void sweep_daemon_run(struct sweep_daemon *daemon);

#endif
