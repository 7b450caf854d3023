/* SPDX-License-Identifier: Apache-2.0 */
/* Condition variables whose timeouts are unaffected by changes to the wall clock. */
#ifndef TG_COMMON_BASE_COND_H
#define TG_COMMON_BASE_COND_H

#include <pthread.h>
#include <stdint.h>
#include <time.h>

static inline void cond_init(pthread_cond_t *cond)
{
    pthread_condattr_t attr;

    pthread_condattr_init(&attr);
    pthread_condattr_setclock(&attr, CLOCK_MONOTONIC);
    pthread_cond_init(cond, &attr);
    pthread_condattr_destroy(&attr);
}

/* The deadline `ms` from now, for pthread_cond_timedwait on a variable set up by cond_init. */
static inline struct timespec cond_deadline(uint64_t ms)
{
    struct timespec at;

    clock_gettime(CLOCK_MONOTONIC, &at);
    at.tv_nsec += (long)(ms % 1000) * 1000000;
    at.tv_sec += (time_t)(ms / 1000) + at.tv_nsec / 1000000000;
    at.tv_nsec %= 1000000000;
    return at;
}

#endif
