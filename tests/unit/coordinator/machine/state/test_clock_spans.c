/* SPDX-License-Identifier: Apache-2.0 */
/* Which times are refused after the clock was wrong. */
#include "coordinator/machine/state/clock_spans.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/param.h>

#include <cmocka.h>

#define SECOND UINT64_C(1000000)
#define HOUR   (3600 * SECOND)
#define START  (500000 * HOUR)

static struct log {
    struct log_gaps gaps;
    struct clock_spans spans;
    uint64_t timestamp_us;
} history;

static int setup(void **state)
{
    (void)state;
    history = (struct log){.timestamp_us = START};
    return 0;
}

/* Appends the entry that a leader writes with this wall clock, elapsed_us after its previous one. */
static uint64_t append(uint64_t wall_us, uint64_t elapsed_us)
{
    const uint64_t previous_us = history.timestamp_us;
    const uint64_t us = history.timestamp_us = MAX(wall_us, previous_us + 1);

    log_gaps_note(&history.gaps, (struct log_gap){previous_us, us}, elapsed_us / 1000);
    clock_spans_advance(&history.spans, &history.gaps,
                        (struct clock_entry){previous_us, us, elapsed_us / 1000,
                                             clock_is_behind(wall_us, us) ? wall_us : 0});
    return us;
}

static bool is_refused(uint64_t us)
{
    return clock_spans_check(&history.spans, &(struct read_bound){.at = READ_TIME, .value = us},
                             NULL) != 0;
}

static void test_small_step_refuses_nothing(void **state)
{
    (void)state;
    append(START - 4 * SECOND, 0);
    assert_int_equal(history.spans.count, 0);
}

static void test_span_reaches_from_the_jump_until_the_clock_has_caught_up(void **state)
{
    (void)state;
    append(START + 50 * HOUR, 0); /* the cluster was stopped */
    const uint64_t before = append(START + 51 * HOUR, HOUR);
    const uint64_t ahead = append(before + 10 * HOUR, 0);
    append(before + 11 * HOUR, HOUR);
    append(before + 12 * HOUR, SECOND); /* a restart, whose gap is too short to explain the step */
    const uint64_t waiting = append(before + 2 * HOUR, 0);

    for (int round = 0; round < 2; round++) {
        assert_false(is_refused(before));
        assert_true(is_refused(before + 1));
        assert_true(is_refused(before + 3 * HOUR));
        assert_true(is_refused(ahead));
        assert_false(is_refused(waiting));
        assert_int_equal(clock_spans_is_open(&history.spans), round == 0);
        append(waiting + SECOND, 10 * HOUR);
    }
    assert_false(is_refused(history.timestamp_us));
    const struct read_bound token = {.at = READ_TIME, .value = ahead, .is_from_log = true};
    assert_int_equal(clock_spans_check(&history.spans, &token, NULL), 0);
}

static void test_clock_that_was_always_ahead_misdated_everything(void **state)
{
    (void)state;
    append(START - HOUR, 0);
    append(START + SECOND, HOUR + SECOND);
    assert_true(is_refused(START - 100 * HOUR));
    assert_false(is_refused(START + SECOND));
}

static void test_history_returns_after_a_clock_was_behind(void **state)
{
    (void)state;
    append(SECOND, 0);
    assert_true(is_refused(START - HOUR));
    append(START + HOUR, HOUR);
    assert_false(is_refused(START - HOUR));
    assert_true(is_refused(START + HOUR / 2)); /* the entries of that hour are dated too early */
    assert_false(is_refused(START + HOUR));
}

static void test_oldest_spans_are_merged(void **state)
{
    (void)state;
    for (uint64_t i = 0; i < 2 * CLOCK_SPANS_MAX; i++) {
        const uint64_t now = START + i * 10 * HOUR;

        append(now + HOUR, 0);
        append(now, 0);
        append(now + 10 * HOUR, 10 * HOUR);
    }
    assert_int_equal(history.spans.count, CLOCK_SPANS_MAX);
    assert_false(is_refused(START - 1));
    for (uint64_t i = 0; i < 2 * CLOCK_SPANS_MAX; i++)
        assert_true(is_refused(START + i * 10 * HOUR + HOUR / 2));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(test_small_step_refuses_nothing, setup),
        cmocka_unit_test_setup(test_span_reaches_from_the_jump_until_the_clock_has_caught_up,
                               setup),
        cmocka_unit_test_setup(test_clock_that_was_always_ahead_misdated_everything, setup),
        cmocka_unit_test_setup(test_history_returns_after_a_clock_was_behind, setup),
        cmocka_unit_test_setup(test_oldest_spans_are_merged, setup),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
