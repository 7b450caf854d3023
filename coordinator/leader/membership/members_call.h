/* SPDX-License-Identifier: Apache-2.0 */
/* Admin commands for coordinator membership (MSG_COORDINATOR). Runs on the leader's loop. */
#ifndef TG_COORDINATOR_LEADER_MEMBERSHIP_MEMBERS_CALL_H
#define TG_COORDINATOR_LEADER_MEMBERSHIP_MEMBERS_CALL_H

#include "common/base/buf.h"
#include "common/base/clock.h"
#include "common/proto/msg_coordinator.h"
#include "coordinator/consensus/consensus.h"
#include "coordinator/leader/health/peer_status.h"
#include "coordinator/leader/link/network.h"

enum {
    MEMBERS_PROBE_TIMEOUT_MS = 2000, /* for a candidate's status response */
    MEMBERS_JOINER_GONE_MS =
        30000 /* a joining member that is silent this long makes way for another */
};

struct members_calls;

/* Called once, possibly before members_call returns. The arguments are valid only during the
 * call. */
typedef void members_done(void *data, int err, const struct tg_errmsg *msg, struct slice header);

/* Borrows its arguments. The caller keeps peers up to date. */
struct members_calls *members_calls_open(struct consensus *consensus, struct network *network,
                                         struct clock *clock, uint64_t self,
                                         const struct coordinator_info *own,
                                         const struct peer_table *peers);
/* Close consensus and the network first. Accepts NULL. */
void members_calls_close(struct members_calls *calls);
/* Records the state of this coordinator's disk, for the list. */
void members_calls_set_disk(struct members_calls *calls, enum status_disk disk,
                            uint64_t free_bytes);
/* done is called if and only if this returns 0. */
int members_call(struct members_calls *calls, const struct msg_coordinator *message,
                 members_done *done, void *data);

/* Converts the replicated member list to its wire form. */
void members_infos(const struct coordinators *coordinators, struct coordinator_infos *infos);

#endif
