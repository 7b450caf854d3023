/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the Raft configuration with the replicated member list. */
#include "coordinator/leader/membership/members_plan.h"

#include <stddef.h>
#include <string.h>

static const struct consensus_server *find_server(const struct consensus_servers *servers,
                                                  uint64_t id)
{
    for (uint32_t i = 0; i < servers->count; i++)
        if (servers->list[i].id == id)
            return &servers->list[i];
    return NULL;
}

static struct members_plan propose(enum command_type command, uint64_t id)
{
    return (struct members_plan){.action = MEMBERS_PROPOSE, .id = id, .command = command};
}

static struct members_plan step(enum consensus_step which, uint64_t id)
{
    return (struct members_plan){.action = MEMBERS_STEP, .id = id, .step = which};
}

static struct members_plan idle(void)
{
    return (struct members_plan){.action = MEMBERS_IDLE};
}

static struct members_plan join(const struct consensus_servers *servers,
                                const struct consensus_server *server, uint64_t id)
{
    if (server == NULL)
        return step(CONSENSUS_STEP_ADD, id);
    if (server->role == CONSENSUS_SPARE)
        return step(CONSENSUS_STEP_STANDBY, id);
    if (server->role == CONSENSUS_STANDBY && server->match_index > 0 &&
        server->match_index + MEMBERS_LAG_MAX >= servers->last_index)
        return propose(COMMAND_COORDINATOR_PROMOTE, id);
    return idle();
}

static struct members_plan plan_member(const struct coordinator_record *record,
                                       const struct consensus_servers *servers, uint64_t self)
{
    const struct consensus_server *server = find_server(servers, record->id);

    switch (record->status) {
    case COORDINATOR_JOINING:
        return join(servers, server, record->id);
    case COORDINATOR_VOTING:
        if (server == NULL)
            return propose(COMMAND_COORDINATOR_GONE, record->id);
        if (server->role != CONSENSUS_VOTER)
            return step(server->role == CONSENSUS_SPARE ? CONSENSUS_STEP_STANDBY
                                                        : CONSENSUS_STEP_VOTER,
                        record->id);
        return idle();
    case COORDINATOR_LEAVING:
        if (server == NULL)
            return propose(COMMAND_COORDINATOR_GONE, record->id);
        if (record->id == self)
            return (struct members_plan){.action = MEMBERS_TRANSFER, .id = self};
        return step(CONSENSUS_STEP_REMOVE, record->id);
    }
    return idle();
}

struct members_plan members_plan(const struct coordinators *coordinators,
                                 const struct consensus_servers *servers, uint64_t self)
{
    if (servers->changing || servers->count == 0)
        return idle();
    uint64_t unknown = 0;
    /* Record members in id order: one that is missing below next_id would consider itself
     * removed. */
    for (uint32_t i = 0; i < servers->count; i++)
        if (coordinators_find(coordinators, servers->list[i].id) == NULL &&
            (unknown == 0 || servers->list[i].id < unknown))
            unknown = servers->list[i].id;
    if (unknown != 0)
        return propose(COMMAND_COORDINATOR_BOOTSTRAP, unknown);
    /* A join or a drop goes first. Making a dead member a voter fails forever, and that member
     * cannot be dropped until the other change is complete. */
    const struct coordinator_record *changing = coordinators_changing(coordinators);
    struct members_plan plan = changing != NULL ? plan_member(changing, servers, self) : idle();
    for (uint32_t i = 0; i < coordinators->count && plan.action == MEMBERS_IDLE; i++)
        plan = plan_member(&coordinators->list[i], servers, self);
    return plan;
}

static bool is_alive(const struct members_alive *alive, uint64_t id)
{
    for (uint32_t i = 0; i < alive->count; i++)
        if (alive->ids[i] == id)
            return true;
    return false;
}

