/* SPDX-License-Identifier: Apache-2.0 */
/* A one-shot result that one thread delivers to another, to make an asynchronous call blocking. */
#ifndef TG_COMMON_BASE_COMPLETION_H
#define TG_COMMON_BASE_COMPLETION_H

#include <pthread.h>
#include <stdbool.h>

struct completion {
    pthread_mutex_t lock;
    pthread_cond_t cond;
    bool done;
    int err;
};

#define COMPLETION_INIT                                                     \
    {                                                                       \
        .lock = PTHREAD_MUTEX_INITIALIZER, .cond = PTHREAD_COND_INITIALIZER \
    }

/* `data` is a struct completion, which may be gone as soon as this returns. */
static inline void completion_signal(void *data, int err)
{
    struct completion *completion = data;

    pthread_mutex_lock(&completion->lock);
    completion->err = err;
    completion->done = true;
    pthread_cond_signal(&completion->cond);
    pthread_mutex_unlock(&completion->lock);
}

/* Waits for the result, destroys the completion and returns the result. */
static inline int completion_wait(struct completion *completion)
{
    pthread_mutex_lock(&completion->lock);
    while (!completion->done)
        pthread_cond_wait(&completion->cond, &completion->lock);
    pthread_mutex_unlock(&completion->lock);
    pthread_cond_destroy(&completion->cond);
    pthread_mutex_destroy(&completion->lock);
    return completion->err;
}

#endif
