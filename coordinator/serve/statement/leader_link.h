/* SPDX-License-Identifier: Apache-2.0 */
/* The HTTP API's access to the leader and the other coordinators. Event loop only. */
#ifndef TG_COORDINATOR_SERVE_STATEMENT_LEADER_LINK_H
#define TG_COORDINATOR_SERVE_STATEMENT_LEADER_LINK_H

#include "common/leader/leader_client.h"
#include "common/rpc/rpc_pool.h"
#include "coordinator/serve/rpc/dispatch.h"

struct leader_link {
    struct loop *loop;
    struct dispatch *dispatch;
    struct leader_client *client; /* its calls may complete synchronously */
    struct rpc_pool pool;         /* for requests to a specific coordinator */
};

/* loop and dispatch must outlive the link. Returns TG_TOO_LARGE (secret) on failure. */
int leader_link_open(struct leader_link *link, struct loop *loop, struct dispatch *dispatch,
                     const char *secret, struct tg_errmsg *msg);
/* Completes pending calls with TG_CANCELED. Call after consensus is closed. Idempotent. */
void leader_link_close(struct leader_link *link);

#endif
