/* SPDX-License-Identifier: Apache-2.0 */
/* RPC clients by node id. */
#include "common/rpc/rpc_pool.h"

#include <stdio.h>
#include <string.h>

int rpc_pool_init(struct rpc_pool *pool, struct loop *loop, const char *secret,
                  struct tg_errmsg *msg)
{
    memset(pool, 0, sizeof *pool);
    pool->loop = loop;
    if (strlen(secret) >= sizeof pool->secret)
        return tg_fail(msg, TG_TOO_LARGE, "cluster_secret is longer than %zu bytes",
                       sizeof pool->secret - 1);
    snprintf(pool->secret, sizeof pool->secret, "%s", secret);
    return 0;
}

void rpc_pool_close(struct rpc_pool *pool)
{
    while (pool->count > 0)
        rpc_client_close(pool->nodes[--pool->count].client);
}

struct rpc_client *rpc_pool_find(const struct rpc_pool *pool, uint64_t node)
{
    for (unsigned i = 0; i < pool->count; i++)
        if (pool->nodes[i].node == node)
            return pool->nodes[i].client;
    return NULL;
}

struct rpc_client *rpc_pool_client(struct rpc_pool *pool, uint64_t node, const char *address,
                                   struct tg_errmsg *msg)
{
    struct rpc_pool_node *found = NULL, *oldest = pool->nodes;
    struct rpc_client *client;
    struct rpc_client *replaced = NULL;

    for (unsigned i = 0; i < pool->count && found == NULL; i++)
        if (pool->nodes[i].node == node)
            found = &pool->nodes[i];
        else if (pool->nodes[i].last_use < oldest->last_use)
            oldest = &pool->nodes[i];
    if (found != NULL)
        found->last_use = ++pool->uses;
    if (found != NULL && strcmp(rpc_client_address(found->client), address) == 0)
        return found->client;
    if (rpc_client_open(pool->loop, address, pool->secret, &client, msg) != 0)
        return NULL;
    rpc_client_set_fail_fast(client, pool->fail_fast_ms);
    if (found == NULL && pool->count == RPC_POOL_NODES_MAX)
        found = oldest;
    if (found != NULL)
        replaced = found->client;
    else
        found = &pool->nodes[pool->count++];
    found->node = node;
    found->client = client;
    found->last_use = ++pool->uses;
    rpc_client_close(replaced); /* last, because its callbacks may re-enter the pool */
    return found->client;
}
