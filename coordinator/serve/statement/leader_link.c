/* SPDX-License-Identifier: Apache-2.0 */
/* Connects the leader client to this coordinator's Raft state and dispatcher. */
#include "coordinator/serve/statement/leader_link.h"

static const char *leader_address(void *data)
{
    const struct dispatch *dispatch = data;
    uint64_t leader = dispatch->consensus->ops->leader(dispatch->consensus);

    if (leader == dispatch->self)
        return "";
    const struct dispatch_peer *peer = dispatch_peer_find(dispatch, leader);
    return peer != NULL && peer->rpc[0] != '\0' ? peer->rpc : NULL;
}

static void dispatch_locally(void *data, uint16_t type, struct slice header,
                             leader_dispatch_done *done, void *attempt)
{
    dispatch_call(data, type, header, done, attempt);
}

int leader_link_open(struct leader_link *link, struct loop *loop, struct dispatch *dispatch,
                     const char *secret, struct tg_errmsg *msg)
{
    struct leader_hooks hooks = {.leader = leader_address,
                                 .dispatch = dispatch_locally,
                                 .data = dispatch,
                                 .is_cut_off = &dispatch->is_cut_off};

    *link = (struct leader_link){.loop = loop, .dispatch = dispatch};
    int err = rpc_pool_init(&link->pool, loop, secret, msg);
    if (err == 0)
        link->client = leader_client_open_local(loop, &hooks, secret);
    return err;
}

void leader_link_close(struct leader_link *link)
{
    rpc_pool_close(&link->pool);
    leader_client_close(link->client);
    link->client = NULL;
}
