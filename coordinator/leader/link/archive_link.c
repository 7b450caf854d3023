/* SPDX-License-Identifier: Apache-2.0 */
/* Implements struct archive_link with one RPC connection per participant. */
#include "coordinator/leader/link/archive_link.h"

enum { FAIL_FAST_MS = 100 };

static struct rpc_pool *pool_of(struct archive_link *link)
{
    return &((struct rpc_archive_link *)link)->pool;
}

static bool call(struct archive_link *link, const struct archive_request *request, rpc_done *done,
                 void *data, struct tg_errmsg *msg)
{
    struct rpc_client *client =
        rpc_pool_client(pool_of(link), request->to.id, request->to.address, msg);

    if (client != NULL)
        rpc_client_call(client, request->type, request->header, request->payload,
                        request->timeout_ms, done, data);
    return client != NULL;
}

static void post(struct archive_link *link, struct loop_call *later)
{
    loop_post(pool_of(link)->loop, later);
}

static void cancel(struct archive_link *link)
{
    rpc_pool_close(pool_of(link));
}

int rpc_archive_link_init(struct rpc_archive_link *link, struct loop *loop, const char *secret,
                          struct tg_errmsg *msg)
{
    int err = rpc_pool_init(&link->pool, loop, secret, msg);

    link->link = (struct archive_link){call, post, cancel};
    link->pool.fail_fast_ms = FAIL_FAST_MS;
    return err;
}
