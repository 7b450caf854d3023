/* SPDX-License-Identifier: Apache-2.0 */
/* Implements struct network with pools of RPC connections. */
#include "coordinator/leader/link/rpc_network.h"

#include <inttypes.h>
#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "common/proto/message.h"

/* A call that could not be sent. It fails in a later turn. */
struct unsent {
    struct loop_call later;
    struct tg_errmsg msg;
    rpc_done *done;
    void *data;
};

static void fail_unsent(struct loop_call *later)
{
    struct unsent *unsent = later->data;

    unsent->done(unsent->data,
                 &(struct rpc_reply){.err = TG_UNREACHABLE, .message = unsent->msg.text});
    free(unsent);
}

static struct rpc_pool *pool_of(struct network *network, enum network_kind kind)
{
    return &((struct rpc_network *)network)->pools[kind];
}

static void call(struct network *network, struct network_node to, uint16_t type, struct buf *header,
                 uint64_t timeout_ms, rpc_done *done, void *data)
{
    struct tg_errmsg msg = {0};
    struct buf payload = BUF_INIT;
    struct rpc_pool *pool =
        type == MSG_TASK ? &((struct rpc_network *)network)->tasks : pool_of(network, to.kind);
    struct rpc_client *client = rpc_pool_client(pool, to.id, to.address, &msg);

    if (client != NULL && header->err == 0) {
        rpc_client_call_take(client, type, header, &payload, timeout_ms, done, data);
        return;
    }
    if (to.kind == NETWORK_PARTICIPANT)
        log_warn("participants", "connect_failed node=%" PRIu64 " reason=%s", to.id,
                 log_quote(msg.text));
    buf_close(header);
    struct unsent *unsent = tg_must_malloc(sizeof *unsent);
    *unsent = (struct unsent){{.run = fail_unsent, .data = unsent}, msg, done, data};
    loop_post(pool->loop, &unsent->later);
}

static void reresolve(struct network *network, enum network_kind kind, uint64_t id)
{
    const struct rpc_pool *pool = pool_of(network, kind);

    for (unsigned i = 0; i < pool->count; i++)
        if (pool->nodes[i].node == id)
            rpc_client_reresolve(pool->nodes[i].client);
}

static void end_backoff(struct network *network, uint64_t participant)
{
    const struct rpc_pool *pools[] = {pool_of(network, NETWORK_PARTICIPANT),
                                      pool_of(network, NETWORK_PING),
                                      &((struct rpc_network *)network)->tasks};

    for (size_t i = 0; i < sizeof pools / sizeof pools[0]; i++) {
        struct rpc_client *client = rpc_pool_find(pools[i], participant);

        if (client != NULL)
            rpc_client_end_backoff(client);
    }
}

int rpc_network_init(struct rpc_network *network, struct loop *loop, const char *secret,
                     struct tg_errmsg *msg)
{
    int err = rpc_pool_init(&network->tasks, loop, secret, msg);

    network->network = (struct network){call, reresolve, end_backoff};
    for (unsigned kind = 0; kind < NETWORK_KINDS && err == 0; kind++)
        err = rpc_pool_init(&network->pools[kind], loop, secret, msg);
    return err;
}

void rpc_network_close(struct rpc_network *network)
{
    for (unsigned kind = 0; kind < NETWORK_KINDS; kind++)
        rpc_pool_close(&network->pools[kind]);
    rpc_pool_close(&network->tasks);
}
