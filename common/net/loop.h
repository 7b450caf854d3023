/* SPDX-License-Identifier: Apache-2.0 */
/* An event loop on libuv: calls posted from other threads, thread pool work, timers, signals, and
 * hooks that run at the end of a turn (one loop iteration), which are used to coalesce writes.
 * Functions must be called on the loop thread unless marked thread-safe.
 *
 * Posted calls, hooks and each loop_queue get a slice of a few milliseconds per turn. What does not
 * fit runs in the next turn, in order, so a turn stays short however much work is waiting. */
#ifndef TG_COMMON_NET_LOOP_H
#define TG_COMMON_NET_LOOP_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/err.h"

struct loop;
struct tls;
struct uv_loop_s;

/* Returns 0 or TG_IO. Ignores SIGPIPE for the process. */
int loop_open(struct loop **loop, struct tg_errmsg *msg);
/* Runs until loop_stop. */
void loop_run(struct loop *loop);
/* Thread-safe. Makes loop_run return after the current turn. */
void loop_stop(struct loop *loop);
/* Waits for closing handles, then frees the loop. Call after loop_run has returned and all users
 * have closed their handles. */
void loop_close(struct loop *loop);
/* The underlying libuv loop, for the modules that are allowed to use libuv. */
struct uv_loop_s *loop_uv(struct loop *loop);
/* Thread-safe. True on the loop thread. */
bool loop_is_current_thread(const struct loop *loop);
/* Cached monotonic time of this turn, in milliseconds. */
uint64_t loop_now_ms(const struct loop *loop);
/* The longest time that one turn took in the last one to two minutes, without waiting for events. */
uint64_t loop_longest_turn_us(const struct loop *loop);
void loop_refresh_metrics(const struct loop *loop);

/* A callback to run on the loop. Owned by the caller; it must stay valid until it has run, and may
 * then be posted again. */
struct loop_call {
    void (*run)(struct loop_call *call);
    void *data;
    struct loop_call *next; /* private */
};
/* Thread-safe. Calls run in the order they were posted. */
void loop_post(struct loop *loop, struct loop_call *call);

enum { LOOP_WORK_IMPL_BYTES = 160 };

/* Work for libuv's thread pool, with a completion callback on the loop. Owned by the caller.
 * Starting it does not allocate and cannot fail, so it is usable during shutdown. */
struct loop_work {
    void (*work)(struct loop_work *work); /* in a pool thread */
    void (*done)(struct loop_work *work); /* on the loop */
    void *data;
    _Alignas(16) unsigned char impl[LOOP_WORK_IMPL_BYTES]; /* private */
};
void loop_work_start(struct loop *loop, struct loop_work *work);

struct loop_timer;
/* Creates a stopped timer. With repeat_ms 0 it fires once. */
struct loop_timer *loop_timer_open(struct loop *loop, void (*fire)(void *data), void *data);
void loop_timer_start(struct loop_timer *timer, uint64_t after_ms, uint64_t repeat_ms);
void loop_timer_stop(struct loop_timer *timer);
void loop_timer_close(struct loop_timer *timer); /* accepts NULL; frees asynchronously */

/* Calls `run` at the end of every turn in which loop_turn_hook_arm was called since its last run.
 * The owner sets `run` and `data`, and zeroes the rest. */
struct loop_turn_hook {
    void (*run)(struct loop_turn_hook *hook);
    void *data;
    bool armed;
    struct loop_turn_hook *next;
};
void loop_turn_hook_remove(struct loop *loop, struct loop_turn_hook *hook);
void loop_turn_hook_arm(struct loop *loop, struct loop_turn_hook *hook);

/* Whose requests share a slice. */
enum loop_queue { LOOP_ANONYMOUS, LOOP_USERS, LOOP_NODES, LOOP_QUEUE_COUNT };

/* The owner sets `run` and `data`, zeroes the rest, and may read `waiting`. */
struct loop_waiter {
    void (*run)(void *data);
    void *data;
    bool waiting;
    enum loop_queue queue;
    struct loop_waiter *prev, *next;
};
/* Returns true if one request may be handled now. Otherwise the slice is used up or others are
 * waiting, and `run` is called in a later turn; within it, the first call for this waiter succeeds. */
bool loop_admit(struct loop *loop, enum loop_queue queue, struct loop_waiter *waiter);
void loop_waiter_remove(struct loop *loop, struct loop_waiter *waiter);

/* A read buffer shared by all connections of the loop, so that idle connections need none. Its
 * contents are valid until the read callback returns. */
enum { LOOP_SCRATCH_BYTES = 64 * 1024 };
uint8_t *loop_scratch(struct loop *loop);

/* Notifies a thread that is waiting on the loop when the loop stops. Thread-safe. */
struct loop_end_watch {
    void (*ended)(struct loop_end_watch *watch); /* on the loop's thread, when loop_run returns */
    void *data;
    struct loop_end_watch *previous, *next; /* private */
};
/* Returns false, without adding the watch, if the loop has already stopped. */
bool loop_end_watch_add(struct loop *loop, struct loop_end_watch *watch);
/* On return, `ended` is not running and will not be called. Safe if it was already called. */
void loop_end_watch_remove(struct loop *loop, struct loop_end_watch *watch);

/* The first SIGTERM or SIGINT calls `stop` on the loop; a second one exits immediately. */
int loop_on_stop_signal(struct loop *loop, void (*stop)(void *data), void *data);
/* Every SIGHUP calls `reload` on the loop. */
void loop_on_reload_signal(struct loop *loop, void (*reload)(void *data), void *data);

/* The certificates for this loop's connections, or NULL if TLS is off; see tls.h. */
struct tls *loop_tls(const struct loop *loop);
void loop_set_tls(struct loop *loop, struct tls *tls);

#endif
