/* SPDX-License-Identifier: Apache-2.0 */
/* Drawing knobs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/knob.h"

static uint32_t value_with(uint64_t seed, enum knob knob, uint32_t usual)
{
    knobs_draw(seed);
    return knob_value(knob, usual);
}

static void check_knob(enum knob knob, uint32_t lowest, uint32_t highest)
{
    for (uint64_t seed = 1; seed < 20; seed += 2) {
        const uint32_t odd = value_with(seed, knob, UINT32_MAX);
        const uint32_t even = value_with(seed + 1, knob, UINT32_MAX);

        assert_true(odd == UINT32_MAX || even == UINT32_MAX);
        assert_in_range(odd < even ? odd : even, lowest, highest);
        assert_int_equal(value_with(seed, knob, UINT32_MAX), odd);
        assert_int_equal(value_with(seed, knob, 1), 1);
        assert_int_equal(value_with(0, knob, UINT32_MAX), UINT32_MAX);
    }
}

static void test_two_seeds_cover_both_sides_of_every_knob(void **state)
{
    (void)state;
#define X(name, lowest, highest) check_knob(KNOB_##name, lowest, highest);
    KNOB_LIST(X)
#undef X
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_two_seeds_cover_both_sides_of_every_knob),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
