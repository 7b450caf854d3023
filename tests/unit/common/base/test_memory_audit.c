/* SPDX-License-Identifier: Apache-2.0 */
/* The audit of memory accounts fires, and only when it should. Without ASan, the test calls the
 * hooks itself. */
#include "tests/lib/memory_audit.h"

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/check.h"
#include "common/base/thread_pool.h"

enum { BLOCK_BYTES = 4096, BLOCKS = 2 * MEMORY_AUDIT_SLACK_BYTES / BLOCK_BYTES };
enum habit { CHARGES, FREES, FORGETS };

static void allocate(void *data)
{
    const enum habit habit = *(enum habit *)data;

    for (int i = 0; i < BLOCKS; i++) {
        void *block = habit == CHARGES ? memory_alloc(BLOCK_BYTES) : tg_must_malloc(BLOCK_BYTES);

        if (!memory_audit_is_installed())
            memory_audit_on_malloc(block, BLOCK_BYTES);
        if (habit == FREES && !memory_audit_is_installed())
            memory_audit_on_free(block);
        if (habit == FREES)
            free(block);
    }
}

/* Returns the signal that ends a process with such a work item, or 0. */
static int signal_of(enum habit habit, struct memory_budget *memory)
{
    const pid_t child = fork();
    int status;

    if (child == 0) {
        struct thread_pool_item item = {.run = allocate, .data = &habit};
        struct thread_pool *pool =
            thread_pool_open(&(struct thread_pool_options){.threads_max = 1}, memory);

        setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0});
        const int err = thread_pool_submit(pool, &item);
        thread_pool_close(pool);
        _exit(err != 0);
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(status == 0 || WIFSIGNALED(status));
    return WTERMSIG(status);
}

static void test_only_uncharged_memory_of_requests_aborts(void **state)
{
    static struct memory_budget budget;

    (void)state;
    assert_int_equal(signal_of(FORGETS, &budget), SIGABRT);
    assert_int_equal(signal_of(CHARGES, &budget), 0);
    assert_int_equal(signal_of(FREES, &budget), 0);
    assert_int_equal(signal_of(FORGETS, THREAD_POOL_BACKGROUND), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_uncharged_memory_of_requests_aborts),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
