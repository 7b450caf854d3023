/* SPDX-License-Identifier: Apache-2.0 */
/* Runs a function on a helper thread, or in place. */
#include "participant/ingest/load_task.h"

static void run_task(void *data)
{
    struct load_task *task = data;

    int err = task->run(task->data);
    atomic_store(&task->done, true);
    completion_signal(&task->completion, err);
}

void load_task_start(struct load_task *task, struct thread_pool *helpers, int (*run)(void *data),
                     void *data)
{
    *task = (struct load_task){.run = run,
                               .data = data,
                               .work = {.run = run_task,
                                        .data = task,
                                        .account = memory_account_current(),
                                        .activity = activity_current()},
                               .completion = COMPLETION_INIT};
    if (helpers != NULL && thread_pool_submit(helpers, &task->work) == 0) {
        task->helpers = helpers;
        return;
    }
    task->err = run(data);
    atomic_store(&task->done, true);
}

int load_task_wait(struct load_task *task)
{
    if (task->helpers == NULL)
        return task->err;
    /* All helpers may be waiting for the memory that this load frees when it ends. */
    if (!load_task_is_done(task) && thread_pool_withdraw(task->helpers, &task->work))
        run_task(task);
    return completion_wait(&task->completion);
}
