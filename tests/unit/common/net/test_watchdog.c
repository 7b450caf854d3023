/* SPDX-License-Identifier: Apache-2.0 */
/* Tests what the watchdog takes for a stall. */
#include "common/net/watchdog.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

/* The action after `ms` of such samples. A running sync grows older. */
static enum watchdog_action after(uint64_t ms, struct watchdog_sample sample)
{
    struct watchdog_stall stall = {0};
    enum watchdog_action action = WATCHDOG_NONE;

    for (uint64_t i = 0; i < ms / WATCHDOG_TICK_MS; i++) {
        sample.sync_ms += sample.sync_ms > 0 ? WATCHDOG_TICK_MS : 0;
        action = watchdog_step(&stall, &sample);
    }
    assert_int_equal(watchdog_step(&stall, &(struct watchdog_sample){.has_turned = true}),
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
    const struct watchdog_sample long_turn = {.busy_ms = WATCHDOG_TICK_MS};
    const struct watchdog_sample large = {.has_turned = true, .sync_ms = 1, .sync_bytes = 64 << 20};
    (void)state;
    assert_int_equal(after(500, suspended), WATCHDOG_NONE);
    assert_int_equal(after(600000, long_turn), WATCHDOG_NONE);
    assert_int_equal(after(30000, large), WATCHDOG_NONE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_stalls),
                                       cmocka_unit_test(test_no_stalls)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
