/* SPDX-License-Identifier: Apache-2.0 */
/* Tests what the watchdog takes for a stall. */
#include "common/net/watchdog.h"

#include <pthread.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/base/loop_progress.h"

/* The action after `ms` of such samples. A running sync grows older. */
static enum watchdog_action after(uint64_t ms, struct watchdog_sample sample)
{
    struct watchdog_stall stall = {0};
    enum watchdog_action action = WATCHDOG_NONE;

    for (uint64_t i = 0; i < ms / WATCHDOG_TICK_MS; i++) {
        sample.sync_ms += sample.sync_ms > 0 ? WATCHDOG_TICK_MS : 0;
        action = watchdog_step(&stall, &sample, WATCHDOG_EXIT_MS);
    }
    assert_int_equal(
        watchdog_step(&stall, &(struct watchdog_sample){.has_turned = true}, WATCHDOG_EXIT_MS),
        WATCHDOG_NONE);
    return action;
}

static void test_stalls(void **state)
{
    const struct watchdog_sample loop = {0}, disk = {.has_turned = true, .sync_ms = 1};
    (void)state;
    assert_int_equal(after(750, disk), WATCHDOG_NONE);
    assert_int_equal(after(1000, disk), WATCHDOG_LOG);
    assert_int_equal(after(60000, disk), WATCHDOG_UNREADY);
    assert_int_equal(after(300000, disk), WATCHDOG_EXIT);
    assert_int_equal(after(19750, loop), WATCHDOG_UNREADY);
    assert_int_equal(after(20000, loop), WATCHDOG_DISCONNECT);
    assert_int_equal(after(300000, loop), WATCHDOG_EXIT);
}

static void test_no_stalls(void **state)
{
    const struct watchdog_sample suspended = {.sync_ms = 3600000};
    const struct watchdog_sample replay = {.has_progressed = true, .busy_ms = WATCHDOG_TICK_MS};
    const struct watchdog_sample large = {.has_turned = true, .sync_ms = 1, .sync_bytes = 64 << 20};
    (void)state;
    assert_int_equal(after(500, suspended), WATCHDOG_NONE);
    assert_int_equal(after(600000, replay), WATCHDOG_NONE);
    assert_int_equal(after(30000, large), WATCHDOG_NONE);
}

static void test_spinning_loop(void **state)
{
    const struct watchdog_sample spinning = {.busy_ms = WATCHDOG_TICK_MS};
    const struct watchdog_sample mostly_blocked = {.busy_ms = 1};
    (void)state;
    assert_int_equal(after(299750, spinning), WATCHDOG_NONE);
    assert_int_equal(after(300000, spinning), WATCHDOG_ABORT);
    assert_int_equal(after(300000, mostly_blocked), WATCHDOG_EXIT);
}

enum { ABORTED_ON_THE_LOOP = 42 };
static _Thread_local bool is_loop_thread;

static void on_abort(int number)
{
    (void)number;
    _exit(is_loop_thread ? ABORTED_ON_THE_LOOP : 1);
}

static void *report_for_ever(void *data)
{
    while (usleep(1000) == 0)
        loop_progress_report();
    return data;
}

/* Another thread reports progress meanwhile, which must not count. */
static void test_the_thread_of_the_loop_is_aborted(void **state)
{
    int status;
    const pid_t child = fork();

    (void)state;
    if (child == 0) {
        struct loop *loop;

        is_loop_thread = true;
        signal(SIGABRT, on_abort);
        setenv("TIDEGATE_TEST_TURN_MS", "500", 1);
        if (loop_open(&loop, &(struct tg_errmsg){0}) != 0 ||
            pthread_create(&(pthread_t){0}, NULL, report_for_ever, NULL) != 0)
            _exit(1);
        (void)watchdog_open(loop, NULL, NULL);
        for (;;)
            sched_yield();
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status));
    assert_int_equal(WEXITSTATUS(status), ABORTED_ON_THE_LOOP);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_stalls),
                                       cmocka_unit_test(test_no_stalls),
                                       cmocka_unit_test(test_spinning_loop),
                                       cmocka_unit_test(test_the_thread_of_the_loop_is_aborted)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
