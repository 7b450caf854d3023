/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that no cluster exists before bootstrapping one. */
#include "coordinator/preflight.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/proto/message.h"
#include "common/rpc/rpc_pool.h"

struct peer_view {
    struct preflight *preflight;
    bool no_cluster; /* it reported that no cluster exists */
    bool ready;      /* it has finished its own check or is serving */
};

struct preflight {
    struct loop *loop;
    const struct dispatch *dispatch;
    enum status_phase *phase;
    struct rpc_pool pool;
    struct loop_timer *timer;
    void (*done)(void *data, int err, const char *reason);
    void *data;
    bool closing;
    bool finished;
    bool in_round;
    unsigned in_flight;
    uint64_t began_ms;
    uint64_t logged_ms;
    struct peer_view peers[DISPATCH_PEERS_MAX];
};

static void finish(struct preflight *p, int err, const char *reason)
{
    p->finished = true;
    loop_timer_stop(p->timer);
    p->done(p->data, err, reason);
}

/* Requires all coordinators at first, and a majority after PREFLIGHT_WAIT_ALL_MS. */
static bool enough_peers(const struct preflight *p, unsigned others)
{
    unsigned total = p->dispatch->peer_count;
    bool late = loop_now_ms(p->loop) - p->began_ms >= PREFLIGHT_WAIT_ALL_MS;

    return others + 1 == total || (late && (others + 1) * 2 > total);
}

static void count(const struct preflight *p, unsigned *responded, unsigned *ready)
{
    *responded = 0;
    *ready = 0;
    for (uint32_t i = 0; i < p->dispatch->peer_count; i++) {
        *responded += p->peers[i].no_cluster;
        *ready += p->peers[i].no_cluster && p->peers[i].ready;
    }
}

static void finish_round(struct preflight *p)
{
    uint64_t now = loop_now_ms(p->loop);
    unsigned responded;
    unsigned ready;

    count(p, &responded, &ready);
    if (enough_peers(p, responded))
        *p->phase = STATUS_READY;
    if (enough_peers(p, ready)) {
        finish(p, 0, "");
        return;
    }
    if (now - p->logged_ms >= PREFLIGHT_LOG_MS) {
        p->logged_ms = now;
        log_info("preflight", "waiting reached=%u of=%u reason=%s", responded + 1,
                 p->dispatch->peer_count,
                 log_quote("all coordinators must be reachable to form a new cluster"));
    }
    loop_timer_start(p->timer, PREFLIGHT_PAUSE_MS, 0);
}

static void refuse(struct preflight *p, const struct msg_status_reply *status)
{
    struct tg_errmsg msg;

    tg_fail(
        &msg, TG_REFUSED,
        "coordinator %lu already belongs to cluster %s, but the local data directory is empty; "
        "check data_dir and its mount; if the directory is lost, do not restore a copy: drop this "
        "coordinator and add one with a new id",
        (unsigned long)status->coordinator, status->cluster_uuid);
    finish(p, TG_REFUSED, msg.text);
}

static void on_status(void *data, const struct rpc_reply *reply)
{
    struct peer_view *peer = data;
    struct preflight *p = peer->preflight;
    struct msg_status_reply status;

    p->in_flight--;
    if (p->closing || p->finished)
        return;
    if (reply->err == 0 && msg_status_reply_decode(reply->header, &status) == 0 &&
        !status.in_cluster) {
        /* A cluster that appears after all peers reported none was formed with this node. */
        if (status.cluster_uuid[0] != '\0' && *p->phase != STATUS_READY) {
            refuse(p, &status);
            return;
        }
        peer->no_cluster = true;
        peer->ready = status.phase != STATUS_DISCOVERING;
    }
    if (p->in_flight == 0)
        loop_timer_start(p->timer, 0, 0);
}

static void start_round(struct preflight *p)
{
    const struct dispatch *dispatch = p->dispatch;

    /* Reconnect every round, to avoid up to a second of backoff. */
    rpc_pool_close(&p->pool);
    for (uint32_t i = 0; i < dispatch->peer_count; i++) {
        const struct dispatch_peer *to = &dispatch->peers[i];
        struct rpc_client *client;

        if (to->id == dispatch->self)
            continue;
        client = rpc_pool_client(&p->pool, to->id, to->rpc, NULL);
        if (client == NULL)
            continue;
        p->in_flight++;
        p->peers[i].preflight = p;
        rpc_client_call(client, MSG_STATUS, slice_of(NULL, 0), slice_of(NULL, 0),
                        PREFLIGHT_TIMEOUT_MS, on_status, &p->peers[i]);
    }
    if (p->in_flight == 0)
        loop_timer_start(p->timer, PREFLIGHT_PAUSE_MS, 0);
}

/* The timer alternately starts and finishes a round. */
static void on_timer(void *data)
{
    struct preflight *p = data;

    if (p->in_round) {
        p->in_round = false;
        finish_round(p);
    } else {
        p->in_round = true;
        start_round(p);
    }
}

int preflight_start(struct loop *loop, const struct dispatch *dispatch, const char *secret,
                    enum status_phase *phase, void (*done)(void *data, int err, const char *reason),
                    void *data, struct preflight **preflight, struct tg_errmsg *msg)
{
    struct preflight *p = tg_must_calloc(1, sizeof *p);

    int err = rpc_pool_init(&p->pool, loop, secret, msg);
    if (err != 0) {
        free(p);
        return err;
    }
    p->timer = loop_timer_open(loop, on_timer, p);
    p->loop = loop;
    p->dispatch = dispatch;
    p->phase = phase;
    p->done = done;
    p->data = data;
    p->began_ms = loop_now_ms(loop);
    p->logged_ms = p->began_ms;
    *phase = STATUS_DISCOVERING;
    loop_timer_start(p->timer, 0, 0);
    *preflight = p;
    return 0;
}

void preflight_close(struct preflight *preflight)
{
    if (preflight == NULL)
        return;
    preflight->closing = true;
    rpc_pool_close(&preflight->pool);
    loop_timer_close(preflight->timer);
    free(preflight);
}
