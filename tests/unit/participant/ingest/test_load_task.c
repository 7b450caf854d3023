/* SPDX-License-Identifier: Apache-2.0 */
/* A load does not depend on helpers that other loads keep waiting. */
#include "participant/ingest/load_task.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

static int block(void *released)
{
    return completion_wait(released);
}

static int count(void *runs)
{
    return ++*(int *)runs;
}

static void test_task_runs_once_although_all_helpers_wait(void **state)
{
    struct thread_pool *helpers = thread_pool_open(
        &(struct thread_pool_options){.threads_max = 1, .queue_max = 2}, THREAD_POOL_BACKGROUND);
    struct completion released = COMPLETION_INIT;
    struct load_task first, second;
    int runs = 0;

    (void)state;
    load_task_start(&first, helpers, block, &released);
    load_task_start(&second, helpers, count, &runs);
    assert_false(load_task_is_done(&second));
    assert_int_equal(load_task_wait(&second), 1);
    completion_signal(&released, 7);
    assert_int_equal(load_task_wait(&first), 7);
    thread_pool_close(helpers);
    assert_int_equal(runs, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_task_runs_once_although_all_helpers_wait),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
