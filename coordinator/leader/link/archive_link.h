/* SPDX-License-Identifier: Apache-2.0 */
/* How archive operations reach participants: over RPC connections of their own in production, so that a
 * large put delays no publish, and over a simulated network in tests. Loop thread only. */
#ifndef TG_COORDINATOR_LEADER_LINK_ARCHIVE_LINK_H
#define TG_COORDINATOR_LEADER_LINK_ARCHIVE_LINK_H

#include "common/rpc/rpc_pool.h"
#include "coordinator/leader/link/network.h"

struct archive_request {
    struct network_node to;
    uint16_t type;
    struct slice header, payload;
    uint64_t timeout_ms;
};

struct archive_link {
    /* Copies the request. Unless it returns false, with `msg` set, `done` is called once, never from
     * within this call. */
    bool (*call)(struct archive_link *link, const struct archive_request *request, rpc_done *done,
                 void *data, struct tg_errmsg *msg);
    /* Like loop_post. */
    void (*post)(struct archive_link *link, struct loop_call *call);
    /* Closes the connections. Calls in flight complete with TG_CANCELED before it returns. */
    void (*cancel)(struct archive_link *link);
};

struct rpc_archive_link {
    struct archive_link link; /* must be first */
    struct rpc_pool pool;
};

/* The loop must outlive the link. Returns TG_TOO_LARGE if the secret is too long. */
int rpc_archive_link_init(struct rpc_archive_link *link, struct loop *loop, const char *secret,
                          struct tg_errmsg *msg);

#endif
