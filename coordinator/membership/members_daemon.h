/* SPDX-License-Identifier: Apache-2.0 */
/* Reconciles the Raft configuration with the replicated member list, on the leader. Runs after
 * every applied batch and on a timer. It is level-triggered, so a new leader resumes any change. */
#ifndef TG_COORDINATOR_MEMBERSHIP_MEMBERS_DAEMON_H
#define TG_COORDINATOR_MEMBERSHIP_MEMBERS_DAEMON_H

#include "common/base/clock.h"
#include "common/proto/msg_status.h"
#include "coordinator/consensus/consensus.h"

enum { MEMBERS_RETRY_MS = 200 /* delay after a configuration change or a failure */ };

struct members_daemon;

/* initial holds the configured addresses of the bootstrap members and is copied. The other
 * arguments must outlive the daemon. Errors: TG_NOMEM. */
int members_daemon_open(struct consensus *consensus, struct clock *clock, uint64_t self,
                        const struct coordinator_infos *initial, struct members_daemon **daemon);
/* If a proposal is in flight, the daemon is freed when it completes. Accepts NULL. */
void members_daemon_close(struct members_daemon *daemon);
void members_daemon_run(struct members_daemon *daemon);

#endif
