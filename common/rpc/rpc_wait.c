/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a worker thread block on an RPC made by the loop. */
#include "common/rpc/rpc_wait.h"

#include "common/base/check.h"
#include "common/base/cond.h"

static void release(struct rpc_wait *wait)
{
    if (atomic_fetch_sub(&wait->refcount, 1) != 1)
        return;
    buf_close(&wait->header);
    buf_close(&wait->payload);
    pthread_cond_destroy(&wait->ended);
    pthread_mutex_destroy(&wait->lock);
    wait->destroy(wait);
}

/* Only the first completion takes effect. */
static void finish(struct rpc_wait *wait, const struct rpc_reply *reply)
{
    pthread_mutex_lock(&wait->lock);
    if (!wait->completed) {
        wait->completed = true;
        wait->err = reply->err;
        buf_append(&wait->header, reply->header.data, reply->header.len);
        buf_append(&wait->payload, reply->payload.data, reply->payload.len);
        if (wait->header.err != 0 || wait->payload.err != 0)
            wait->err = TG_NOMEM;
        if (wait->err != 0)
            tg_fail_with(&wait->msg, wait->err, RPC_ERRMSG(reply));
        pthread_cond_signal(&wait->ended);
    }
    pthread_mutex_unlock(&wait->lock);
}

static void on_loop_end(struct loop_end_watch *watch)
{
    struct rpc_reply reply = {.err = TG_CANCELED, .message = "node is shutting down"};

    finish(watch->data, &reply);
}

int rpc_wait_begin(struct rpc_wait *wait, struct loop *loop, void (*destroy)(struct rpc_wait *wait),
                   struct tg_errmsg *msg)
{
    TG_CHECK(!loop_is_current_thread(loop));
    wait->loop = loop;
    wait->end = (struct loop_end_watch){.ended = on_loop_end, .data = wait};
    wait->destroy = destroy;
    wait->completed = false;
    atomic_init(&wait->refcount, 1);
    buf_init(&wait->header);
    buf_init(&wait->payload);
    pthread_mutex_init(&wait->lock, NULL);
    cond_init(&wait->ended);
    if (!loop_end_watch_add(loop, &wait->end)) {
        release(wait);
        return tg_fail(msg, TG_CANCELED, "node is shutting down");
    }
    atomic_fetch_add(&wait->refcount, 1);
    return 0;
}

void rpc_wait_reply(void *data, const struct rpc_reply *reply)
{
    finish(data, reply);
    release(data);
}

static void timed_wait(struct rpc_wait *wait)
{
    const struct timespec until = cond_deadline(RPC_WAIT_POLL_MS);

    pthread_cond_timedwait(&wait->ended, &wait->lock, &until);
}

static void wait_for_completion(struct rpc_wait *wait, const atomic_bool *stop)
{
    struct rpc_reply stopped = {.err = TG_CANCELED, .message = "request was canceled"};
    bool completed = false;

    while (!completed) {
        if (stop != NULL && atomic_load(stop))
            finish(wait, &stopped);
        pthread_mutex_lock(&wait->lock);
        if (stop == NULL) {
            while (!wait->completed)
                pthread_cond_wait(&wait->ended, &wait->lock);
        } else if (!wait->completed) {
            timed_wait(wait);
        }
        completed = wait->completed;
        pthread_mutex_unlock(&wait->lock);
    }
}

static void move_buffer(struct buf *from, struct buf *to)
{
    if (to == NULL)
        return;
    buf_close(to);
    *to = *from;
    buf_init(from);
}

int rpc_wait_end(struct rpc_wait *wait, const atomic_bool *stop, struct buf *header,
                 struct buf *payload, struct tg_errmsg *msg)
{
    wait_for_completion(wait, stop);
    loop_end_watch_remove(wait->loop, &wait->end);
    /* The loop may still complete an abandoned call. */
    pthread_mutex_lock(&wait->lock);
    int err = wait->err;
    if (err != 0)
        tg_fail_with(msg, err, &wait->msg);
    move_buffer(&wait->header, header);
    move_buffer(&wait->payload, payload);
    pthread_mutex_unlock(&wait->lock);
    release(wait);
    return err;
}
