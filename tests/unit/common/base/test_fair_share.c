/* SPDX-License-Identifier: Apache-2.0 */
/* The reserve that keeps one user from excluding others. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/fair_share.h"

/* Returns what a new user gets who takes all they can, `step` at a time. */
static uint64_t take_all(uint64_t limit, uint64_t total, uint64_t step)
{
    uint64_t held = 0;

    while (fair_share_available(limit, total + held, held) >= step)
        held += step;
    return held;
}

static void test_one_user_gets_exactly_the_limit(void **state)
{
    (void)state;
    for (uint64_t limit = 1; limit < 200; limit++)
        assert_int_equal(take_all(limit, 0, 1), limit);
}

static void test_each_further_user_gets_half_of_the_free_reserve(void **state)
{
    (void)state;
    uint64_t total = 1024;

    for (uint64_t expected = 64; expected > 0; expected /= 2) {
        assert_int_equal(fair_share_available(1024, total, 0), expected);
        assert_int_equal(take_all(1024, total, 1), expected);
        total += expected;
    }
    assert_int_equal(take_all(1024, total, 1), 0);
    assert_true(total <= 1024 + fair_share_reserve(1024));
    assert_int_equal(fair_share_available(1, 1, 0), 2);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_one_user_gets_exactly_the_limit),
        cmocka_unit_test(test_each_further_user_gets_half_of_the_free_reserve),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
