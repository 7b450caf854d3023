/* SPDX-License-Identifier: Apache-2.0 */
/* Hash sets against the plain evaluation of the same lists and chains, which knobs switch between. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>

#include "common/base/knob.h"
#include "common/base/memory_account.h"
#include "common/catalog/row_key.h"
#include "sql/expr/expr_node.h"
#include "sql/expr/expr_ranges.h"
#include "sql/expr/sql_parse.h"

#define COUNT(array) (sizeof(array) / sizeof(array)[0])

enum { ROWS = 24, CASES = 3000 };

static const char *const NUMBERS[] = {"0",
                                      "1",
                                      "-1",
                                      "2",
                                      "127",
                                      "300",
                                      "1.0",
                                      "1.50",
                                      "0.1",
                                      "1e0",
                                      "-0e0",
                                      "'1'",
                                      "'0.1'",
                                      "'1e0'",
                                      "NULL",
                                      "TRUE",
                                      "9007199254740993",
                                      "9007199254740992",
                                      "0.000000000000001",
                                      "b'01'",
                                      "CAST('2' AS INT)",
                                      "i",
                                      "1 + 1",
                                      "123456789012345678901234567890123456789012",
                                      NULL};
static const char *const TEXTS[] = {
    "'a'",   "'a '", "''", "'1'", "'1.0'", "'true'", "'0.1'", "NULL", "'a longer text'",
    "X'61'", "s",    NULL};
static const char *const TIMES[] = {"'2024-01-01'",
                                    "'2024-01-02'",
                                    "'2024-01-01 00:00:00'",
                                    "'2024-01-01 10:00:00.5'",
                                    "DATE '2024-01-02'",
                                    "TIMESTAMP '2024-01-01 10:00:00'",
                                    "20240101",
                                    "NULL",
                                    "d",
                                    NULL};
static const char *const ADDRESSES[] = {"'10.0.0.1'", "'10.0.0.2'", "NULL",
                                        "CAST('::ffff:10.0.0.1' AS IPV6)", NULL};
static const char *const BAD[] = {"'x'", "CAST('x' AS INT)",  "CAST(NULL AS STRING)", "1",
                                  "'a'", "CAST('1' AS JSON)", "CAST(300 AS TINYINT)", NULL};

static const struct {
    const char *name;
    struct column_type type;
    const char *const *constants;
    const char *values[5];
} COLUMNS[] = {
    {"t", {.kind = TYPE_TINYINT}, NUMBERS, {"0", "1", "-1", "2", "127"}},
    {"i", {.kind = TYPE_BIGINT}, NUMBERS, {"0", "1", "300", "9007199254740993", "-1"}},
    {"m",
     {.kind = TYPE_DECIMAL, .precision = 38, .scale = 2},
     NUMBERS,
     {"1", "1.5", "0.1", "300", "900000000000000000000000000000000000"}},
    {"f", {.kind = TYPE_FLOAT}, NUMBERS, {"0.1", "1", "-0.0", "NaN", "1.5"}},
    {"r", {.kind = TYPE_DOUBLE}, NUMBERS, {"0.1", "1", "-0.0", "NaN", "0"}},
    {"b", {.kind = TYPE_BOOLEAN}, NUMBERS, {"0", "1", "1", "0", "1"}},
    {"s", {.kind = TYPE_STRING}, TEXTS, {"a", "", "1", "a longer text", "0.1"}},
    {"n", {.kind = TYPE_STRING}, NUMBERS, {"1", "0.1", "9007199254740993", "x", "1.50"}},
    {"j", {.kind = TYPE_JSON}, TEXTS, {"\"a\"", "1", "true", "null", "\"1\""}},
    {"k", {.kind = TYPE_JSON}, NUMBERS, {"1.0", "1", "true", "null", "\"1\""}},
    {"d",
     {.kind = TYPE_DATE},
     TIMES,
     {"2024-01-01", "2024-01-02", "2024-01-03", "2024-01-01", "2023-01-01"}},
    {"w",
     {.kind = TYPE_DATETIME, .scale = 1},
     TIMES,
     {"2024-01-01", "2024-01-01 10:00:00.5", "2024-01-01 10:00:00", "2024-01-02", "2023-01-01"}},
    {"a",
     {.kind = TYPE_IPV4},
     ADDRESSES,
     {"10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.1", "0.0.0.0"}},
};

static struct vector vectors[COUNT(COLUMNS)];
static uint64_t state_of_draws;

static uint32_t draw(size_t count)
{
    state_of_draws = state_of_draws * 6364136223846793005U + 1442695040888963407U;
    return (uint32_t)((state_of_draws >> 33) % count);
}

static int open_columns(void **state)
{
    const char *seed = getenv("SEED");

    (void)state;
    state_of_draws = seed != NULL ? strtoull(seed, NULL, 10) : 1;
    for (size_t c = 0; c < COUNT(COLUMNS); c++) {
        vector_init(&vectors[c], COLUMNS[c].type);
        for (uint32_t row = 0; row < ROWS; row++) {
            const char *text = COLUMNS[c].values[draw(COUNT(COLUMNS[c].values))];
            union type_value value;

            if (draw(5) == 0) {
                assert_int_equal(vector_append_null(&vectors[c]), 0);
            } else if (vectors[c].width == 0) {
                assert_int_equal(vector_append_bytes(&vectors[c], text, strlen(text)), 0);
            } else {
                assert_int_equal(type_parse(COLUMNS[c].type, text, strlen(text), NULL, &value),
                                 TYPE_PARSED);
                assert_int_equal(vector_append_fixed(&vectors[c], &value), 0);
            }
        }
    }
    return 0;
}

static int close_columns(void **state)
{
    (void)state;
    for (size_t c = 0; c < COUNT(COLUMNS); c++)
        vector_close(&vectors[c]);
    return 0;
}

struct run {
    struct expr_program *program;
    struct expr *inputs[COUNT(COLUMNS)], *condition;
    const struct vector *result; /* NULL after an error */
};

