/* SPDX-License-Identifier: Apache-2.0 */
/* Generating AUTO_INCREMENT values around supplied ones. */
#include "common/catalog/auto_values.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/random.h"

enum { VALUES = 20000 };

static void test_spans_cover_supplied_values(void **state)
{
    static bool supplied[VALUES];
    struct random_seeded random;
    struct auto_values values;

    (void)state;
    random_seeded_init(&random, 1);
    for (unsigned count = 1; count < VALUES; count *= 3) {
        unsigned generated = 0, distinct = 0;
        int64_t value, previous = -1;

        memset(supplied, 0, sizeof supplied);
        auto_values_init(&values, &(struct schema){0}, 0, VALUES);
        for (unsigned i = 0; i < count; i++) {
            value = (int64_t)random_below(&random.source, VALUES);
            distinct += !supplied[value];
            supplied[value] = true;
            assert_int_equal(auto_values_supply(&values, value), 0);
            assert_int_equal(auto_values_supply(&values, i % 2 ? INT64_MAX : INT64_MIN), 0);
        }
        assert_in_range(values.count, 1, AUTO_SPANS_MAX);
        for (; auto_values_generate(&values, &value) == 0; previous = value, generated++)
            assert_true(value > previous && value < VALUES && !supplied[value]);
        assert_int_equal(values.err, TG_LIMIT);
        if (count < AUTO_SPANS_MAX)
            assert_int_equal(generated + distinct, VALUES);
    }
}

static void test_scattered_values_leave_the_range_free(void **state)
{
    struct random_seeded random;
    struct auto_values values;
    int64_t value;

    (void)state;
    random_seeded_init(&random, 1);
    auto_values_init(&values, &(struct schema){0}, 1, VALUES);
    assert_int_equal(auto_values_supply(&values, 1), 0);
    for (unsigned i = 0; i < VALUES; i++)
        assert_int_equal(auto_values_supply(&values, (int64_t)(random_u64(&random.source) >> 1)),
                         0);
    assert_int_equal(auto_values_generate(&values, &value), 0);
    assert_int_equal(value, 2);
}

static void test_a_preallocation_avoids_supplied_values(void **state)
{
    struct auto_values values;
    struct auto_span preallocated;

    (void)state;
    auto_values_init(&values, &(struct schema){0}, 1, 12);
    assert_int_equal(auto_values_supply(&values, 3), 0);
    assert_int_equal(auto_values_supply(&values, 7), 0);
    assert_int_equal(auto_values_preallocate(&values, 3, &preallocated), 0);
    assert_true(preallocated.first == 4 && preallocated.end == 7);
    assert_int_equal(auto_values_preallocate(&values, 5, &preallocated), TG_LIMIT);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_spans_cover_supplied_values),
        cmocka_unit_test(test_a_preallocation_avoids_supplied_values),
        cmocka_unit_test(test_scattered_values_leave_the_range_free),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
