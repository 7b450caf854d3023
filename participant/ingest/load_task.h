/* SPDX-License-Identifier: Apache-2.0 */
/* A piece of a load's work that runs on a helper thread if the pool accepts it, and otherwise on
 * the load's worker. A task waits only for memory, so waiting for one takes bounded time. */
#ifndef TG_PARTICIPANT_INGEST_LOAD_TASK_H
#define TG_PARTICIPANT_INGEST_LOAD_TASK_H

#include <stdatomic.h>
#include <stdbool.h>

#include "common/base/completion.h"
#include "common/base/thread_pool.h"

struct load_task {
    int (*run)(void *data);
    void *data;
    struct thread_pool *helpers; /* NULL unless it was submitted */
    atomic_bool done;
    int err; /* the result of `run`, unless it was submitted */
    struct thread_pool_item work;
    struct completion completion;
};

/* Without `helpers`, calls run(data) at once. Whatever `run` uses belongs to the task until
 * load_task_wait(), which must follow exactly once. */
void load_task_start(struct load_task *task, struct thread_pool *helpers, int (*run)(void *data),
                     void *data);
/* Returns the result of `run`, which it calls itself if no helper has started it. */
int load_task_wait(struct load_task *task);

static inline bool load_task_is_done(const struct load_task *task)
{
    return atomic_load(&task->done);
}

#endif
