/* SPDX-License-Identifier: Apache-2.0 */
/* The interface through which a coordinator's core calls other nodes. It is implemented with RPC
 * connections in production and with a simulated network in tests. Loop thread only. */
#ifndef TG_COORDINATOR_LEADER_LINK_NETWORK_H
#define TG_COORDINATOR_LEADER_LINK_NETWORK_H

#include <stdint.h>

#include "common/base/buf.h"
#include "common/rpc/rpc.h"

/* Each kind has its own ids and connections. */
enum network_kind {
    NETWORK_PARTICIPANT,
    NETWORK_COORDINATOR,
    NETWORK_CANDIDATE, /* a coordinator whose id is not known */
    NETWORK_PING,      /* a participant, on a connection where no other request is queued */
    NETWORK_KINDS
};

struct network_node {
    enum network_kind kind;
    uint64_t id;
    const char *address; /* of its RPC port */
};

struct network {
    /* Takes ownership of `header`. `done` is called once, never from within this call. If the node's
     * address has changed, earlier calls to it may fail with TG_CANCELED before this returns. */
    void (*call)(struct network *network, struct network_node to, uint16_t type, struct buf *header,
                 uint64_t timeout_ms, rpc_done *done, void *data);
    /* Reports that another node responded to a call to this one; see rpc_client_reresolve. May be NULL. */
    void (*reresolve)(struct network *network, enum network_kind kind, uint64_t id);
    /* Reports that a participant has started; see rpc_client_end_backoff. May be NULL. */
    void (*end_backoff)(struct network *network, uint64_t participant);
};

#endif
