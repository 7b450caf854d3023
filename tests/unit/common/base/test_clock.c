/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the system clock and the fake clock. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/clock.h"
#include "tests/lib/fake_clock.h"
#include <cmocka.h>

static void test_system_clock(void **state)
{
    (void)state;
    struct clock *clock = clock_system();
    assert_true(clock_wall_us(clock) > UINT64_C(1577836800000000)); /* 2020 */
    uint64_t before = clock_monotonic_us(clock);
    for (int i = 0; i < 1000; i++) {
        uint64_t now = clock_monotonic_us(clock);
        assert_true(now >= before);
        before = now;
    }
}

static void test_fake_clock(void **state)
{
    (void)state;
    struct fake_clock fake;
    fake_clock_init(&fake);
    assert_int_equal(clock_wall_us(&fake.clock), FAKE_CLOCK_WALL_US);
    assert_int_equal(clock_monotonic_us(&fake.clock), FAKE_CLOCK_MONO_US);
    fake_clock_advance_us(&fake, 7);
    fake_clock_advance_ms(&fake, 2);
    fake_clock_jump_wall(&fake, -5000000);
    assert_int_equal(clock_wall_us(&fake.clock), FAKE_CLOCK_WALL_US + 2007 - 5000000);
    assert_int_equal(clock_monotonic_us(&fake.clock), FAKE_CLOCK_MONO_US + 2007);
    assert_int_equal(clock_monotonic_ms(&fake.clock), (FAKE_CLOCK_MONO_US + 2007) / 1000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_system_clock),
        cmocka_unit_test(test_fake_clock),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