static struct expr *resolve(void *ctx, const char *name)
{
    struct run *r = ctx;

    for (size_t c = 0; c < COUNT(COLUMNS); c++)
        if (strcmp(COLUMNS[c].name, name) == 0)
            return r->inputs[c];
    return NULL;
}

static struct run run(const char *text, bool is_query)
{
    struct run r = {.program = expr_program_open(&(struct expr_env){0})};
    struct sql_tree tree;

    assert_int_equal(sql_parse_expression(text, NULL, &tree, NULL), 0);
    if (is_query) {
        expr_program_refuse_ambiguous_comparisons(r.program);
        expr_program_refuse_losses(r.program, true);
    }
    for (size_t c = 0; c < COUNT(COLUMNS); c++)
        r.inputs[c] = expr_input(r.program, COLUMNS[c].type, NULL);
    r.condition = expr_bind_predicate(r.program, tree.root, resolve, &r);
    sql_tree_close(&tree);
    expr_begin(r.program, ROWS);
    for (size_t c = 0; c < COUNT(COLUMNS); c++)
        expr_feed(r.inputs[c], &vectors[c]);
    r.result = expr_eval(r.program, r.condition);
    return r;
}

static bool uses_set(const struct run *r)
{
    for (const struct expr *e = r->program->newest; e != NULL; e = e->older)
        if (e->function != NULL && e->function->has_members)
            return true;
    return false;
}

/* Pruning must keep every row that matches. */
static void check_ranges(const struct run *r, const char *text)
{
    for (size_t c = 0; c < COUNT(COLUMNS); c++) {
        const struct vector *column = &vectors[c];
        struct value_ranges ranges;

        assert_int_equal(expr_ranges(r->condition, &r->inputs[c], 1, &ranges), 0);
        for (uint32_t row = 0; !ranges.is_all && row < ROWS; row++) {
            struct buf key = BUF_INIT;

            row_key_encode(&column, 1, row, &key);
            const uint32_t at = value_ranges_seek(&ranges, buf_slice(&key));
            if (r->result->fixed[row] != 0 &&
                (at == ranges.count ||
                 slice_compare(buf_slice(&ranges.bounds[at]), buf_slice(&key)) > 0))
                fail_msg("%s prunes row %u by %s", text, row, COLUMNS[c].name);
            buf_close(&key);
        }
        value_ranges_close(&ranges);
    }
}

