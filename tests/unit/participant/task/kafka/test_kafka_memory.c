/* SPDX-License-Identifier: Apache-2.0 */
/* What the clients of two tasks charge to one budget. */
#include "participant/task/kafka/kafka_memory.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

enum { MIB = 1024 * 1024 };

static struct memory_budget budget;
static struct kafka_memory first, second;

static int setup(void **state)
{
    (void)state;
    memory_budget_init_root(&budget, 64 * MIB, 0);
    kafka_memory_open(&first, &budget);
    kafka_memory_open(&second, &budget);
    assert_true(kafka_memory_reserve(&first, 0, KAFKA_PREFETCH_BYTES));
    assert_true(kafka_memory_reserve(&second, 0, KAFKA_PREFETCH_BYTES));
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    kafka_memory_close(&first);
    kafka_memory_close(&second);
    assert_int_equal(budget.used, 0);
    return 0;
}

static void test_grants_beyond_the_reservation_are_charged(void **state)
{
    (void)state;
    assert_int_equal(kafka_memory_grant(&first, 0, 10 * MIB), 0);
    assert_int_equal(budget.used, (16 + 16) * MIB);
    assert_int_equal(kafka_memory_grant(&first, 0, 20 * MIB), 0);
    assert_true(kafka_memory_reserve(&first, 0, 0));
    assert_int_equal(budget.used, (30 + 16) * MIB);
    assert_int_equal(kafka_memory_grant(&first, 20 * MIB, 0), 0);
    assert_int_equal(budget.used, 16 * MIB);
}

static void test_a_task_that_waits_makes_room_for_another(void **state)
{
    struct tg_errmsg msg;

    (void)state;
    assert_int_equal(kafka_memory_grant(&first, 0, 55 * MIB), TG_NOMEM);
    assert_int_equal(kafka_memory_check(&first, &msg), TG_NOMEM);
    assert_int_equal(kafka_memory_check(&first, &msg), 0);
    assert_int_equal(kafka_memory_grant(&second, 0, 55 * MIB), 0);
}

static void test_only_a_merge_needs_all_its_grants_at_once(void **state)
{
    (void)state;
    assert_int_equal(kafka_memory_grant(&first, 0, 61 * MIB), TG_TOO_LARGE);
    assert_int_equal(kafka_memory_grant(&first, 0, 35 * MIB), 0);
    assert_int_equal(kafka_memory_grant(&first, 0, 35 * MIB), TG_NOMEM);
    kafka_memory_set_merging(&first, true);
    assert_int_equal(kafka_memory_grant(&first, 0, 35 * MIB), TG_TOO_LARGE);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_grants_beyond_the_reservation_are_charged, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_a_task_that_waits_makes_room_for_another, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_only_a_merge_needs_all_its_grants_at_once, setup,
                                        teardown)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
