/* SPDX-License-Identifier: Apache-2.0 */
/* Tests for load memory accounting. */
#include "participant/ingest/load_memory.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { MIB = 1024 * 1024 };

static void test_growth_over_limit_fails(void **state)
{
    struct load_memory memory = {.limit = 10 * MIB};
    size_t one = 0;
    size_t two = 0;
    (void)state;
    assert_true(load_memory_change(&memory, &one, 6 * MIB));
    assert_true(load_memory_change(&memory, &two, 4 * MIB));
    assert_false(load_memory_change(&memory, &two, 4 * MIB + 1));
    assert_int_equal(two, 4 * MIB);
    assert_int_equal(atomic_load(&memory.used), 10 * MIB);
    assert_false(load_memory_available(&memory));
    assert_true(load_memory_change(&memory, &one, 0));
    assert_true(load_memory_change(&memory, &two, 5 * MIB));
    assert_int_equal(atomic_load(&memory.used), 5 * MIB);
    assert_true(load_memory_available(&memory));
}

static void test_minimum_and_shrinking_succeed(void **state)
{
    struct load_memory memory = {.limit = MIB};
    size_t large = 0;
    size_t small = 0;
    (void)state;
    assert_true(load_memory_change(&memory, &large, MIB));
    assert_true(load_memory_change(&memory, &small, LOAD_MEMORY_GUARANTEED));
    assert_false(load_memory_change(&memory, &small, LOAD_MEMORY_GUARANTEED + 1));
    assert_true(load_memory_change(&memory, &large, MIB - 1));
    assert_true(load_memory_change(&memory, &small, 0));
    assert_true(load_memory_change(&memory, &large, 0));
    assert_int_equal(atomic_load(&memory.used), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_growth_over_limit_fails),
        cmocka_unit_test(test_minimum_and_shrinking_succeed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
