/* SPDX-License-Identifier: Apache-2.0 */
/* Decides what a coordinator does that has neither a log nor a configured id (rule 30). Pure.
 *
 * It gets an id in one of two ways, and each gives an id to one data directory only:
 *
 * - The first coordinator of the list founds a cluster once all of the list are empty, and none knows of an
 *   earlier cluster. It records their nonces, and tells each one that asks with its nonce.
 * - The leader of a cluster adds it under a new id (members_plan_entry).
 *
 * A directory loses its nonce before it starts Raft. So one that may have voted is never taken for a founder,
 * and neither is the empty one that replaces it. */
#ifndef TG_COORDINATOR_MEMBERSHIP_DISCOVERY_PLAN_H
#define TG_COORDINATOR_MEMBERSHIP_DISCOVERY_PLAN_H

#include "common/base/err.h"
#include "common/proto/msg_status.h"

/* Those of the list, and those that this node has learned of. */
enum { DISCOVERY_PEERS_MAX = 3 * COORDINATORS_MAX };

struct discovery_peer {
    char rpc[ADDRESS_BYTES];
    bool responds;                  /* to the latest request */
    struct msg_status_reply status; /* if it responds */
    struct tg_errmsg error;         /* otherwise */
};

struct discovery_view {
    struct coordinator_info own; /* without an id */
    uint64_t nonce;
    uint64_t list_hash; /* of the coordinators option */
    bool bootstrap;
    bool knows_cluster; /* it has been a member of one, or has heard from one of its nodes */
    uint32_t listed;    /* the first peers are the coordinators option, in its order */
    uint32_t count;
    struct discovery_peer
        peers[DISCOVERY_PEERS_MAX]; /* may include this node, which is not asked */
};

enum discovery_action {
    DISCOVERY_WAIT = 0,
    DISCOVERY_FOUND, /* found a cluster of `founders` */
    DISCOVERY_ADOPT, /* it is one of the `founders` of a cluster */
    DISCOVERY_ASK    /* ask `peer`, a leader, for an id */
};

struct discovery_plan {
    enum discovery_action action;
    uint32_t peer;
    struct founders founders;
    struct tg_errmsg reason; /* WAIT: why, and what the operator can do */
};

void discovery_plan(const struct discovery_view *view, struct discovery_plan *plan);

/* The id of the founder with this nonce, or 0. */
uint64_t founders_find(const struct founders *founders, uint64_t nonce);

#endif
