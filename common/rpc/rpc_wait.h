/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a worker thread block on an RPC made by the loop. The thread calls rpc_wait_begin, posts the
 * call to the loop, and blocks in rpc_wait_end until the loop calls rpc_wait_reply, the loop stops,
 * or the thread is canceled. The struct is embedded in a reference-counted call object. */
#ifndef TG_COMMON_RPC_RPC_WAIT_H
#define TG_COMMON_RPC_RPC_WAIT_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include "common/net/loop.h"
#include "common/rpc/rpc.h"

enum { RPC_WAIT_POLL_MS = 50 }; /* how often a waiting thread checks `stop` */

struct rpc_wait {
    struct loop *loop;
    struct loop_end_watch end;
    void (*destroy)(struct rpc_wait *wait); /* frees the enclosing object on the last release */
    atomic_uint refcount;                   /* one for the thread, one for the loop */
    pthread_mutex_t lock;
    pthread_cond_t ended;
    bool completed; /* this and the following fields are guarded by lock */
    int err;
    struct buf header;
    struct buf payload;
    struct tg_errmsg msg;
};

/* Must not be called on the loop thread. After 0, the caller must arrange for exactly one
 * rpc_wait_reply. After TG_CANCELED (the loop has stopped), the object has been freed. */
int rpc_wait_begin(struct rpc_wait *wait, struct loop *loop, void (*destroy)(struct rpc_wait *wait),
                   struct tg_errmsg *msg);

/* An rpc_done callback; data is the struct rpc_wait. Copies the response. */
void rpc_wait_reply(void *data, const struct rpc_reply *reply);

/* Waits for completion and releases the thread's reference. The response replaces the contents of
 * the two buffers, which may be NULL and which the caller closes. Returns the response's status,
 * TG_NOMEM, or TG_CANCELED if the loop stops or *stop (optional) becomes true. */
int rpc_wait_end(struct rpc_wait *wait, const atomic_bool *stop, struct buf *header,
                 struct buf *payload, struct tg_errmsg *msg);

#endif
