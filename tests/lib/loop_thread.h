/* SPDX-License-Identifier: Apache-2.0 */
/* An event loop on its own thread, with helpers to run code on it and to collect RPC responses. */
#ifndef TG_TESTS_LIB_LOOP_THREAD_H
#define TG_TESTS_LIB_LOOP_THREAD_H

#include <pthread.h>
#include <stdbool.h>

#include "common/base/buf.h"
#include "common/base/err.h"
#include "common/net/loop.h"
#include "common/rpc/rpc.h"

struct loop_thread {
    struct loop *loop;
    pthread_t thread;
    bool runs;
};

/* These functions abort the test on error. */
void loop_thread_open(struct loop_thread *thread);
/* Runs a function on the loop and waits for it to return. */
void loop_thread_call(struct loop_thread *thread, void (*run)(void *data), void *data);
/* Stops the loop. Its remaining handles may then be closed from the calling thread. */
void loop_thread_stop(struct loop_thread *thread);
/* Stops and closes the loop. */
void loop_thread_close(struct loop_thread *thread);

/* The result of an RPC. */
struct rpc_result {
    pthread_mutex_t lock;
    pthread_cond_t arrived;
    unsigned times;
    int err;
    char message[TG_ERRMSG_MAX];
    struct buf head;
};
void rpc_result_init(struct rpc_result *result);
void rpc_result_close(struct rpc_result *result);
/* An rpc_done callback; data points to the result struct. */
void rpc_result_done(void *data, const struct rpc_reply *reply);
/* Waits for the response, asserts that it arrived once, and returns its status. */
int rpc_result_wait(struct rpc_result *result);
bool rpc_result_is_ready(struct rpc_result *result);

#endif
