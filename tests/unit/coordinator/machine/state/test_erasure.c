/* SPDX-License-Identifier: Apache-2.0 */
/* When a clean counts for the erasure deadline. */
#include "coordinator/machine/state/erasure.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

/* Ends a clean at version `latest`, and returns how far the table is erased. */
static version_t clean(struct table *table, version_t oldest, version_t horizon, version_t latest)
{
    table->committed = latest;
    erasure_confirm(table, &(struct clean_scope){.seq = 1, .horizon = horizon, .oldest = oldest});
    return table->retention.erasure.erased;
}

static void test_a_busy_table_needs_a_second_clean(void **state)
{
    struct table table = {0};

    (void)state;
    assert_int_equal(clean(&table, 90, 90, 120), 0);
    assert_int_equal(clean(&table, 119, 119, 150), 0);
    assert_int_equal(clean(&table, 120, 120, 160), 90);
    assert_int_equal(clean(&table, 170, 170, 170), 170);
}

static void test_a_kept_version_limits_the_erasure(void **state)
{
    struct table table = {0};

    (void)state;
    assert_int_equal(clean(&table, 42, 90, 90), 42);
    assert_int_equal(clean(&table, 42, 95, 99), 42);
    assert_int_equal(clean(&table, 99, 99, 99), 99);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_a_busy_table_needs_a_second_clean),
                                       cmocka_unit_test(test_a_kept_version_limits_the_erasure)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
