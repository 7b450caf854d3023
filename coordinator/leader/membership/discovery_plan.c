/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses between bootstrapping a cluster, joining one and waiting. */
#include "coordinator/leader/membership/discovery_plan.h"

#include <string.h>

uint64_t initial_member_id(const struct member_list *initial_members, uint64_t nonce)
{
    for (uint32_t i = 0; i < initial_members->count && i < initial_members->members.count; i++)
        if (initial_members->nonces[i] == nonce && nonce != 0)
            return initial_members->members.list[i].id;
    return 0;
}

static bool is_self(const struct discovery_view *view, uint32_t i)
{
    return strcmp(view->peers[i].rpc, view->own.rpc) == 0;
}

static bool is_member(const struct discovery_peer *peer)
{
    return peer->responds && peer->status.phase == STATUS_SERVING;
}

static bool plan_adoption(const struct discovery_view *view, struct discovery_plan *plan)
{
    for (uint32_t i = 0; i < view->count; i++) {
        const struct member_list *initial_members = &view->peers[i].status.initial_members;

        if (view->peers[i].responds && initial_member_id(initial_members, view->nonce) != 0) {
            plan->action = DISCOVERY_ADOPT;
            plan->initial_members = *initial_members;
            return true;
        }
    }
    return false;
}

/* Returns false if no member of a cluster responds. */
static bool plan_join(const struct discovery_view *view, struct discovery_plan *plan)
{
    bool found = false;

    for (uint32_t i = 0; i < view->count; i++) {
        const struct discovery_peer *peer = &view->peers[i];

        if (!is_member(peer))
            continue;
        found = true;
        if (peer->status.leader != peer->status.coordinator) {
            tg_fail(&plan->reason, TG_BUSY,
                    "%.100s belongs to a cluster, but no leader responds; start a majority of its "
                    "coordinators; if their data is lost, see \"Majority of coordinators lost\" in "
                    "docs/operate/runbook.md",
                    peer->rpc);
        } else {
            plan->action = DISCOVERY_ASK;
            plan->peer = i;
            break;
        }
    }
    return found;
}

static bool knows_cluster(const struct discovery_view *view)
{
    for (uint32_t i = 0; i < view->count; i++)
        if (view->peers[i].responds && view->peers[i].status.in_cluster)
            return true;
    return view->knows_cluster;
}

static int check_peer(const struct discovery_view *view, const struct discovery_peer *peer,
                      struct tg_errmsg *msg)
{
    const struct msg_status_reply *status = &peer->status;

    if (!peer->responds)
        return tg_fail(msg, TG_BUSY,
                       "found no cluster, and a new one needs all listed coordinators; %.100s does "
                       "not respond: %s",
                       peer->rpc, peer->error.text);
    if (status->list_hash != view->list_hash || status->nonce == 0)
        return tg_fail(msg, TG_BUSY,
                       "cannot form a cluster: the coordinators option of %.100s differs; give all "
                       "the same list",
                       peer->rpc);
    if (status->coordinators.count != 1 || strcmp(status->coordinators.list[0].rpc, peer->rpc) != 0)
        return tg_fail(msg, TG_BUSY,
                       "cannot form a cluster: the coordinator at %.100s calls itself %.100s; "
                       "check advertise_host and DNS",
                       peer->rpc, status->coordinators.list[0].rpc);
    return 0;
}

static int check_bootstrap(const struct discovery_view *view, struct tg_errmsg *msg)
{
    bool is_listed = false;

    if (knows_cluster(view))
        return tg_fail(msg, TG_BUSY,
                       "a cluster has existed here, but none of its coordinators responds; start "
                       "them with their data directories; if all are lost, see \"All coordinators "
                       "lost\" in docs/operate/runbook.md");
    for (uint32_t i = 0; i < view->listed; i++) {
        is_listed = is_listed || is_self(view, i);
        if (!is_self(view, i) && check_peer(view, &view->peers[i], msg) != 0)
            return TG_BUSY;
    }
    if (!view->bootstrap)
        return tg_fail(
            msg, TG_BUSY,
            "found no cluster; check data_dir and its mount, or set bootstrap to form a new one");
    if (!is_listed)
        return tg_fail(msg, TG_BUSY,
                       "found no cluster, and the coordinators option lacks this node, %.100s; "
                       "check advertise_host",
                       view->own.rpc);
    if (!is_self(view, 0))
        return tg_fail(msg, TG_BUSY, "waiting for %.100s to form a new cluster",
                       view->peers[0].rpc);
    return 0;
}

void discovery_plan(const struct discovery_view *view, struct discovery_plan *plan)
{
    struct member_list *initial_members = &plan->initial_members;

    memset(plan, 0, sizeof *plan);
    if (plan_adoption(view, plan) || plan_join(view, plan) ||
        check_bootstrap(view, &plan->reason) != 0)
        return;
    plan->action = DISCOVERY_BOOTSTRAP;
    initial_members->bootstrap_id = view->nonce;
    initial_members->count = initial_members->members.count = view->listed;
    for (uint32_t i = 0; i < view->listed; i++) {
        const struct msg_status_reply *status = &view->peers[i].status;

        initial_members->nonces[i] = i == 0 ? view->nonce : status->nonce;
        initial_members->members.list[i] = i == 0 ? view->own : status->coordinators.list[0];
        initial_members->members.list[i].id = i + 1;
    }
}
