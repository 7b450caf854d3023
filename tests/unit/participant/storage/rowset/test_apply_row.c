/* SPDX-License-Identifier: Apache-2.0 */
/* Applying rows whose types differ from those of the image. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/types/type_widen.h"
#include "participant/storage/rowset/apply_row.h"

static void test_sum_wraps_in_the_type_of_the_load(void **state)
{
    const struct column_type narrow = {.kind = TYPE_TINYINT}, wide = {.kind = TYPE_INT};
    struct vector values[2], loaded[2];
    struct row_image image = {.column_count = 2, .delete_sign = 1, .values = values};
    struct loaded_value row[] = {{&loaded[0], 0, RULE_SUM, narrow},
                                 {&loaded[1], 0, RULE_REPLACE, narrow}};
    const int32_t sums[] = {100, -56, 44, 144};

    (void)state;
    for (int i = 0; i < 2; i++) {
        int32_t value = i == 0 ? 100 : 0;

        vector_init(&values[i], i == 0 ? wide : narrow);
        vector_init(&loaded[i], values[i].type);
        assert_int_equal(vector_append_fixed(&loaded[i], &value), 0);
    }
    for (int i = 0; i < 4; i++) {
        row[0].type = i < 2 ? narrow : wide;
        assert_int_equal(apply_row(&image, row), 1);
        assert_memory_equal(values[0].fixed, &sums[i], sizeof sums[i]);
    }
    for (int i = 0; i < 2; i++) {
        vector_close(&values[i]);
        vector_close(&loaded[i]);
    }
}

static void test_old_load_keeps_an_exact_sum(void **state)
{
    const struct column_type types[] = {{.kind = TYPE_TINYINT},
                                        {.kind = TYPE_DECIMAL, .precision = 3, .scale = 1}};
    const enum column_rule rules[] = {RULE_EXACT_SUM, RULE_SUM, RULE_SUBTRACT};
    const __int128 amounts[] = {5000, 7, 2}, sums[] = {5000, 5007, 5005};
    const uint8_t keep = 0;

    (void)state;
    for (int t = 0; t < 2; t++) {
        struct vector values[2], loaded[2];
        struct row_image image = {.column_count = 2, .delete_sign = 1, .values = values};

        for (int i = 0; i < 2; i++) {
            vector_init(&values[i], i == 0 ? type_of_sum(types[t]) : types[0]);
            vector_init(&loaded[i], values[i].type);
        }
        assert_int_equal(vector_append_fixed(&loaded[1], &keep), 0);
        for (uint32_t i = 0; i < 3; i++) {
            const struct loaded_value row[] = {{&loaded[0], i, rules[i], types[t]},
                                               {&loaded[1], 0, RULE_REPLACE, types[0]}};

            assert_int_equal(vector_append_fixed(&loaded[0], &amounts[i]), 0);
            assert_int_equal(apply_row(&image, row), 1);
            assert_memory_equal(values[0].fixed, &sums[i], sizeof sums[i]);
        }
        for (int i = 0; i < 2; i++) {
            vector_close(&values[i]);
            vector_close(&loaded[i]);
        }
    }
}

/* The tombstone holds 9, and the row 5. */
static void test_absent_key_has_no_sequence_value(void **state)
{
    const struct column_type type = {.kind = TYPE_TINYINT};
    /* Release 0.1.0 stored a delete sign as it was loaded. */
    const int8_t signs[] = {DELETE_SIGN_ABSENT, 1, 2, 3, 4, -1, 127, -128};

    (void)state;
    for (size_t n = 0; n < 2 * sizeof signs; n++) {
        const bool is_absent = n < 2;
        const int8_t before[] = {9, signs[n / 2]}, given[] = {5, 0};
        struct vector values[2], loaded[2];
        struct row_image image = {
            .exists = true, .column_count = 2, .delete_sign = 1, .values = values};
        const struct loaded_value row[] = {
            {&loaded[0], 0, n % 2 ? RULE_KEEP_SEQUENCE : RULE_SEQUENCE, type},
            {&loaded[1], 0, RULE_REPLACE, type}};

        for (int i = 0; i < 2; i++) {
            vector_init(&values[i], type);
            vector_init(&loaded[i], type);
            assert_int_equal(vector_append_fixed(&values[i], &before[i]), 0);
            assert_int_equal(vector_append_fixed(&loaded[i], &given[i]), 0);
        }
        assert_true(row_image_is_tombstone(&image));
        assert_int_equal(apply_row(&image, row), is_absent || n % 2 == 1);
        assert_int_equal(values[0].fixed[0], is_absent ? 5 : 9);
        for (int i = 0; i < 2; i++) {
            vector_close(&values[i]);
            vector_close(&loaded[i]);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_sum_wraps_in_the_type_of_the_load),
                                       cmocka_unit_test(test_old_load_keeps_an_exact_sum),
                                       cmocka_unit_test(test_absent_key_has_no_sequence_value)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
