/* SPDX-License-Identifier: Apache-2.0 */
/* Tests the measurement of disk syncs. */
#include "common/base/sync_watch.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

static void test_oldest_running_write(void **state)
{
    struct sync_watch watch = {0};
    (void)state;
    sync_watch_begin(&watch, 2, 10, 100);
    sync_watch_begin(&watch, 0, 5, 300);
    assert_int_equal(sync_watch_read(&watch, 1000).oldest_us, 900);
    assert_int_equal(sync_watch_read(&watch, 1000).running_bytes, 15);
    sync_watch_end(&watch, 2, 0, 1000);
    assert_int_equal(sync_watch_read(&watch, 1000).oldest_us, 700);
    assert_int_equal(sync_watch_read(&watch, 1000).recent_us, 0);
    assert_int_equal(sync_watch_read(&watch, 299).oldest_us,
                     0); /* began after the clock was read */
}

static void test_recent_is_median_of_small_writes(void **state)
{
    static const uint64_t took_us[] = {200, 90000, 400};
    struct sync_watch watch = {0};
    uint64_t now_us = 1;
    (void)state;
    for (unsigned i = 0; i < 3; i++) {
        sync_watch_begin(&watch, 0, 100, now_us);
        sync_watch_end(&watch, 0, 2, now_us += took_us[i]);
        sync_watch_begin(&watch, 0, SYNC_WATCH_SMALL_BYTES + 1, now_us);
        sync_watch_end(&watch, 0, 2, now_us += 500000);
    }
    assert_int_equal(sync_watch_read(&watch, now_us).recent_us, 200);
    assert_int_equal(sync_watch_read(&watch, now_us + SYNC_WATCH_RECENT_US).recent_us, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_oldest_running_write),
        cmocka_unit_test(test_recent_is_median_of_small_writes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
