/* SPDX-License-Identifier: Apache-2.0 */
/* Polls the coordinators for discovery_plan, and the leader for an id. */
#include "coordinator/process/discovery.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/checksum.h"
#include "common/base/log.h"
#include "common/proto/msg_coordinator.h"
#include "common/rpc/rpc_pool.h"
#include "coordinator/leader/membership/discovery_plan.h"

enum {
    POLL_MS_MIN = 5, /* grows slowly: nodes that are started together should not wait */
    POLL_MS_MAX = 100,
    POLL_TIMEOUT_MS = 1000,
    ASK_TIMEOUT_MS = 5000,
    ASK_PAUSE_MS = 2000, /* after a refusal that may have cost the leader a log entry */
    LOG_MS_MIN = 1000,   /* between messages */
    LOG_MS_MAX = 30000   /* between messages with the same reason */
};

struct poll {
    struct discovery *discovery;
    bool in_flight;
};

struct discovery {
    struct loop *loop;
    struct discovery_options options;
    struct rpc_pool pool; /* by index in view.peers */
    struct loop_timer *timer;
    struct discovery_view view;
    struct poll polls[DISCOVERY_PEERS_MAX];
    uint64_t poll_ms;
    bool ended;
    bool asking;
    uint64_t asked_bootstrap_id; /* of the leader's cluster */
    uint64_t ask_ms;             /* not before this time */
    uint64_t bootstrap_ms;       /* when to bootstrap, if nothing changes; or 0 */
    struct tg_errmsg reason, logged;
    uint64_t logged_ms;
};

static void add_peer(struct discovery *d, const char *rpc)
{
    struct discovery_view *view = &d->view;

    for (uint32_t i = 0; i < view->count; i++)
        if (strcmp(view->peers[i].rpc, rpc) == 0)
            return;
    if (rpc[0] == '\0' || view->count == DISCOVERY_PEERS_MAX)
        return;
    d->polls[view->count].discovery = d;
    struct discovery_peer *peer = &view->peers[view->count++];
    snprintf(peer->rpc, sizeof peer->rpc, "%s", rpc);
    tg_fail(&peer->error, TG_BUSY, "connecting");
}

static void finish(struct discovery *d, uint64_t id, const struct member_list *members)
{
    d->ended = true;
    loop_timer_stop(d->timer);
    d->options.done(d->options.data, id, members);
}

/* ---- polling ---- */

static void on_status(void *data, const struct rpc_reply *reply)
{
    struct poll *poll = data;
    struct discovery *d = poll->discovery;
    const uint32_t index = (uint32_t)(poll - d->polls);
    struct discovery_peer *peer = &d->view.peers[index];

    poll->in_flight = false;
    if (d->ended)
        return;
    peer->responds = reply->err == 0 && msg_status_reply_decode(reply->header, &peer->status) == 0;
    if (!peer->responds) {
        tg_fail(&peer->error, TG_BUSY, "%s", reply->err != 0 ? reply->message : "invalid response");
        return;
    }
    d->view.knows_cluster |= peer->status.cluster_uuid[0] != '\0';
    add_peer(d, peer->status.leader_rpc);
    /* The name may have led to an IP address that another coordinator has taken over. */
    struct rpc_client *client = rpc_pool_client(&d->pool, index, peer->rpc, NULL);
    if (client != NULL)
        rpc_client_reresolve(client);
}

static bool call(struct discovery *d, uint32_t index, uint16_t type, struct buf *header,
                 uint64_t timeout_ms, rpc_done *done, void *data)
{
    struct discovery_peer *peer = &d->view.peers[index];
    struct rpc_client *client = rpc_pool_client(&d->pool, index, peer->rpc, &peer->error);
    const bool sends = client != NULL && header->err == 0;

    if (sends)
        rpc_client_call(client, type, buf_slice(header), slice_of(NULL, 0), timeout_ms, done, data);
    buf_close(header);
    return sends;
}

static void poll_peers(struct discovery *d)
{
    for (uint32_t i = 0; i < d->view.count; i++) {
        struct buf header = BUF_INIT;

        if (d->polls[i].in_flight || strcmp(d->view.peers[i].rpc, d->view.own.rpc) == 0)
            continue;
        msg_status_encode(&(struct msg_status){.nonce = d->view.nonce}, &header);
        d->polls[i].in_flight = true;
        if (!call(d, i, MSG_STATUS, &header, POLL_TIMEOUT_MS, on_status, &d->polls[i]))
            d->polls[i].in_flight = false;
    }
}

void discovery_status(struct discovery *d, const struct msg_status *request,
                      struct msg_status_reply *reply)
{
    if (request->cluster_uuid[0] != '\0' && !d->view.knows_cluster) {
        log_info("discovery", "cluster_exists uuid=%s", log_quote(request->cluster_uuid));
        d->view.knows_cluster = true;
    }
    add_peer(d, request->rpc);
    reply->nonce = d->view.nonce;
    reply->list_hash = d->view.list_hash;
    reply->in_cluster = d->view.knows_cluster;
    reply->coordinators = (struct coordinator_infos){.count = 1, .list = {d->view.own}};
}

/* ---- asking the leader ---- */

