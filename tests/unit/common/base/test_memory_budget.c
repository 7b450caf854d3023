/* SPDX-License-Identifier: Apache-2.0 */
/* Tests for memory budgets and the limit of a control group. */
#include "common/base/memory_budget.h"

#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

enum { MIB = 1024 * 1024 };

static void test_a_charge_must_fit_every_ancestor(void **state)
{
    struct memory_budget root = {.limit = 10 * MIB, .holders = "requests", .advice = "A"};
    struct memory_budget one = {
        .parent = &root, .limit = 6 * MIB, .holders = "ones", .advice = "B"};
    struct memory_budget two = {.parent = &root, .limit = 8 * MIB};
    struct tg_errmsg msg;
    size_t held = 0;

    (void)state;
    assert_true(memory_budget_resize(&one, 0, &held, 6 * MIB));
    assert_false(memory_budget_resize(&one, 0, &held, 6 * MIB + 1));
    assert_int_equal(memory_budget_fail(&one, 1, &msg), TG_NOMEM);
    assert_string_equal(msg.text, "memory limit exceeded: ones on this node use 6 of 6 MiB, and "
                                  "this one needs 1 MiB more; B");
    assert_int_equal(memory_budget_available(&two), 4 * MIB);
    assert_false(memory_budget_charge_leaving(&two, 4 * MIB + 1, 0));
    assert_false(memory_budget_charge_leaving(&two, UINT64_MAX, 0));
    assert_int_equal(atomic_load(&two.used), 0);
    memory_budget_fail(&two, 5 * MIB, &msg);
    assert_non_null(strstr(msg.text, "requests on this node use 6 of 10 MiB"));

    memory_budget_force(&two, 5 * MIB);
    assert_int_equal(memory_budget_available(&two), 0);
    assert_true(memory_budget_resize(&one, 0, &held, 0));
    memory_budget_release(&two, 5 * MIB);
    assert_int_equal(atomic_load(&root.used), 0);
    assert_true(memory_budget_charge_leaving(NULL, UINT64_MAX, 0));
}

static void *charge_until_full(void *budget)
{
    while (memory_budget_charge_leaving(budget, 3, 0))
        continue;
    return NULL;
}

static void test_threads_never_exceed_the_limit(void **state)
{
    struct memory_budget root = {.limit = 300001}, children[4];
    pthread_t threads[4];
    uint64_t sum = 0;

    (void)state;
    for (int i = 0; i < 4; i++) {
        children[i] = (struct memory_budget){.parent = &root, .limit = 200000};
        assert_int_equal(pthread_create(&threads[i], NULL, charge_until_full, &children[i]), 0);
    }
    for (int i = 0; i < 4; i++) {
        pthread_join(threads[i], NULL);
        sum += atomic_load(&children[i].used);
    }
    assert_int_equal(sum, 300000);
    assert_int_equal(atomic_load(&root.used), 300000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_a_charge_must_fit_every_ancestor),
        cmocka_unit_test(test_threads_never_exceed_the_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
