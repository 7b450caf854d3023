/* SPDX-License-Identifier: Apache-2.0 */
/* A read set stays within its limits, and never covers less than was read. */
#include "common/catalog/read_set.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>

#include <cmocka.h>

static bool covers(const struct read_set_entry *entry, uint8_t key)
{
    struct partition partition = {0};

    assert_int_equal(partition_add_value(&partition, slice_of(&key, 1)), 0);
    const bool found = read_set_entry_covers(entry, &partition);
    record_close(partition_record, &partition);
    return found;
}

/* Even keys come first, which makes more ranges than fit. The odd ones then join them. */
static void test_ranges_are_exact_until_they_are_widened(void **state)
{
    struct read_set_entry entry = {0};
    bool added[254] = {0};

    (void)state;
    for (unsigned n = 0; n < 254; n++) {
        const uint8_t from = (uint8_t)((n + 1) * 37 % 127 * 2 + n / 127), to = (uint8_t)(from + 1);

        read_set_entry_add_range(&entry, slice_of(&from, 1), slice_of(&to, 1));
        added[from] = true;
        assert_true(entry.bound_count <= READ_SET_BOUNDS_MAX);
        for (uint8_t key = 0; key < 254; key++)
            if (added[key] || n < READ_SET_BOUNDS_MAX / 2)
                assert_int_equal(covers(&entry, key), added[key]);
    }
    assert_int_equal(entry.bound_count, 2);
    record_close(read_set_entry_record, &entry);
}

static void test_a_full_set_covers_whole_tables_and_then_refuses(void **state)
{
    const uint8_t to[PARTITION_KEY_BYTES_MAX] = {1};
    struct read_set_entry entry = {0};
    struct read_set set = {0};

    (void)state;
    read_set_entry_add_range(&entry, slice_str(""), slice_of(to, sizeof to));
    for (unsigned n = 0; n <= READ_SET_TABLES_MAX; n++) {
        assert_false(read_set_needs_check(&set));
        entry.table = n + 1;
        snprintf(entry.name, sizeof entry.name, "t%u", n);
        read_set_add(&set, &entry);
    }
    assert_true(set.is_incomplete && read_set_needs_check(&set));
    assert_false(covers(&set.tables[0], 9));
    assert_true(covers(&set.tables[READ_SET_TABLES_MAX - 1], 9));
    record_close(read_set_entry_record, &entry);
    read_set_close(&set);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_ranges_are_exact_until_they_are_widened),
        cmocka_unit_test(test_a_full_set_covers_whole_tables_and_then_refuses),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
