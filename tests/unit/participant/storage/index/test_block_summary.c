/* SPDX-License-Identifier: Apache-2.0 */
/* Range analysis and summaries, checked against the evaluator. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "participant/storage/index/block_summary.h"
#include "sql/expr/sql_parse.h"

#define LONG "'0123456789012345678901234567890123456789012345678901234567890"

static struct expr *resolve(void *input, const char *name)
{
    (void)name;
    return input;
}

static struct expr *bind_text(struct expr_program *p, const char *text, struct expr *input)
{
    struct sql_tree tree;

    assert_int_equal(sql_parse_expression(text, NULL, &tree, NULL), 0);
    struct expr *e = expr_bind(p, tree.root, resolve, input);
    sql_tree_close(&tree);
    assert_non_null(e);
    return e;
}

/* A block of one row must not be excluded if it matches. With `exact`, it must be otherwise. */
static void check(const char *type, const char *value, const char *where, bool exact)
{
    struct expr_program *p = expr_program_open(&(struct expr_env){0});
    struct buf text = BUF_INIT, bytes = BUF_INIT;
    struct block_summary summary;
    struct value_ranges ranges;

    buf_printf(&text, "CAST(%s AS %s)", value, type);
    expr_begin(p, 1);
    const struct vector *column = expr_eval(p, bind_text(p, buf_cstr(&text), NULL));
    struct expr *input = expr_input(p, column->type, NULL);
    struct expr *condition = bind_text(p, where, input);
    expr_feed(input, column);
    bool matches = expr_eval(p, condition)->fixed[0] != 0;

    assert_int_equal(block_summary_build(&column, 1, true, &bytes), 0);
    assert_true(block_summary_decode(buf_slice(&bytes), &summary));
    assert_int_equal(expr_ranges(condition, &input, 1, &ranges), 0);
    if (block_summary_excludes(&summary, &ranges) ? matches : exact && !matches)
        fail_msg("x = %s, where %s: matches is %d", buf_cstr(&text), where, matches);
    value_ranges_close(&ranges);
    buf_close(&text);
    buf_close(&bytes);
    expr_program_close(p);
}

static void check_conditions(const char *type, const char *value, const char *a, const char *b,
                             bool exact)
{
    static const char *const forms[] = {"x = A",
                                        "x != A",
                                        "x < A",
                                        "x <= A",
                                        "x > A",
                                        "x >= A",
                                        "A < x",
                                        "A >= x",
                                        "x IN (A, B)",
                                        "x NOT IN (A, B)",
                                        "x BETWEEN A AND B",
                                        "x NOT BETWEEN A AND B",
                                        "x IS NULL OR x = A",
                                        "NOT (x IS NULL OR x > A)",
                                        "x > A OR 1 = 0"};

    for (size_t i = 0; i < sizeof forms / sizeof *forms; i++) {
        struct buf where = BUF_INIT;

        for (const char *at = forms[i]; *at != '\0'; at++) {
            if ((*at == 'A' || *at == 'B') && at[1] < 'A')
                buf_append_str(&where, *at == 'A' ? a : b);
            else
                buf_append(&where, at, 1);
        }
        check(type, value, buf_cstr(&where), exact);
        buf_close(&where);
    }
}

static void test_matching_rows_are_never_excluded(void **state)
{
    enum { VALUES = 6, EXACT = 3 /* the first values, which the type holds exactly */ };
    static const struct {
        const char *type, *values[VALUES];
    } cases[] = {
        {"TINYINT", {"-1", "'2'", "NULL", "1.5", "-1.2", "258"}},
        {"BIGINT", {"-9223372036854775807", "255", "256", "2.55e2", "0.4", "18446744073709551871"}},
        {"LARGEINT", {"-5", "18446744073709551616", "0", "1e30", "0.5", "NULL"}},
        {"BOOLEAN", {"TRUE", "FALSE", "1", "2", "0.5", "NULL"}},
        {"DECIMAL(5,2)", {"1", "1.250", "-0.1", "1.255", "1.254", "1000"}},
        {"DECIMAL(30,2)", {"1", "1.25", "-0.1", "-0.095", "1.25e0", "NULL"}},
        {"FLOAT", {"0", "-1.5", "2", "0.1", "0.7", "1e300"}},
        {"DOUBLE", {"0", "-0e0", "0.1", "CAST('nan' AS DOUBLE)", "-1e300", "NULL"}},
        {"DATE",
         {"'2024-01-01'", "'2024-01-02 00:00:00'", "20240103", "'2024-01-01 12:00:00'",
          "'9999-12-31'", "NULL"}},
        {"DATETIME",
         {"'2024-01-01'", "'2024-01-01 00:00:01'", "'2024-01-01 01:00:00+01:00'",
          "'2024-01-01 00:00:00.6'", "now()", "NULL"}},
        {"IPV4",
         {"'1.2.3.4'", "'200.0.0.1'", "'0.0.0.0'", "'255.255.255.255'", "'128.0.0.0'", "NULL"}},
        {"STRING", {"''", "'a'", "'ab'", LONG "'", LONG "123'", LONG "124'"}},
        {"VARCHAR(4)", {"'1'", "'01'", "'1.0'", "1", "'10000'", "NULL"}},
    };

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        const char *const *values = cases[i].values;

        for (int x = 0; x < VALUES; x++)
            for (int a = 0; a < VALUES; a++)
                check_conditions(cases[i].type, values[x], values[a], values[1],
                                 x < EXACT && a < EXACT);
    }
}

static void test_fingerprint_follows_values(void **state)
{
    struct schema_column column = {.id = 1, .name = "a", .type.kind = TYPE_INT};
    const struct schema schema = {.column_count = 1, .columns = &column};
    const struct index_def index = {
        .terms = (char[]){"`1`"}, .column_count = 1, .columns = &column.id};
    const uint64_t original = index_fingerprint(&index, &schema);

    (void)state;
    column.name[0] = 'b';
    assert_int_equal(index_fingerprint(&index, &schema), original);
    column.type.kind = TYPE_BIGINT;
    assert_int_not_equal(index_fingerprint(&index, &schema), original);
    column.type.kind = TYPE_VARCHAR;
    const uint64_t of_text = index_fingerprint(&index, &schema);
    column.mysql_type = (char[]){"time"};
    assert_int_not_equal(index_fingerprint(&index, &schema), of_text);
}

/* Some functions now have other results than in 0.1.0, whose fingerprints these are. */
static void test_old_summaries_of_expressions_are_not_used(void **state)
{
    struct schema_column column = {.id = 1, .name = "a", .type.kind = TYPE_STRING};
    const struct schema schema = {.column_count = 1, .columns = &column};
    struct index_def index = {.terms = (char[]){"`1`"}, .column_count = 1, .columns = &column.id};

    (void)state;
    assert_int_equal(index_fingerprint(&index, &schema), UINT64_C(0x81409e81d659a950));
    index.terms = (char[]){"`1` * 2"};
    assert_int_not_equal(index_fingerprint(&index, &schema), UINT64_C(0x42c1eccbc21baeff));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_matching_rows_are_never_excluded),
        cmocka_unit_test(test_fingerprint_follows_values),
        cmocka_unit_test(test_old_summaries_of_expressions_are_not_used)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
