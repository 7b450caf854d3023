/* SPDX-License-Identifier: Apache-2.0 */
/* Implements struct network with one RPC connection per node, and another for the tasks of jobs. */
#ifndef TG_COORDINATOR_LEADER_LINK_RPC_NETWORK_H
#define TG_COORDINATOR_LEADER_LINK_RPC_NETWORK_H

#include "common/rpc/rpc_pool.h"
#include "coordinator/leader/link/network.h"

struct rpc_network {
    struct network network; /* must be first */
    struct rpc_pool pools[NETWORK_KINDS];
    struct rpc_pool tasks; /* their polls can take all RPC_CALLS_MAX of a connection */
};

/* The loop must outlive the network. Returns TG_TOO_LARGE if the secret is too long. */
int rpc_network_init(struct rpc_network *network, struct loop *loop, const char *secret,
                     struct tg_errmsg *msg);
/* Calls in flight complete with TG_CANCELED. Accepts a zeroed network. */
void rpc_network_close(struct rpc_network *network);

#endif
