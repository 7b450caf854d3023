/* SPDX-License-Identifier: Apache-2.0 */
/* Activities, their progress and the age of crashes. test_crash.c covers the crash handler. */
#include "common/base/activity.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/crash_history.h"
#include "common/base/thread_pool.h"

static void expect_text(struct activity activity, const char *expected)
{
    char text[ACTIVITY_TEXT_BYTES];

    activity_describe(&activity, text);
    assert_string_equal(text, expected);
}

static void test_descriptions(void **state)
{
    char name[300], text[ACTIVITY_TEXT_BYTES];

    (void)state;
    expect_text(activity_of_user(ACTIVITY_LOAD, "etl", "d", "t"), "load on d.t for user etl");
    expect_text(activity_of_user(ACTIVITY_EXPORT, "etl", "d", "e"), "export d.e");
    expect_text(activity_of_user(ACTIVITY_READ, NULL, "d", "\"\n\\"), "read on d.???");
    expect_text(activity_of_node(ACTIVITY_DAEMON, "repair"), "daemon repair");
    expect_text((struct activity){.kind = ACTIVITY_APPLY, .log_index = 7}, "applying log index 7");
    expect_text((struct activity){.kind = ACTIVITY_KINDS}, "unknown work");
    for (enum activity_kind kind = 1; kind < ACTIVITY_KINDS; kind++) {
        activity_describe(&(struct activity){.kind = kind}, text);
        assert_null(strstr(text, "(null)"));
    }
    memset(name, 'x', sizeof name - 1);
    name[sizeof name - 1] = '\0';
    assert_int_equal(strlen(activity_of_user(ACTIVITY_LOAD, name, name, name).db), 64);
}

static uint32_t list_running(struct activity_suspect running[ACTIVITY_SUSPECTS_MAX])
{
    uint32_t count;

    activity_list_work(running, &count);
    return count;
}

static void test_replaced_activity_is_listed(void **state)
{
    struct activity_scope scope = {.activity =
                                       activity_of_user(ACTIVITY_STATEMENT, "u", NULL, NULL)};
    struct activity_suspect running[ACTIVITY_SUSPECTS_MAX];

    (void)state;
    activity_enter(&scope, true);
    assert_int_equal(list_running(running), 0); /* it may be a commit */
    activity_replace(
        activity_with_action(activity_of_user(ACTIVITY_STATEMENT, "u", "d", "t"), "SELECT"));
    IN_ACTIVITY(activity_of_tablet(ACTIVITY_GC, 2, 1),
                expect_text(activity_current(), "garbage collection of tablet 1"));
    expect_text(activity_current(), "SELECT on d.t for user u");
    assert_int_equal(list_running(running), 1);
    expect_text(running[0].work, "SELECT on d.t for user u");
    activity_leave(&scope);
    assert_int_equal(activity_current().kind, ACTIVITY_NONE);
    assert_int_equal(list_running(running), 0);
}

static uint32_t stalls_after(uint32_t seconds)
{
    struct activity_stall stalls[2];

    while (seconds-- > 0)
        activity_count_second();
    return activity_find_stalls(3, stalls, 2);
}

static void advance(void *data)
{
    (void)data;
    activity_note_progress();
}

static void test_stall_ends_with_progress_of_a_helper(void **state)
{
    struct activity_scope scope = {.activity = activity_of_user(ACTIVITY_EXPORT, "u", "d", "e")};
    struct thread_pool *pool =
        thread_pool_open(&(struct thread_pool_options){.threads_max = 1}, THREAD_POOL_BACKGROUND);

    (void)state;
    activity_enter(&scope, true);
    assert_int_equal(stalls_after(3), 0);
    assert_int_equal(stalls_after(1), 1);

    struct thread_pool_item helper = {.run = advance, .activity = activity_current()};
    assert_int_equal(thread_pool_submit(pool, &helper), 0);
    thread_pool_close(pool);
    assert_int_equal(stalls_after(3), 0);
    assert_int_equal(stalls_after(1), 1); /* the helper did not end the watch */
    activity_leave(&scope);
    assert_int_equal(stalls_after(0), 0);
}

static void test_requests_do_not_stall(void **state)
{
    (void)state;
    RUN_ACTIVITY(activity_of_user(ACTIVITY_READ, "u", "d", "t"),
                 assert_int_equal(stalls_after(9), 0));
}

static void test_crash_is_recent_on_both_sides_of_the_clock(void **state)
{
    const uint64_t at_s = 1800000000, second_us = 1000000;
    const struct crash_record crash = {.wall_us = at_s * second_us};
    uint32_t age_ms;

    (void)state;
    assert_true(crash_is_recent(&crash, (at_s + 5) * second_us, &age_ms));
    assert_int_equal(age_ms, 5000);
    assert_true(crash_is_recent(&crash, (at_s - 5) * second_us, &age_ms));
    assert_int_equal(age_ms, 0);
    assert_false(crash_is_recent(&crash, (at_s + CRASH_RECENT_S) * second_us, &age_ms));
    assert_false(crash_is_recent(&crash, (at_s - CRASH_RECENT_S) * second_us, &age_ms));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_descriptions),
        cmocka_unit_test(test_replaced_activity_is_listed),
        cmocka_unit_test(test_stall_ends_with_progress_of_a_helper),
        cmocka_unit_test(test_requests_do_not_stall),
        cmocka_unit_test(test_crash_is_recent_on_both_sides_of_the_clock),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
