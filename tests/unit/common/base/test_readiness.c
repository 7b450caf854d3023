/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of the timing of readiness and of the drain. */
#include "common/base/readiness.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

static void test_only_lasting_failures_end_readiness(void **state)
{
    struct readiness r = {.grace_ms = 100};

    (void)state;
    assert_string_equal(readiness_reason(&r, "unchecked", 50), "unchecked");
    readiness_record(&r, "lagging", 1000);
    assert_string_equal(readiness_reason(&r, "unchecked", 1000), "lagging");
    readiness_record(&r, "", 1010);
    readiness_record(&r, "election", 1100);
    assert_null(readiness_reason(&r, "unchecked", 1110));
    assert_string_equal(readiness_reason(&r, "unchecked", 1111), "election");
    assert_string_equal(readiness_reason(&r, "unchecked", 1201), "unchecked");
    readiness_record(&r, "", 1300);
    assert_null(readiness_reason(&r, "unchecked", 1400));
    assert_string_equal(readiness_reason(&r, "unchecked", 1401), "unchecked");
}

static void test_drain(void **state)
{
    enum { T = 100000 }; /* of the signal */
    static const struct {
        uint64_t period_ms, used_ms, now_ms;
        bool is_busy;
        enum drain_step step;
    } cases[] = {
        {30000, 0, T, false, DRAIN_DONE},
        {30000, T - 1000, T, false, DRAIN_DONE},
        {30000, T - 999, T, false, DRAIN_SERVE},
        {0, T, T, true, DRAIN_DONE},
        /* A request from before the signal has the period from the signal on. */
        {30000, T - 5000, T + 29999, true, DRAIN_SERVE},
        {30000, T - 5000, T + 30000, true, DRAIN_EXPIRED},
        /* One that was on its way has all of it too. */
        {30000, T + 2000, T + 31999, true, DRAIN_SERVE},
        {30000, T + 2000, T + 32000, true, DRAIN_EXPIRED},
        /* Clients that keep coming cannot prolong it. */
        {30000, T + 4999, T + 4999, true, DRAIN_SERVE},
        {30000, T + 4999, T + 5000, false, DRAIN_REFUSE},
        {30000, T + 34000, T + 35000, true, DRAIN_EXPIRED},
        {1000, T + 2000, T + 2000, false, DRAIN_DONE},
    };

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct drain drain = {cases[i].period_ms, T, cases[i].used_ms, cases[i].is_busy,
                                    false};

        if (drain_decide(&drain, cases[i].now_ms) != cases[i].step)
            fail_msg("case %zu", i);
    }
}

static void test_single_node_waits_only_for_running_requests(void **state)
{
    struct drain drain = {.period_ms = 30000, .began_ms = 100, .used_ms = 100, .is_alone = true};

    (void)state;
    assert_int_equal(drain_decide(&drain, 100), DRAIN_DONE);
    drain.is_busy = true;
    assert_int_equal(drain_decide(&drain, 100), DRAIN_SERVE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_lasting_failures_end_readiness),
        cmocka_unit_test(test_drain),
        cmocka_unit_test(test_single_node_waits_only_for_running_requests),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
