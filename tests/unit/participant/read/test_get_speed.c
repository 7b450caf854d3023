/* SPDX-License-Identifier: Apache-2.0 */
/* Which gets may run on the event loop. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "participant/read/get_speed.h"

static void earn_streak(struct get_speed *speed, table_id table)
{
    for (int i = 0; i < GET_FAST_STREAK; i++) {
        assert_false(get_speed_is_fast(speed, table));
        get_speed_record(speed, table, true);
    }
    assert_true(get_speed_is_fast(speed, table));
}

static void test_one_slow_get_ends_a_streak(void **state)
{
    struct get_speed speed = {0};

    (void)state;
    earn_streak(&speed, 7);
    get_speed_record(&speed, 7, true);
    assert_true(get_speed_is_fast(&speed, 7));
    get_speed_record(&speed, 7, false);
    earn_streak(&speed, 7);
}

static void test_tables_do_not_share_a_streak(void **state)
{
    struct get_speed speed = {0};

    (void)state;
    earn_streak(&speed, 7);
    earn_streak(&speed, 8);
    earn_streak(&speed, 7 + GET_SPEED_TABLES);
    assert_false(get_speed_is_fast(&speed, 7));
    assert_true(get_speed_is_fast(&speed, 8));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_one_slow_get_ends_a_streak),
        cmocka_unit_test(test_tables_do_not_share_a_streak),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
