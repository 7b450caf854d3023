/* SPDX-License-Identifier: Apache-2.0 */
/* The size of a writer's transactions on disks of different speeds. */
#include "participant/storage/store/write_pace.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

enum { MB = 1000 * 1000, MOST = 16 * MB };

static uint64_t saturate(struct write_pace *pace, uint64_t mb_per_s, uint64_t sync_ms)
{
    for (int i = 0; i < 20; i++) {
        const uint64_t bytes = write_pace_next_bytes(pace);
        write_pace_add(pace, bytes, sync_ms + bytes / 1000 / mb_per_s, MOST);
    }
    return pace->batch_bytes;
}

static void test_batches_follow_bandwidth_but_not_syncs(void **state)
{
    struct write_pace pace = {.batch_bytes = MOST};

    (void)state;
    assert_in_range(saturate(&pace, 10, 2), 2 * MB, 5 * MB);
    assert_int_equal(saturate(&pace, 500, 2), MOST);
    for (uint64_t sync_ms = 100; sync_ms < 3000; sync_ms += 10) {
        pace = (struct write_pace){.batch_bytes = MOST};
        assert_int_equal(saturate(&pace, 500, sync_ms), MOST);
    }
}

static void test_background_commits_shrink_and_recover(void **state)
{
    (void)state;
    for (uint64_t sync_ms = 2; sync_ms < 1000; sync_ms *= 2) {
        struct write_pace pace = {.batch_bytes = MOST};

        saturate(&pace, 10, 2);
        write_pace_add(&pace, 1000, 2, MOST);
        assert_in_range(write_pace_background_bytes(&pace), MB / 4, MB);
        for (int i = 0; i < 40; i++) { /* every other commit is a manifest */
            const uint64_t bytes = i % 2 == 0 ? 1000 : write_pace_background_bytes(&pace);
            write_pace_add(&pace, bytes, sync_ms + bytes / 1000 / 500, MOST);
        }
        assert_in_range(write_pace_background_bytes(&pace), MOST / 8, MOST);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_batches_follow_bandwidth_but_not_syncs),
        cmocka_unit_test(test_background_commits_shrink_and_recover)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
