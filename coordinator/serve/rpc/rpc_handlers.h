/* SPDX-License-Identifier: Apache-2.0 */
/* Connects the RPC server to the dispatcher. */
#ifndef TG_COORDINATOR_SERVE_RPC_RPC_HANDLERS_H
#define TG_COORDINATOR_SERVE_RPC_RPC_HANDLERS_H

#include "common/proto/msg_status.h"
#include "common/rpc/rpc.h"
#include "coordinator/serve/rpc/dispatch.h"

/* The server listens before the coordinator knows whether it may form a cluster, so that peers
 * starting at the same time can learn that it has not seen one. */
struct rpc_handlers {
    struct dispatch *dispatch;
    enum status_phase phase;            /* until startup completes, only MSG_STATUS is served */
    struct member_list initial_members; /* of this node's cluster, if it is one of them */
    uint64_t other_cluster_requests;    /* from nodes that named another cluster */
    /* Completes the status during discovery. Without it, only a serving node reports a status. */
    void (*describe)(void *data, const struct msg_status *request, struct msg_status_reply *reply);
    void *data;
};

/* An rpc_handler; ctx is a struct rpc_handlers that outlives all requests. */
void rpc_handlers_call(void *ctx, struct rpc_request *request);

#endif
