/* SPDX-License-Identifier: Apache-2.0 */
/* One RPC client per node id, opened on first use and replaced when the node's address changes.
 * Loop thread only. */
#ifndef TG_COMMON_RPC_RPC_POOL_H
#define TG_COMMON_RPC_RPC_POOL_H

#include <stdint.h>

#include "common/base/err.h"
#include "common/net/loop.h"
#include "common/rpc/rpc.h"

enum { RPC_POOL_NODES_MAX = 256, RPC_POOL_SECRET_BYTES = 256 };

struct rpc_pool {
    struct loop *loop;
    char secret[RPC_POOL_SECRET_BYTES];
    uint64_t fail_fast_ms; /* fail-fast limit of new clients; 0 by default */
    uint64_t uses;
    unsigned count;
    struct rpc_pool_node {
        uint64_t node;
        struct rpc_client *client;
        uint64_t last_use; /* value of `uses` at the last lookup */
    } nodes[RPC_POOL_NODES_MAX];
};

/* Returns TG_TOO_LARGE if the secret is too long. */
int rpc_pool_init(struct rpc_pool *pool, struct loop *loop, const char *secret,
                  struct tg_errmsg *msg);
/* Closes all clients; calls in flight complete with TG_CANCELED. The pool remains usable. */
void rpc_pool_close(struct rpc_pool *pool);
/* Returns the node's client, owned by the pool, or NULL with msg set. A full pool evicts the least
 * recently used client, which normally belongs to a node that has left the cluster. */
struct rpc_client *rpc_pool_client(struct rpc_pool *pool, uint64_t node, const char *address,
                                   struct tg_errmsg *msg);
/* The node's client if it has one, or NULL. */
struct rpc_client *rpc_pool_find(const struct rpc_pool *pool, uint64_t node);

#endif