/* Returns whether a set gave a result. The text has no list that is long without the knobs. */
static bool compare(const char *text)
{
    const bool is_query = draw(2) == 0;

    knobs_draw(0);
    struct run plain = run(text, is_query);
    knobs_drawn[KNOB_SQL_SHORT_LIST_MAX] = 2;
    knobs_drawn[KNOB_LIST_CHUNK_VALUES] = 1 + draw(3);
    knobs_drawn[KNOB_MEMBER_RANGES_MAX] = draw(3);
    struct run hashed = run(text, is_query);
    const bool is_tested = hashed.result != NULL && uses_set(&hashed);

    assert_false(uses_set(&plain));
    if (hashed.program->err != plain.program->err)
        fail_msg("%s: '%s' instead of '%s'", text, hashed.program->msg.text,
                 plain.program->msg.text);
    for (uint32_t row = 0; plain.result != NULL && row < ROWS; row++)
        if (hashed.result->fixed[row] != plain.result->fixed[row] ||
            expr_state_at(hashed.result, row) != expr_state_at(plain.result, row) ||
            expr_find_loss(hashed.condition, row).kind != expr_find_loss(plain.condition, row).kind)
            fail_msg("%s differs in row %u", text, row);
    if (is_tested)
        check_ranges(&hashed, text);
    knobs_draw(0);
    expr_program_close(plain.program);
    expr_program_close(hashed.program);
    return is_tested;
}

static const char *constant_for(size_t column)
{
    const char *const *constants = draw(24) == 0 ? BAD : COLUMNS[column].constants;
    size_t count = 0;

    while (constants[count] != NULL)
        count++;
    return constants[draw(count)];
}

static void test_lists_give_the_plain_result(void **state)
{
    static const char *const OPERANDS[] = {"1", "NULL", "m * m * 1000", "i / 10"};
    uint32_t tested = 0;

    (void)state;
    for (int i = 0; i < CASES; i++) {
        const bool is_column = draw(6) > 0;
        const size_t column = is_column ? draw(COUNT(COLUMNS)) : 0;
        struct buf text = BUF_INIT;

        buf_printf(&text, "%s %s (%s",
                   is_column ? COLUMNS[column].name : OPERANDS[draw(COUNT(OPERANDS))],
                   draw(2) == 0 ? "IN" : "NOT IN", constant_for(column));
        for (uint32_t more = 1 + draw(SQL_SHORT_LIST_MAX - 2); more > 0; more--)
            buf_printf(&text, ", %s", constant_for(column));
        buf_append_u8(&text, ')');
        tested += compare(buf_cstr(&text));
        buf_close(&text);
    }
    assert_true(tested > CASES / 2);
}

static void test_alternatives_give_the_plain_result(void **state)
{
    uint32_t tested = 0;

    (void)state;
    for (int i = 0; i < CASES; i++) {
        const size_t columns[] = {draw(COUNT(COLUMNS)), draw(COUNT(COLUMNS)), draw(COUNT(COLUMNS))};
        const uint32_t width = 1 + draw(COUNT(columns));
        struct buf text = BUF_INIT;

        buf_append_str(&text, draw(2) == 0 ? "NOT (" : "(");
        for (uint32_t left = 3 + draw(SQL_SHORT_LIST_MAX - 2); left > 0; left--) {
            for (uint32_t n = draw(8) == 0 ? width - 1 : 0; n < width; n++) {
                const char *sides[] = {COLUMNS[columns[n]].name, constant_for(columns[n])};
                const uint32_t first = draw(8) == 0;

                buf_printf(&text, "%s %s %s%s", sides[first], draw(16) == 0 ? "<" : "=",
                           sides[1 - first], n + 1 < width ? " AND " : "");
            }
            buf_append_str(&text, left > 1 ? " OR " : ")");
        }
        tested += compare(buf_cstr(&text));
        buf_close(&text);
    }
    assert_true(tested > CASES / 4);
}

