/* SPDX-License-Identifier: Apache-2.0 */
/* How the statements of an SQL transaction are combined into batches. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/random.h"
#include "participant/sql/written_table.h"
#include "sql/expr/sql_parse.h"

/* The body of a statement is its key and its value, a byte each. */
static bool add(struct written_table *table, char form, uint8_t key, uint8_t value)
{
    struct sql_context ctx = {0};
    struct row_buffer keys = {0};
    struct load_options options = {0};
    const uint8_t body[] = {key, value};

    row_buffer_add_column(&ctx, &keys, (struct column_type){.kind = TYPE_TINYINT});
    assert_int_equal(vector_append_fixed(&keys.columns[0], &key), 0);
    keys.rows = 1;
    const bool is_added = written_table_add(table, &(struct txn_rows){.form = slice_of(&form, 1),
                                                                      .body = slice_of(body, 2),
                                                                      .options = &options,
                                                                      .keys = &keys,
                                                                      .count = 1});
    row_buffer_close(&keys);
    return is_added;
}

static void load(struct written_table *table, uint8_t *stored)
{
    for (uint32_t i = 0; i < table->batch_count; i++) {
        const struct buf *body = &table->batches[i]->body;

        assert_int_equal(body->len, 2 * table->batches[i]->rows);
        for (size_t at = 0; at < body->len; at += 2)
            stored[body->data[at]] = body->data[at + 1];
    }
    written_table_clear_batches(table);
}

static void test_the_last_write_of_a_key_wins(void **state)
{
    struct random_seeded random;

    (void)state;
    random_seeded_init(&random, 1);
    for (unsigned round = 0; round < 100; round++) {
        struct written_table table = {.is_keyed = true};
        uint8_t expected[128] = {0}, stored[128] = {0};

        if (round % 4 == 0)
            written_table_note(&table, NULL);
        for (uint8_t value = 1; value < 200; value++) {
            const uint8_t key = (uint8_t)random_below(&random.source, 2 + round);
            const char form = (char)('a' + random_below(&random.source, 3));

            if (!add(&table, form, key, value)) {
                load(&table, stored);
                assert_true(add(&table, form, key, value));
            }
            expected[key] = value;
        }
        load(&table, stored);
        assert_memory_equal(stored, expected, sizeof stored);
        written_table_close(&table);
    }
}

static void test_a_refused_statement_leaves_no_rows(void **state)
{
    static struct memory_budget budget = {.limit = 1 << 20, .holders = "tests", .advice = ""};
    static const uint8_t body[2 << 20];
    struct written_table table = {
        .account = memory_account_open(&(struct memory_account_options){.budget = &budget})};
    const struct txn_rows large = {
        .form = slice_str("a"), .body = slice_of(body, sizeof body), .count = 1};
    uint8_t stored[128] = {0};

    (void)state;
    assert_true(add(&table, 'a', 1, 1));
    assert_false(written_table_add(&table, &large));
    assert_true(add(&table, 'a', 2, 2));
    load(&table, stored);
    assert_memory_equal(stored, "\0\1\2", 4);
    written_table_close(&table);
    memory_account_close(table.account);
}

/* The table is declared as (v, k). */
static int check_read(const struct written_table *table, const char *condition)
{
    struct schema_column columns[] = {
        {.name = "k", .type.kind = TYPE_TINYINT, .is_key = true, .place = 2},
        {.name = "v", .type.kind = TYPE_TINYINT}};
    const struct msg_read_point_reply point = {
        .schema = {.columns = columns, .column_count = 2, .key_count = 1}};
    const struct sql_session session = {0};
    struct sql_context ctx = {.session = &session};
    struct sql_tree tree;

    assert_int_equal(sql_parse_expression(condition, NULL, &tree, &ctx.msg), 0);
    written_tables_check_read(&ctx, table, &point, tree.root, NULL);
    sql_tree_close(&tree);
    sql_context_close(&ctx);
    return ctx.err;
}

static void test_only_other_keys_can_be_read(void **state)
{
    struct written_table table = {.is_keyed = true};

    (void)state;
    assert_true(add(&table, 'a', 1, 0));
    assert_int_equal(check_read(&table, "k = 2 AND v = 1"), 0);
    assert_int_equal(check_read(&table, "k = 1"), TG_UNSUPPORTED);
    assert_int_equal(check_read(&table, "k = 2 OR v = 2"), TG_UNSUPPORTED);
    written_table_close(&table);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_the_last_write_of_a_key_wins),
        cmocka_unit_test(test_only_other_keys_can_be_read),
        cmocka_unit_test(test_a_refused_statement_leaves_no_rows),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
