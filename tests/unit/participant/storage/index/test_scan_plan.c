/* SPDX-License-Identifier: Apache-2.0 */
/* Which blocks a condition rejects by the least and greatest value of a column. */
#include "participant/storage/index/scan_plan.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "participant/storage/block/rowset_block.h"
#include "sql/expr/sql_parse.h"

enum { COLUMNS = 4, ROWS = 3 };

static const struct schema_column DEFINITIONS[COLUMNS] = {
    {.name = "k", .type.kind = TYPE_INT, .is_key = true},
    {.name = "i", .type.kind = TYPE_INT, .nullable = true},
    {.name = "r", .type.kind = TYPE_DOUBLE},
    {.name = "s", .type.kind = TYPE_STRING}};
static const char *const VALUES[COLUMNS][ROWS] = {
    {"1", "2", "3"}, {"7", NULL, "-5"}, {"0.5", "-2.5", "1.5"}, {"pear", "fig", "plum"}};

static void encode_rows(const struct schema *schema, struct buf *out)
{
    struct block_encoder *encoder = block_encoder_open();
    struct vector vectors[COLUMNS];
    const struct vector *columns[COLUMNS];
    uint32_t ids[COLUMNS];

    for (uint32_t c = 0; c < COLUMNS; c++) {
        struct vector *v = &vectors[c];

        vector_init(v, schema->columns[c].type);
        for (uint32_t row = 0; row < ROWS; row++) {
            const char *text = VALUES[c][row];
            union type_value value;

            if (text == NULL) {
                assert_int_equal(vector_append_null(v), 0);
            } else if (v->width == 0) {
                assert_int_equal(vector_append_bytes(v, text, strlen(text)), 0);
            } else {
                assert_int_equal(type_parse(v->type, text, strlen(text), NULL, &value),
                                 TYPE_PARSED);
                assert_int_equal(vector_append_fixed(v, &value), 0);
            }
        }
        columns[c] = v;
        ids[c] = schema->columns[c].id;
    }
    assert_int_equal(block_encode(encoder, COMPRESSION_UNSET, columns, ids, COLUMNS, 0, ROWS, out),
                     0);
    for (uint32_t c = 0; c < COLUMNS; c++)
        vector_close(&vectors[c]);
    block_encoder_close(encoder);
}

static void test_rejects_a_block_outside_the_ranges(void **state)
{
    static const struct {
        const char *where;
        bool rejects;
    } CASES[] = {{"i >= 8", true},          {"i >= 7", false},
                 {"i < -5", true},          {"i <= -5", false},
                 {"r > 1.5e0", true},       {"r <= -2.5e0", false},
                 {"r < -2.5e0", true},      {"s >= 'plum'", false},
                 {"s > 'plum'", true},      {"s <= 'fig'", false},
                 {"s IS NULL", true},       {"i >= 8 OR i IS NULL", false},
                 {"k = 1 AND i = 9", true}, {"i >= 8 AND CAST(s AS INT) = 1", false}};
    struct msg_read_tablet request = {.column_count = COLUMNS};
    struct block_decoder *decoder = block_decoder_open();
    struct buf bytes = BUF_INIT;
    struct block block;

    (void)state;
    schema_init(&request.schema);
    request.schema.key_model = KEY_DUPLICATE;
    for (uint32_t c = 0; c < COLUMNS; c++)
        assert_int_equal(schema_add_column(&request.schema, &DEFINITIONS[c], NULL), 0);
    encode_rows(&request.schema, &bytes);
    assert_int_equal(block_open(&block, bytes.data, bytes.len, NULL), 0);
    for (size_t i = 0; i < sizeof CASES / sizeof CASES[0]; i++) {
        struct msg_read_tablet copy = request; /* borrows the bounds of the plan */
        struct scan_plan plan;
        struct sql_tree where;

        assert_int_equal(sql_parse_expression(CASES[i].where, NULL, &where, NULL), 0);
        assert_int_equal(scan_plan_open(&plan, NULL, &copy, where.root, &(struct expr_env){0}), 0);
        if (scan_plan_rejects(&plan, &block, decoder) != CASES[i].rejects)
            fail_msg("wrong decision for %s", CASES[i].where);
        scan_plan_close(&plan);
        sql_tree_close(&where);
    }
    buf_close(&bytes);
    block_decoder_close(decoder);
    schema_close(&request.schema);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_rejects_a_block_outside_the_ranges)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
