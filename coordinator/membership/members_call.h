/* SPDX-License-Identifier: Apache-2.0 */
/* Admin commands for coordinator membership (MSG_COORDINATOR). Runs on the leader's loop. */
#ifndef TG_COORDINATOR_MEMBERSHIP_MEMBERS_CALL_H
#define TG_COORDINATOR_MEMBERSHIP_MEMBERS_CALL_H

#include "common/base/buf.h"
#include "common/base/clock.h"
#include "common/net/loop.h"
#include "common/proto/msg_coordinator.h"
#include "coordinator/consensus/consensus.h"
#include "coordinator/health/peer_status.h"

enum { MEMBERS_PROBE_TIMEOUT_MS = 2000 /* for a candidate's status response */ };

struct members_calls;

/* Called once, possibly before members_call returns. The arguments are valid only during the
 * call. */
typedef void members_done(void *data, int err, const char *message, struct slice header);

/* The caller keeps peers up to date. Errors: TG_TOO_LARGE (secret), TG_NOMEM. */
int members_calls_open(struct loop *loop, struct consensus *consensus, struct clock *clock,
                       const char *secret, uint64_t self, const struct peer_table *peers,
                       struct members_calls **calls, struct tg_errmsg *msg);
/* Close consensus first. Accepts NULL. */
void members_calls_close(struct members_calls *calls);
/* done is called if and only if this returns 0. */
int members_call(struct members_calls *calls, const struct msg_coordinator *message,
                 members_done *done, void *data);

/* Converts the replicated member list to its wire form. */
void members_infos(const struct coordinators *coordinators, struct coordinator_infos *infos);

#endif
