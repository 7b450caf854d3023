/* SPDX-License-Identifier: Apache-2.0 */
/* Allocation of AUTO_INCREMENT ranges. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "coordinator/machine/state/auto_increment.h"
#include "tests/lib/state_builder.h"

static struct auto_range begin(struct state_builder *b, const struct table *table,
                               const char *label)
{
    assert_int_equal(state_builder_begin(b, 1, "d", "t", label, false), 0);
    const struct auto_range *range = auto_increment_find(table, b->last.rowset);
    assert_true(range->end - range->next >= AUTO_VALUES_PER_LOAD);
    return *range;
}

static void assert_in_snapshot(const struct state *state, const struct table *table)
{
    static struct state restored;
    struct buf bytes = BUF_INIT;

    state_init(&restored);
    state_encode(state, &bytes);
    assert_int_equal(state_decode(&restored, slice_of(bytes.data, bytes.len), NULL), 0);
    const struct table *copy = catalog_table_by_id(&restored.catalog, table->id);
    assert_int_equal(copy->auto_range_count, table->auto_range_count);
    assert_memory_equal(copy->auto_ranges, table->auto_ranges,
                        table->auto_range_count * sizeof *table->auto_ranges);
    state_close(&restored);
    buf_close(&bytes);
}

static void test_ranges_are_disjoint(void **state)
{
    static struct state_builder b;
    struct state_builder_table spec = {.db = "d", .table = "t", .buckets = 1, .replication = 1};

    (void)state;
    state_builder_init(&b);
    state_builder_participants(&b, 1, 1);
    assert_int_equal(state_builder_db(&b, "d"), 0);
    assert_int_equal(state_builder_table(&b, &spec), 0);
    struct table *table = catalog_table(catalog_database(&b.state.catalog, "d"), "t");
    table->schema.columns[0].default_kind = DEFAULT_AUTO_INCREMENT;
    table->schema.columns[0].auto_start = 5;

    struct auto_range low = begin(&b, table, "a");
    struct auto_range high = begin(&b, table, "b");
    assert_int_equal(low.next, 5);
    assert_int_equal(high.next, low.end);

    /* The highest range grows in place, and a lower one moves. */
    auto_increment_return(table, high.load, AUTO_VALUES_PER_LOAD + 1);
    struct auto_range grown = begin(&b, table, "c");
    assert_int_equal(grown.next, high.next + AUTO_VALUES_PER_LOAD + 1);
    auto_increment_return(table, low.load, AUTO_VALUES_PER_LOAD + 1);
    assert_int_equal(begin(&b, table, "d").next, grown.end);
    assert_int_equal(table->auto_range_count, 2);
    assert_in_snapshot(&b.state, table);
    state_builder_close(&b);
}

static void test_concurrent_loads_fit_a_declared_int(void **state)
{
    static struct state_builder b;
    struct state_builder_table spec = {.db = "d", .table = "t", .buckets = 1, .replication = 1};
    uint64_t end = 1;

    (void)state;
    state_builder_init(&b);
    state_builder_participants(&b, 1, 1);
    assert_int_equal(state_builder_db(&b, "d"), 0);
    assert_int_equal(state_builder_table(&b, &spec), 0);
    struct table *table = catalog_table(catalog_database(&b.state.catalog, "d"), "t");
    struct schema_column *column = &table->schema.columns[0];
    column->type.kind = TYPE_BIGINT;
    column->default_kind = DEFAULT_AUTO_INCREMENT;
    column->auto_start = 1;
    column->mysql_type = strdup("int(11)");

    for (int i = 0; i < 520; i++) {
        char label[16];

        snprintf(label, sizeof label, "l%d", i);
        assert_int_equal(state_builder_begin(&b, 1, "d", "t", label, false), 0);
        const struct auto_range *range = auto_increment_find(table, b.last.rowset);
        assert_int_equal(range->next, end);
        end = range->end;
        assert_true(end <= (uint64_t)INT32_MAX + 1);
        assert_true(i >= 479 || end - range->next >= (i == 0 ? 1 << 27 : 1 << 22));
    }
    state_builder_close(&b);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_ranges_are_disjoint),
        cmocka_unit_test(test_concurrent_loads_fit_a_declared_int),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
