/* SPDX-License-Identifier: Apache-2.0 */
/* Pure planner: chooses the leader's next action to make the Raft configuration match the
 * replicated member list, one change at a time.
 *
 *   member list   Raft configuration   action
 *   absent        present              record it as an initial member
 *   joining       absent, or spare     add it, or make it a standby
 *   joining       standby              propose PROMOTE once it has caught up
 *   voter         standby              make it a voter
 *   voter         absent               delete the record (after quorum recovery)
 *   leaving       present              remove it; a leader first transfers leadership
 *   leaving       absent               delete the record */
#ifndef TG_COORDINATOR_LEADER_MEMBERSHIP_MEMBERS_PLAN_H
#define TG_COORDINATOR_LEADER_MEMBERSHIP_MEMBERS_PLAN_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/err.h"
#include "common/proto/msg_coordinator.h"
#include "coordinator/consensus/consensus.h"
#include "coordinator/machine/state/coordinators.h"

/* A standby within this many entries of the leader is promoted; libraft completes the catch-up. */
enum { MEMBERS_LAG_MAX = 512 };

enum members_action {
    MEMBERS_IDLE = 0,
    MEMBERS_PROPOSE, /* command */
    MEMBERS_STEP,    /* step */
    MEMBERS_TRANSFER /* the leader itself is leaving */
};

struct members_plan {
    enum members_action action;
    uint64_t id;
    enum command_type command;
    enum consensus_step step;
};

/* self is the leader's id. */
struct members_plan members_plan(const struct coordinators *coordinators,
                                 const struct consensus_servers *servers, uint64_t self);

/* Ids of the servers that are alive. */
struct members_alive {
    uint32_t count;
    uint64_t ids[COORDINATORS_MAX];
};
/* Fails with TG_REFUSED if a majority of the remaining voters would not be alive. */
int members_check_drop(const struct consensus_servers *servers, const struct members_alive *alive,
                       uint64_t id, struct tg_errmsg *msg);

/* True if `own` is the only member and is listed at other addresses, as when a single node is about
 * to grow. With other members only an operator may move it, or a copy of its directory could take
 * its place. */
bool members_sole_has_moved(const struct coordinators *coordinators,
                            const struct coordinator_info *own);

/* What the leader knows when a coordinator without an id asks for one. */
struct members_view {
    const struct coordinators *coordinators;
    struct consensus_servers servers;
    struct members_alive alive;
    const struct coordinator_info *own;
    bool joiner_is_gone; /* the member that is joining has not responded for a long time */
};

enum members_assign_step {
    MEMBERS_ASSIGN_WAIT = 0, /* msg says why */
    MEMBERS_ASSIGN_DROP,     /* *id must be dropped first */
    MEMBERS_ASSIGN_ADD,      /* as *id */
    MEMBERS_ASSIGN_ADMITTED  /* it has been added as *id */
};
/* Chooses the next step for a COORDINATOR_ADMIN_ASSIGN_ID. */
enum members_assign_step members_plan_assign(const struct members_view *view,
                                             const struct msg_coordinator *candidate, uint64_t *id,
                                             struct tg_errmsg *msg);

#endif