/* Returns `count` items, each of which is `before`, its index and `after`. */
static struct buf repeat(const char *start, const char *before, const char *after, uint32_t count,
                         const char *end)
{
    struct buf text = BUF_INIT;

    buf_append_str(&text, start);
    for (uint32_t i = 0; i < count; i++)
        buf_printf(&text, "%s%u%s", before, i, after);
    buf_append_str(&text, end);
    return text;
}

static void test_long_conditions_leave_few_nodes(void **state)
{
    struct buf texts[] = {repeat("i IN (", "-", ", ", 20000, "1)"),
                          repeat("s NOT IN (NULL, ", "'key ", "', NULL, ", 20000, "'a')"),
                          repeat("j IN (", "'key ", "', ", 20000, "'a')"),
                          repeat("", "(i = ", " AND s = 'a') OR ", 10000, "t = 1"),
                          repeat("(f, t) IN (", "(", ", 1), ", 10000, "(0, 0))")};

    (void)state;
    for (size_t i = 0; i < COUNT(texts); i++) {
        struct run r = run(buf_cstr(&texts[i]), true);
        uint32_t nodes = 0;

        assert_non_null(r.result);
        for (const struct expr *e = r.program->newest; e != NULL; e = e->older)
            nodes++;
        assert_in_range(nodes, COUNT(COLUMNS), COUNT(COLUMNS) + 40);
        expr_program_close(r.program);
        buf_close(&texts[i]);
    }
}

static void test_other_chains_are_limited(void **state)
{
    struct buf fits = repeat("", "i BETWEEN 1 AND ", " OR ", 10000, "FALSE");
    struct buf exceeds =
        repeat("", "i BETWEEN 1 AND ", " OR ", EXPR_CHAINED_TERMS_MAX / 7 + 1, "FALSE");
    struct run r = run(buf_cstr(&fits), true);

    (void)state;
    for (uint32_t row = 0; row < ROWS; row++) {
        const int64_t i = ((const int64_t *)(const void *)vectors[1].fixed)[row];

        assert_int_equal(r.result->fixed[row], i == 1 || i == 300);
        assert_int_equal(vector_is_null(r.result, row), vector_is_null(&vectors[1], row));
    }
    assert_in_range(expr_batch_rows(r.program, 8192), 64, 1024);
    expr_program_close(r.program);
    r = run(buf_cstr(&exceeds), true);
    assert_non_null(
        strstr(r.program->msg.text, "chains of AND and OR have more than 262144 terms"));
    expr_program_close(r.program);
    buf_close(&fits);
    buf_close(&exceeds);
}

/* Only a short literal is bound outside the account, however it is wrapped. */
static void test_long_literals_are_charged(void **state)
{
    struct memory_budget budget = {.limit = 1 << 19, .holders = "tests", .advice = "tests"};
    struct memory_account *account =
        memory_account_open(&(struct memory_account_options){.budget = &budget});
    struct run r = {.program = expr_program_open(&(struct expr_env){0})};
    struct buf text = BUF_INIT;
    struct sql_tree tree;

    (void)state;
    buf_printf(&text, "'a' IN (CAST(CAST('%*s' AS STRING) AS STRING)", (int)budget.limit, "");
    for (int i = 0; i < 200; i++)
        buf_printf(&text, ", '%d'", i);
    buf_append_u8(&text, ')');
    assert_int_equal(sql_parse_expression(buf_cstr(&text), NULL, &tree, NULL), 0);
    memory_account_enter(account);
    expr_bind_predicate(r.program, tree.root, resolve, &r);
    assert_int_equal(r.program->err, TG_NOMEM);
    expr_program_close(r.program);
    memory_account_enter(NULL);
    memory_account_close(account);
    sql_tree_close(&tree);
    buf_close(&text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_lists_give_the_plain_result),
        cmocka_unit_test(test_alternatives_give_the_plain_result),
        cmocka_unit_test(test_long_conditions_leave_few_nodes),
        cmocka_unit_test(test_other_chains_are_limited),
        cmocka_unit_test(test_long_literals_are_charged),
    };

    return cmocka_run_group_tests(tests, open_columns, close_columns);
}
