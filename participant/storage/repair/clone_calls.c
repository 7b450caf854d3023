/* SPDX-License-Identifier: Apache-2.0 */
/* Implements struct clone_calls over RPC. */
#include "participant/link/peer_client.h"
#include "participant/storage/repair/cloner.h"

/* Most rounds begin with MSG_CLONE_LISTS, so they soon notice a source that they cannot reach. */
enum { CLONE_CALL_MS = 30000, CLONE_LISTS_MS = 5000 };

static int call_peer(void *ctx, node_id node, const char *address, uint16_t type,
                     struct buf *header, const atomic_bool *stop, struct buf *reply_head,
                     struct buf *reply_payload, struct tg_errmsg *msg)
{
    struct peer_clients *peers = ctx;

    return peer_call_try(peers, node, address, type, header, NULL,
                         type == MSG_CLONE_LISTS ? CLONE_LISTS_MS : CLONE_CALL_MS, stop, reply_head,
                         reply_payload, msg);
}

void clone_calls_init(struct clone_calls *calls, struct peer_clients *peers)
{
    *calls = (struct clone_calls){.ctx = peers, .call = call_peer};
}
