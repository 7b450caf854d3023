/* SPDX-License-Identifier: Apache-2.0 */
/* An event loop on a thread of its own. */
#include "tests/lib/loop_thread.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "common/base/check.h"
#include "tests/lib/time_limit.h"

enum { RESPONSE_TIMEOUT_S = 20 };

static void *run(void *data)
{
    struct loop_thread *thread = data;

    loop_run(thread->loop);
    return NULL;
}

void loop_thread_open(struct loop_thread *thread)
{
    memset(thread, 0, sizeof *thread);
    TG_CHECK(loop_open(&thread->loop, NULL) == 0);
    TG_CHECK(pthread_create(&thread->thread, NULL, run, thread) == 0);
    thread->runs = true;
}

struct sync_call {
    struct loop_call call;
    void (*run)(void *data);
    void *data;
    pthread_mutex_t lock;
    pthread_cond_t done;
    bool is_done;
};

static void run_posted(struct loop_call *call)
{
    struct sync_call *sync_call = call->data;

    sync_call->run(sync_call->data);
    pthread_mutex_lock(&sync_call->lock);
    sync_call->is_done = true;
    pthread_cond_signal(&sync_call->done);
    pthread_mutex_unlock(&sync_call->lock);
}

void loop_thread_call(struct loop_thread *thread, void (*function)(void *data), void *data)
{
    struct sync_call sync_call = {.run = function, .data = data};

    if (!thread->runs) {
        function(data);
        return;
    }
    sync_call.call = (struct loop_call){.run = run_posted, .data = &sync_call};
    pthread_mutex_init(&sync_call.lock, NULL);
    pthread_cond_init(&sync_call.done, NULL);
    loop_post(thread->loop, &sync_call.call);
    pthread_mutex_lock(&sync_call.lock);
    while (!sync_call.is_done)
        pthread_cond_wait(&sync_call.done, &sync_call.lock);
    pthread_mutex_unlock(&sync_call.lock);
    pthread_cond_destroy(&sync_call.done);
    pthread_mutex_destroy(&sync_call.lock);
}

void loop_thread_stop(struct loop_thread *thread)
{
    if (!thread->runs)
        return;
    loop_stop(thread->loop);
    pthread_join(thread->thread, NULL);
    thread->runs = false;
}

void loop_thread_close(struct loop_thread *thread)
{
    loop_thread_stop(thread);
    loop_close(thread->loop);
    thread->loop = NULL;
}

void rpc_result_init(struct rpc_result *result)
{
    memset(result, 0, sizeof *result);
    pthread_mutex_init(&result->lock, NULL);
    pthread_cond_init(&result->arrived, NULL);
}

void rpc_result_close(struct rpc_result *result)
{
    buf_close(&result->head);
    pthread_cond_destroy(&result->arrived);
    pthread_mutex_destroy(&result->lock);
}

void rpc_result_done(void *data, const struct rpc_reply *reply)
{
    struct rpc_result *result = data;

    pthread_mutex_lock(&result->lock);
    result->times++;
    result->err = reply->err;
    snprintf(result->message, sizeof result->message, "%s", reply->message);
    buf_clear(&result->head);
    buf_append(&result->head, reply->header.data, reply->header.len);
    pthread_cond_signal(&result->arrived);
    pthread_mutex_unlock(&result->lock);
}

int rpc_result_wait(struct rpc_result *result)
{
    struct timespec until;

    clock_gettime(CLOCK_REALTIME, &until);
    until.tv_sec += RESPONSE_TIMEOUT_S * test_time_factor();
    pthread_mutex_lock(&result->lock);
    while (result->times == 0)
        TG_CHECK(pthread_cond_timedwait(&result->arrived, &result->lock, &until) != ETIMEDOUT);
    TG_CHECK(result->times == 1);
    int err = result->err;
    pthread_mutex_unlock(&result->lock);
    return err;
}

bool rpc_result_is_ready(struct rpc_result *result)
{
    pthread_mutex_lock(&result->lock);
    bool ready = result->times > 0;
    pthread_mutex_unlock(&result->lock);
    return ready;
}
