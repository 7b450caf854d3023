/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of log rate limiting. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>

#include "common/net/log_throttle.h"

static void test_limits_per_key_and_in_total(void **state)
{
    unsigned allowed = 0;
    char peer[16];

    (void)state;
    assert_true(log_throttle_allow("event", "a", 0));
    assert_true(log_throttle_allow("other", "a", 0));
    assert_false(log_throttle_allow("event", "a", LOG_THROTTLE_MS - 1));
    assert_true(log_throttle_allow("event", "a", LOG_THROTTLE_MS));
    for (unsigned i = 0; i < 1000; i++) {
        snprintf(peer, sizeof peer, "%u", i);
        allowed += log_throttle_allow("event", peer, 2 * LOG_THROTTLE_MS);
    }
    assert_int_equal(allowed, LOG_THROTTLE_KEYS);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_limits_per_key_and_in_total),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
