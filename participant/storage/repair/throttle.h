/* SPDX-License-Identifier: Apache-2.0 */
/* A thread-safe byte-rate limiter that keeps background work from starving loads and reads. */
#ifndef TG_PARTICIPANT_STORAGE_REPAIR_THROTTLE_H
#define TG_PARTICIPANT_STORAGE_REPAIR_THROTTLE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

#include "common/base/clock.h"

enum { THROTTLE_POLL_MS = 50 }; /* how often a waiting thread checks `stop` */

struct throttle {
    struct clock *clock;
    uint64_t bytes_per_s; /* 0: no limit */
    pthread_mutex_t lock;
    uint64_t free_us; /* when the next caller may proceed */
};

void throttle_init(struct throttle *throttle, struct clock *clock, uint64_t bytes_per_s);
void throttle_close(struct throttle *throttle);
/* Accounts for `bytes` and returns how many microseconds the caller must wait. */
uint64_t throttle_take(struct throttle *throttle, uint64_t bytes);
/* Like throttle_take, but sleeps. Returns early if *stop is set. */
void throttle_wait(struct throttle *throttle, uint64_t bytes, const atomic_bool *stop);

#endif
