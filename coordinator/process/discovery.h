/* SPDX-License-Identifier: Apache-2.0 */
/* Obtains an id for a coordinator that has no log. It polls the other
 * coordinators, and does what membership/discovery_plan.h decides. It never gives up. Loop thread
 * only. */
#ifndef TG_COORDINATOR_PROCESS_DISCOVERY_H
#define TG_COORDINATOR_PROCESS_DISCOVERY_H

#include "common/net/loop.h"
#include "coordinator/process/options.h"

struct discovery;

struct discovery_options {
    const struct coordinator_options *options;
    struct coordinator_info own;
    uint64_t nonce;
    bool knows_cluster;                     /* one has existed, so this node must not form one */
    const struct coordinator_infos *former; /* the members that the directory lists */
    /* Called once, from the loop. With nonces, `members` are the initial members, and this node has
     * to bootstrap Raft with them. Without, it has been added to them. */
    void (*done)(void *data, uint64_t id, const struct member_list *members);
    void *data;
};

/* Copies `options`; options->options must outlive the discovery. Returns TG_INVALID or TG_TOO_LARGE
 * for invalid options. */
int discovery_start(struct loop *loop, const struct discovery_options *options,
                    struct discovery **discovery, struct tg_errmsg *msg);
/* Takes note of who sent a MSG_STATUS, and fills in the response. */
void discovery_status(struct discovery *discovery, const struct msg_status *request,
                      struct msg_status_reply *reply);
/* What it waits for, and what the operator can do. The text changes in place until
 * discovery_close. */
const char *discovery_reason(const struct discovery *discovery);
/* Accepts NULL. Must not be called from `done`. */
void discovery_close(struct discovery *discovery);

#endif
