/* SPDX-License-Identifier: Apache-2.0 */
/* Tests wall-clock jump detection. */
#include "common/base/clock_watch.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define SECOND INT64_C(1000000)

static void test_jump_reported_once(void **state)
{
    struct clock_watch watch = {0};
    uint64_t wall = 1800000000 * (uint64_t)SECOND;
    (void)state;
    assert_int_equal(clock_watch_sample(&watch, wall, 5), 0);
    assert_int_equal(clock_watch_sample(&watch, wall + SECOND, 5 + SECOND), 0);
    assert_int_equal(clock_watch_sample(&watch, wall - 3599 * SECOND, 5 + 2 * SECOND),
                     -3601 * SECOND);
    assert_int_equal(clock_watch_sample(&watch, wall - 3598 * SECOND, 5 + 3 * SECOND), 0);
    assert_int_equal(clock_watch_sample(&watch, wall + 86400 * SECOND, 5 + 3 * SECOND),
                     (86400 + 3598) * SECOND);
    assert_int_equal(watch.jumps, 2);
}

static void test_slew_is_not_a_jump(void **state)
{
    struct clock_watch watch = {0};
    uint64_t wall = 1800000000 * (uint64_t)SECOND;
    uint64_t monotonic = 77;
    (void)state;
    for (int i = 0; i < 1000; i++) {
        assert_int_equal(clock_watch_sample(&watch, wall, monotonic), 0);
        wall += SECOND + 500; /* the maximum slew rate */
        monotonic += SECOND;
    }
    assert_int_equal(clock_watch_sample(&watch, wall + 900 * SECOND, monotonic + 900 * SECOND), 0);
    assert_int_equal(watch.jumps, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_jump_reported_once),
        cmocka_unit_test(test_slew_is_not_a_jump),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
