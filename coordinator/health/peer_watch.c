/* SPDX-License-Identifier: Apache-2.0 */
/* Polls the other coordinators for their status. */
#include "coordinator/health/peer_watch.h"

#include <stdlib.h>
#include <string.h>

#include "common/proto/message.h"
#include "common/rpc/rpc_pool.h"

/* At most one request is in flight per peer. */
struct peer_request {
    struct peer_watch *watch;
    uint64_t id; /* 0: free */
    uint64_t sent_us;
    struct rpc_client *client;
};

struct peer_watch {
    struct loop *loop;
    struct clock *clock;
    uint64_t self;
    struct rpc_pool pool;
    struct loop_timer *timer;
    bool closing;
    struct peer_table peers;
    struct peer_request requests[PEER_TABLE_MAX];
    void (*on_update)(void *data, const struct msg_status_reply *status);
    void *data;
};

static void on_status(void *data, const struct rpc_reply *reply)
{
    struct peer_request *request = data;
    struct peer_watch *watch = request->watch;
    struct msg_status_reply status;
    uint64_t expected = request->id;

    request->id = 0;
    if (watch->closing || reply->err != 0 || msg_status_reply_decode(reply->header, &status) != 0)
        return;
    if (status.coordinator != expected)
        rpc_client_reresolve(request->client);
    else
        peer_table_update(&watch->peers, &status, request->sent_us);
    if (watch->on_update != NULL)
        watch->on_update(watch->data, &status);
}

static struct peer_request *free_request_slot(struct peer_watch *watch, uint64_t id)
{
    struct peer_request *found = NULL;

    for (uint32_t i = 0; i < PEER_TABLE_MAX; i++) {
        if (watch->requests[i].id == id)
            return NULL;
        if (watch->requests[i].id == 0)
            found = &watch->requests[i];
    }
    return found;
}

static void poll_peers(void *data)
{
    struct peer_watch *watch = data;

    for (uint32_t i = 0; i < watch->peers.count; i++) {
        const struct peer_status *peer = &watch->peers.list[i];
        struct peer_request *request = free_request_slot(watch, peer->id);
        struct rpc_client *client =
            request != NULL ? rpc_pool_client(&watch->pool, peer->id, peer->rpc, NULL) : NULL;

        if (client == NULL)
            continue;
        request->watch = watch;
        request->client = client;
        request->id = peer->id;
        request->sent_us = clock_monotonic_us(watch->clock);
        rpc_client_call(client, MSG_STATUS, slice_of(NULL, 0), slice_of(NULL, 0), PEER_TIMEOUT_MS,
                        on_status, request);
    }
}

int peer_watch_open(struct loop *loop, const char *secret, struct clock *clock, uint64_t self,
                    void (*on_update)(void *data, const struct msg_status_reply *status),
                    void *data, struct peer_watch **watch, struct tg_errmsg *msg)
{
    struct peer_watch *w = calloc(1, sizeof *w);

    if (w == NULL)
        return tg_fail(msg, TG_NOMEM, "out of memory");
    int err = rpc_pool_init(&w->pool, loop, secret, msg);
    if (err == 0 && (w->timer = loop_timer_open(loop, poll_peers, w)) == NULL)
        err = tg_fail(msg, TG_NOMEM, "out of memory");
    if (err != 0) {
        free(w);
        return err;
    }
    w->loop = loop;
    w->clock = clock;
    w->self = self;
    w->on_update = on_update;
    w->data = data;
    loop_timer_start(w->timer, 0, PEER_POLL_MS);
    *watch = w;
    return 0;
}

void peer_watch_close(struct peer_watch *watch)
{
    if (watch == NULL)
        return;
    watch->closing = true;
    loop_timer_close(watch->timer);
    rpc_pool_close(&watch->pool);
    free(watch);
}

void peer_watch_set(struct peer_watch *watch, const struct coordinator_infos *infos)
{
    peer_table_set(&watch->peers, watch->self, infos);
    loop_timer_start(watch->timer, 0, PEER_POLL_MS);
}

const struct peer_table *peer_watch_table(const struct peer_watch *watch)
{
    return &watch->peers;
}