int members_check_drop(const struct consensus_servers *servers, const struct members_alive *alive,
                       uint64_t id, struct tg_errmsg *msg)
{
    uint32_t remaining = 0;
    uint32_t remaining_alive = 0;
    const struct consensus_server *leaving = find_server(servers, id);

    if (leaving == NULL || leaving->role != CONSENSUS_VOTER)
        return 0;
    for (uint32_t i = 0; i < servers->count; i++) {
        const struct consensus_server *server = &servers->list[i];
        if (server->role != CONSENSUS_VOTER || server->id == id)
            continue;
        remaining++;
        remaining_alive += is_alive(alive, server->id);
    }
    if (remaining_alive * 2 > remaining)
        return 0;
    return tg_fail(msg, TG_REFUSED,
                   "cannot drop coordinator %lu: only %u of the %u remaining voters are alive, "
                   "leaving no majority; restart or drop a dead coordinator first",
                   (unsigned long)id, remaining_alive, remaining);
}

/* ---- assigning ids ---- */

bool members_sole_has_moved(const struct coordinators *coordinators,
                            const struct coordinator_info *own)
{
    return coordinators->count == 1 && coordinators->list[0].id == own->id &&
           !coordinator_is_at(&coordinators->list[0], own->raft, own->rpc, own->http);
}

static const struct coordinator_record *find_at(const struct coordinators *coordinators,
                                                const struct msg_coordinator *candidate)
{
    for (uint32_t i = 0; i < coordinators->count; i++) {
        const struct coordinator_record *record = &coordinators->list[i];

        if (strcmp(record->raft, candidate->raft) == 0 ||
            strcmp(record->rpc, candidate->rpc) == 0 || strcmp(record->http, candidate->http) == 0)
            return record;
    }
    return NULL;
}

/* Until the initial members are listed, next_id may be the id of one. */
static bool lists_all_servers(const struct members_view *view)
{
    for (uint32_t i = 0; i < view->servers.count; i++)
        if (coordinators_find(view->coordinators, view->servers.list[i].id) == NULL)
            return false;
    return view->servers.count > 0;
}

static int check_assign(const struct members_view *view, const struct coordinator_record *old,
                        struct tg_errmsg *msg)
{
    const struct coordinator_record *busy = coordinators_changing(view->coordinators);

    if (old != NULL && is_alive(&view->alive, old->id))
        return tg_fail(msg, TG_BUSY,
                       "coordinator %lu has this address and has responded recently; if it is "
                       "still running, give this node another advertise_host",
                       (unsigned long)old->id);
    if (busy != NULL)
        return tg_fail(msg, TG_BUSY, "coordinator %lu is still %s", (unsigned long)busy->id,
                       busy->status == COORDINATOR_JOINING ? "joining" : "leaving");
    if (view->servers.changing || !lists_all_servers(view))
        return tg_fail(msg, TG_BUSY, "another membership change is in progress");
    if (members_sole_has_moved(view->coordinators, view->own))
        return tg_fail(msg, TG_BUSY, "the leader is still listed at its old address");
    if (old != NULL)
        return members_check_drop(&view->servers, &view->alive, old->id, msg);
    if (view->coordinators->count == COORDINATORS_MAX)
        return tg_fail(msg, TG_BUSY, "too many coordinators (limit %d); drop one",
                       COORDINATORS_MAX);
    return 0;
}

enum members_assign_step members_plan_assign(const struct members_view *view,
                                             const struct msg_coordinator *candidate, uint64_t *id,
                                             struct tg_errmsg *msg)
{
    const struct coordinator_record *old = find_at(view->coordinators, candidate);
    const struct coordinator_record *busy = coordinators_changing(view->coordinators);

    if (busy != NULL && busy->status == COORDINATOR_JOINING) {
        *id = busy->id;
        if (busy == old && busy->nonce == candidate->nonce)
            return MEMBERS_ASSIGN_ADMITTED;
        /* It has no vote, and would hold up every other change. */
        if ((busy == old || view->joiner_is_gone) && !is_alive(&view->alive, busy->id))
            return MEMBERS_ASSIGN_DROP;
    }
    if (check_assign(view, old, msg) != 0)
        return MEMBERS_ASSIGN_WAIT;
    *id = old != NULL ? old->id : view->coordinators->next_id;
    return old != NULL ? MEMBERS_ASSIGN_DROP : MEMBERS_ASSIGN_ADD;
}
