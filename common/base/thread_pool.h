/* SPDX-License-Identifier: Apache-2.0 */
/* A bounded pool of worker threads with a FIFO queue. Threads start on demand and exit when idle.
 * Each kind of work has its own instance, so that one kind cannot starve another.
 *
 * If work items name their users, the next to run is the oldest work item of the user who runs the fewest, and both
 * the threads and the queue have the reserve of fair_share.h.
 *
 * All functions are thread-safe, and only thread_pool_close and thread_pool_sleep block. */
#ifndef TG_COMMON_BASE_THREAD_POOL_H
#define TG_COMMON_BASE_THREAD_POOL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/activity.h"
#include "common/base/memory_account.h"

enum { THREAD_POOL_IDLE_MS = 10000 };

struct thread_pool_options {
    unsigned threads_min; /* started by thread_pool_open and kept until close */
    unsigned threads_max; /* work items that run at once; at least 1 */
    unsigned spares_max;  /* extra threads that replace blocked ones (thread_pool_set_blocked) */
    unsigned queue_max;   /* work items that may wait for a thread; 0: run at once or reject */
    size_t stack_bytes;   /* 0: the system default */
    /* Optional background work, called by each worker that finds the queue empty, possibly by
     * several at once. Returns how many milliseconds to wait for a work item (without on_idle,
     * THREAD_POOL_IDLE_MS); the worker then exits if above threads_min, or calls on_idle again. */
    uint64_t (*on_idle)(void *data);
    void *data;
};

/* Embedded in the caller's own struct. The pool does not touch it once run(data) has been called,
 * so `run` may free or resubmit it. */
struct thread_pool_item {
    void (*run)(void *data);
    void *data;
    uint64_t user;                  /* from fair_share_user(), or 0 */
    struct memory_account *account; /* optional: the request's, in which `run` is called */
    struct activity activity;       /* optional: in which `run` is called */
    /* Private. */
    struct thread_pool_user *owner;
    struct thread_pool_item *next;
};

struct thread_pool;

/* In place of the budget of a pool that serves no requests. */
#define THREAD_POOL_BACKGROUND ((struct memory_budget *)NULL)

/* A work item without an account runs in a new one in `memory`, which must outlive the pool. That
 * account counts until `run` returns, and refuses nothing. Work that a user can make large, or that
 * keeps memory afterwards, must therefore bring or enter an account with limits.
 *
 * Exits, as when out of memory, if it cannot start threads_min threads. */
struct thread_pool *thread_pool_open(const struct thread_pool_options *options,
                                     struct memory_budget *memory);
/* Runs the work items still queued, joins all threads and frees the pool. To cancel work items, first set a flag
 * that they check. Only the pool's own work items may still use it meanwhile. Accepts NULL. */
void thread_pool_close(struct thread_pool *pool);

/* On success the work item runs exactly once. Errors: TG_BUSY (the queue is full), TG_NOMEM (no thread
 * could be started), TG_CLOSED. */
int thread_pool_submit(struct thread_pool *pool, struct thread_pool_item *item);
/* Like thread_pool_submit, but returns TG_BUSY unless the work item can start at once. */
int thread_pool_try_run(struct thread_pool *pool, struct thread_pool_item *item);
/* Removes and returns the oldest queued work item that matches, or NULL. The pool will not run it. Takes time
 * linear in the length of the queue. `matches` runs under the pool's lock. */
typedef bool thread_pool_match(const struct thread_pool_item *item, const void *arg);
struct thread_pool_item *thread_pool_steal(struct thread_pool *pool, thread_pool_match *matches,
                                           const void *arg);

/* Removes the work item from the queue, so that the pool will not run it. Returns false if it has started. Also
 * linear. */
bool thread_pool_withdraw(struct thread_pool *pool, struct thread_pool_item *item);

/* A running work item calls this with true before a long wait, such as for a slow client, and with false
 * afterwards. In between, a spare thread may take its place. */
void thread_pool_set_blocked(struct thread_pool *pool, bool blocked);
/* Sleeps for less than a second. If the caller is a work item, a spare thread of its pool may take its place.
 * Returns whether that pool is exhausted (see below), so that the caller keeps others waiting. */
bool thread_pool_sleep(unsigned ms);
/* The threads that exist now, running or idle. */
unsigned thread_pool_threads(struct thread_pool *pool);
/* True if work items are waiting although every thread, including all spares, is in use. */
bool thread_pool_is_exhausted(struct thread_pool *pool);

#endif
