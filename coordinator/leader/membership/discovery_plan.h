/* SPDX-License-Identifier: Apache-2.0 */
/* Decides what a coordinator does that has no log (rule 30: an empty node neither votes nor forms a
 * second cluster). Pure.
 *
 * It gets an id in one of two ways, and each gives an id to one data directory only:
 *
 * - The first coordinator of the list bootstraps a cluster once all of the list are empty, and none
 *   knows of an earlier cluster. It records their nonces, and tells each that asks with its nonce.
 * - The leader of a cluster adds it under a new id (members_plan_assign).
 *
 * A directory loses its nonce before it starts Raft. So one that may have voted is never taken for
 * an initial member, and neither is the empty one that replaces it. */
#ifndef TG_COORDINATOR_LEADER_MEMBERSHIP_DISCOVERY_PLAN_H
#define TG_COORDINATOR_LEADER_MEMBERSHIP_DISCOVERY_PLAN_H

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
    struct discovery_peer peers[DISCOVERY_PEERS_MAX]; /* may include this node */
};

enum discovery_action {
    DISCOVERY_WAIT = 0,
    DISCOVERY_BOOTSTRAP, /* form a cluster of `initial_members` */
    DISCOVERY_ADOPT,     /* it is one of the `initial_members` of a cluster */
    DISCOVERY_ASK        /* ask `peer`, a leader, for an id */
};

struct discovery_plan {
    enum discovery_action action;
    uint32_t peer;
    struct member_list initial_members;
    struct tg_errmsg reason; /* WAIT: why, and what the operator can do */
};

void discovery_plan(const struct discovery_view *view, struct discovery_plan *plan);

/* The id of the initial member with this nonce, or 0. */
uint64_t initial_member_id(const struct member_list *initial_members, uint64_t nonce);

#endif