static void on_assigned(void *data, const struct rpc_reply *reply)
{
    struct discovery *d = data;
    struct msg_coordinator_reply response;

    d->asking = false;
    if (d->ended)
        return;
    if (reply->err != 0) {
        tg_fail(&d->reason, TG_BUSY, "the leader has not admitted this node: %s", reply->message);
        if (reply->err != TG_BUSY && reply->err != TG_NOT_LEADER)
            d->ask_ms = loop_now_ms(d->loop) + ASK_PAUSE_MS;
        return;
    }
    if (msg_coordinator_reply_decode(reply->header, &response) != 0 || !response.admitted)
        return;
    const struct member_list members = {.bootstrap_id = d->asked_bootstrap_id,
                                        .members = response.coordinators};
    for (uint32_t i = 0; i < members.members.count && !d->ended; i++)
        if (strcmp(members.members.list[i].rpc, d->view.own.rpc) == 0)
            finish(d, members.members.list[i].id, &members);
}

static void ask(struct discovery *d, uint32_t leader)
{
    struct msg_coordinator message = {.action = COORDINATOR_ADMIN_ASSIGN_ID,
                                      .nonce = d->view.nonce};
    struct buf header = BUF_INIT;

    if (d->asking || loop_now_ms(d->loop) < d->ask_ms)
        return;
    memcpy(message.raft, d->view.own.raft, sizeof message.raft);
    memcpy(message.rpc, d->view.own.rpc, sizeof message.rpc);
    memcpy(message.http, d->view.own.http, sizeof message.http);
    msg_coordinator_encode(&message, &header);
    d->asked_bootstrap_id = d->view.peers[leader].status.bootstrap_id;
    d->asking = true;
    if (!call(d, leader, MSG_COORDINATOR, &header, ASK_TIMEOUT_MS, on_assigned, d))
        d->asking = false;
}

/* ---- deciding ---- */

static void log_reason(struct discovery *d, uint64_t now_ms)
{
    const bool is_new = strcmp(d->reason.text, d->logged.text) != 0;

    if (now_ms - d->logged_ms < (is_new ? LOG_MS_MIN : LOG_MS_MAX))
        return;
    d->logged = d->reason;
    d->logged_ms = now_ms;
    log_warn("discovery", "waiting reason=%s", log_quote(d->reason.text));
}

static void on_timer(void *data)
{
    struct discovery *d = data;
    const uint64_t now_ms = loop_now_ms(d->loop);
    struct discovery_plan plan;

    discovery_plan(&d->view, &plan);
    if (plan.action != DISCOVERY_BOOTSTRAP)
        d->bootstrap_ms = 0;
    else if (d->bootstrap_ms == 0)
        d->bootstrap_ms = now_ms + d->options.options->bootstrap_wait_s * 1000;
    if (plan.action == DISCOVERY_ADOPT ||
        (plan.action == DISCOVERY_BOOTSTRAP && now_ms >= d->bootstrap_ms)) {
        finish(d, initial_member_id(&plan.initial_members, d->view.nonce), &plan.initial_members);
        return;
    }
    if (plan.action == DISCOVERY_ASK)
        ask(d, plan.peer);
    else if (plan.action == DISCOVERY_BOOTSTRAP)
        tg_fail(&d->reason, TG_BUSY,
                "forming a new cluster, unless a node of an earlier one calls within "
                "bootstrap_wait_s");
    else
        d->reason = plan.reason;
    log_reason(d, now_ms);
    poll_peers(d);
    d->poll_ms += d->poll_ms < POLL_MS_MAX;
    loop_timer_start(d->timer, d->poll_ms, 0);
}

const char *discovery_reason(const struct discovery *d)
{
    return d->reason.text;
}

int discovery_start(struct loop *loop, const struct discovery_options *options,
                    struct discovery **discovery, struct tg_errmsg *msg)
{
    char listed[COORDINATORS_MAX][ADDRESS_BYTES] = {{0}};
    struct discovery *d = tg_must_calloc(1, sizeof *d);
    int err = coordinator_options_peers(options->options, listed, &d->view.listed, msg);

    if (err == 0)
        err = rpc_pool_init(&d->pool, loop, options->options->cluster_secret, msg);
    if (err != 0) {
        free(d);
        return err;
    }
    d->loop = loop;
    d->options = *options;
    d->view.own = options->own;
    d->view.nonce = options->nonce;
    d->view.list_hash = checksum64(listed, sizeof listed);
    d->view.bootstrap = options->options->bootstrap;
    d->view.knows_cluster = options->knows_cluster;
    for (uint32_t i = 0; i < d->view.listed; i++)
        add_peer(d, listed[i]);
    for (uint32_t i = 0; i < options->former->count; i++)
        add_peer(d, options->former->list[i].rpc);
    tg_fail(&d->reason, TG_BUSY, "looking for a cluster");
    d->logged_ms = loop_now_ms(loop);
    d->timer = loop_timer_open(loop, on_timer, d);
    d->poll_ms = POLL_MS_MIN;
    loop_timer_start(d->timer, 0, 0);
    *discovery = d;
    return 0;
}

void discovery_close(struct discovery *d)
{
    if (d == NULL)
        return;
    d->ended = true;
    rpc_pool_close(&d->pool);
    loop_timer_close(d->timer);
    free(d);
}
