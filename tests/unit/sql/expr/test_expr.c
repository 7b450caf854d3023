/* SPDX-License-Identifier: Apache-2.0 */
/* Expressions from text to result. Batches are covered by tests/integration/test_expressions.py. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "sql/expr/expr.h"
#include "sql/expr/sql_parse.h"
#include "sql/expr/sql_print.h"

static struct expr *no_columns(void *ctx, const char *name)
{
    (void)ctx;
    (void)name;
    return NULL;
}

/* The value of the last row as text, or the error message. */
static const char *evaluate(const char *text, uint32_t rows)
{
    static struct tg_errmsg out;
    struct sql_tree tree;

    if (sql_parse_expression(text, NULL, &tree, &out) != 0)
        return out.text;
    struct expr_program *p = expr_program_open(&(struct expr_env){.now_us = 1700000000123999});
    struct expr *e = expr_assign(p, expr_bind(p, tree.root, no_columns, NULL),
                                 (struct column_type){.kind = TYPE_STRING}, false);
    sql_tree_close(&tree);
    expr_begin(p, rows);
    const struct vector *result = expr_eval(p, e);
    if (expr_program_error(p, &out) == 0) {
        uint8_t state = expr_state_at(result, rows - 1);
        struct slice value = state == EXPR_VALUE
                                 ? vector_bytes(result, rows - 1)
                                 : slice_str(state & EXPR_FAULTS ? "FAULT" : "NULL");
        tg_fail(&out, 0, "%.*s", (int)value.len, value.data);
    }
    expr_program_close(p);
    return out.text;
}

struct example {
    const char *text, *expected;
};

/* Replicas evaluate the printed form of a condition. */
static void check_printed(const struct example *example)
{
    struct buf text = BUF_INIT;
    struct sql_tree tree;

    if (sql_parse_expression(example->text, NULL, &tree, NULL) != 0)
        return;
    sql_print(tree.root, NULL, NULL, &text);
    assert_string_equal(evaluate(buf_cstr(&text), 1), example->expected);
    sql_tree_close(&tree);
    buf_close(&text);
}

static void check(const struct example *example)
{
    for (; example->text != NULL; example++) {
        const char *actual = evaluate(example->text, 3);
        if (strcmp(actual, example->expected) != 0)
            fail_msg("%s gives %s, expected %s", example->text, actual, example->expected);
        check_printed(example);
    }
}

static void test_numbers(void **state)
{
    static const struct example EXAMPLES[] = {
        {"1 + 2 * 3 - -4", "11"},
        {"127 + 127", "254"},
        {"7 / 2", "3.5"},
        {"-7 DIV 2", "-3"},
        {"5 DIV 1.9", "2"},
        {"-5.75 DIV 0.5", "-11"},
        {"0.3e0 DIV 0.1e0", "3"},
        {"'5' DIV '1.9'", "2"},
        {"'9223372036854775807' DIV 1", "9223372036854775807"},
        {"DATE '2024-01-10' + INTERVAL 1.5 DAY", "2024-01-12"},
        {"DATE '2024-01-10' + INTERVAL -2.5 DAY", "2024-01-07"},
        {"DATE '2024-01-10' + INTERVAL 5 / 2 MONTH", "2024-04-10"},
        {"DATE '2024-01-10' + INTERVAL '1.5' DAY", "2024-01-11"},
        {"1 / 0", "NULL"},
        {"'12' + 1", "13"},
        {"0.1 + 0.2", "0.3"},
        {"2.00 / 3", "0.666667"},
        {"cast(12345.5 AS DECIMAL(38,18)) * cast(-1000.25 AS DECIMAL(38,18))",
         "-12348586.375000000000000000"},
        {"1 / cast(0.3 AS DECIMAL(38,38))", "3.3333"},
        {"1.0000000000000000000000000000000000000001 > 1", "1"},
        {"'1.0000000000000000000000000000000000000001' = 1", "0"},
        {"1000000000000000000000000000000000000000001 % 10", "1"},
        {"0.00000000000000000001 * 0.00000000000000000001 IS NULL", "0"},
        {"[0.00000000000000000001 * 0.00000000000000000001]", "FAULT"},
        {"cast(2 AS DECIMAL(38,20)) / cast(3 AS DECIMAL(38,20))", "0.666666666666666666666667"},
        {"170141183460469231731687303715884105727 > 0.5", "1"},
        {"round(-2.5)", "-3"},
        {"round(149, -2)", "100"},
        {"cast(1.005e0 AS DECIMAL(5,2))", "1.01"},
        {"cast(-1.9 AS SIGNED INTEGER)", "-1"},
        {"'9007199254740993' = 9007199254740992", "0"},
        {"cast(0.1 AS FLOAT) = 0.1", "1"},
        {"'0.1' < cast(0.1 AS FLOAT)", "0"},
        {"cast(-0.7 AS FLOAT) BETWEEN -7.0E-1 AND -0.7", "1"},
        {"cast('3.4028235E38' AS FLOAT) IN (NULL, 3.4028235E38)", "1"},
        {"cast(0 AS FLOAT) < 1e-300 AND cast('inf' AS FLOAT) > 1e300", "1"},
        {"cast(cast(0.1 AS FLOAT) AS DOUBLE) = 0.1", "0"},
        {"6 & 3 | 8 ^ 1", "11"},
        {"'NaN' * 2", "nan"},
        {"-cast('inf' AS DOUBLE) + 1", "-inf"},
        {"'inf' - 'inf'", "nan"},
        {"pow(abs('-inf'), 2) / 3", "inf"},
        {"sqrt(-1)", "NULL"},
        {0},
    };

    (void)state;
    check(EXAMPLES);
}

static void test_overflow(void **state)
{
    static const struct example EXAMPLES[] = {
        {"9223372036854775807 + 1", "FAULT"},
        {"170141183460469231731687303715884105727 + 1", "FAULT"},
        {"170141183460469231731687303715884105727 * 2", "FAULT"},
        {"cast(128 AS TINYINT)", "FAULT"},
        {"cast(99.995 AS DECIMAL(4,2))", "FAULT"},
        {"1e308 * 10", "FAULT"},
        {"'9007199254740993' % 2", "FAULT"},
        {"DATE '9999-12-31' + INTERVAL 1 DAY", "FAULT"},
        {"repeat('ab', 600000)", "FAULT"},
        {"replace(repeat('a', 2000), 'a', repeat('b', 2000))", "FAULT"},
        {"concat(repeat('a', 40), 'b') REGEXP '^(a+)+$'", "FAULT"},
        {"repeat('a', 9000) LIKE concat('%', repeat('a', 3000), 'b')", "FAULT"},
        {0},
    };

    (void)state;
    check(EXAMPLES);
}

static void test_faults_are_not_null(void **state)
{
    static const struct example EXAMPLES[] = {
        {"coalesce(1e308 * 10, 1)", "FAULT"},    {"1e308 * 10 IS NULL", "FAULT"},
        {"1e308 * 10 <=> NULL", "FAULT"},        {"if(1e308 * 10, 1, 2)", "FAULT"},
        {"concat_ws(',', 1e308 * 10)", "FAULT"}, {"if(true, 1, 1e308 * 10)", "1"},
        {"false AND 1e308 * 10", "0"},           {0},
    };

    (void)state;
    check(EXAMPLES);
}

static void test_logic(void **state)
{
    static const struct example EXAMPLES[] = {
        {"NULL AND false", "0"},
        {"cast('200.0.0.1' AS IPV4) > '9.0.0.1'", "1"},
        {"upper(cast('0::a' AS IPV6))", "::A"},
        {"cast(cast('10.0.0.1' AS IPV4) AS IPV6)", "::ffff:10.0.0.1"},
        {"cast(cast('::ffff:200.0.0.1' AS IPV6) AS IPV4)", "200.0.0.1"},
        {"cast(cast('::1' AS IPV6) AS IPV4)", "NULL"},
        {"NULL OR false", "NULL"},
        {"NULL IS NOT TRUE", "1"},
        {"1 NOT IN (2, NULL)", "NULL"},
        {"'a' IN (NULL, 'a')", "1"},
        {"NOT 2 BETWEEN 1 AND 3 AND true", "0"},
        {"CASE 2 WHEN 1 THEN 1.25 WHEN 2 THEN 7 END", "7.00"},
        {"greatest('9', 10)", "10"},
        {0},
    };

    (void)state;
    check(EXAMPLES);
}

static void test_strings(void **state)
{
    static const struct example EXAMPLES[] = {
        {"substr('häßlich', -6, 2)", "äß"},
        {"cast('häß' AS CHAR(2))", "hä"},
        {"lower('ÉCOLE İȺ Ж')", "école iⱥ ж"},
        {"upper('straße ıς')", "STRAßE IΣ"},
        {"'École' REGEXP '^[[:upper:]]\\\\w+$' AND 'éa' NOT REGEXP '\\\\ba'", "1"},
        {"cast(123 AS CHAR)", "123"},
        {"'ä%' LIKE '_\\%'", "1"},
        {"'aäbäö' LIKE '%äö' AND 'abac' LIKE '%a_' AND 'xab' LIKE '%_b' AND 'xy%' LIKE '%\\%'",
         "1"},
        {"'aäbä' LIKE '%ö%' OR 'abab' LIKE '%a' OR 'abc' LIKE '%d%' OR 'a' LIKE '%\\%'", "0"},
        {"split_part('a,b,c', ',', -1)", "c"},
        {"split_part('a,b', ',', 3)", "NULL"},
        {"trim('xxaxx', 'x')", "a"},
        {"starts_with('ab', 'a') AND ends_with('ab', 'b')", "1"},
        {"from_base64('/w==')", "NULL"},
        {"regexp_extract('id=42', '=(\\\\d+)', 1)", "42"},
        {"regexp_replace('äbc', '(b*)', '<\\\\1>')", "<>ä<b>c<>"},
        {0},
    };

    (void)state;
    check(EXAMPLES);
}

static void test_times(void **state)
{
    static const struct example EXAMPLES[] = {
        {"now(3)", "2023-11-14 22:13:20.123"},
        {"current_date", "2023-11-14"},
        {"unix_timestamp()", "1700000000"},
        {"unix_timestamp('02/01/1970', '%d/%m/%Y')", "86400"},
        {"from_unixtime(86400, 'yyyyMMdd')", "19700102"},
        {"from_millisecond(1500)", "1970-01-01 00:00:01.500"},
        {"date_add('2024-01-31', INTERVAL 1 MONTH)", "2024-02-29"},
        {"date_trunc('2024-03-03 10:00:00', 'week')", "2024-02-26 00:00:00"},
        {"date_trunc('2024-06-03', 'quarter')", "2024-04-01"},
        {"'2024-01-02' + INTERVAL 1.5 SECOND", "2024-01-02 00:00:01.5"},
        {"seconds_sub('2024-01-02', '0.25')", "2024-01-01 23:59:59.75"},
        {"concat(seconds_add('2024-01-02', 2e0))", "2024-01-02 00:00:02"},
        {"hour('2024-1-2 3')", "3"},
        {"concat_ws(' ', hour('14:05:09'), minute('14:05'), second('2:05:09 PM'))", "14 5 9"},
        {"microsecond('14:05:09') + microsecond('14:05:09.25')", "250000"},
        {"hour('14')", "NULL"},
        {"concat_ws(' ', hour('24:00'), hour('-838:59:59'), minute('100:05:09'))", "24 838 5"},
        {"second('-1:02:03') + microsecond('-25:00:00.5')", "500003"},
        {"concat_ws(' ', time_to_sec('-0:0:1'), time_to_sec('100:05:09'))", "-1 360309"},
        {"coalesce(hour('839:00'), hour('25:60'), hour('-:1'), hour('25:00 PM'))", "NULL"},
        {"from_unixtime('1700000000.250')", "2023-11-14 22:13:20.250"},
        {"from_unixtime(1700000000250 / 1000, '%s.%f')", "20.250000"},
        {"from_unixtime(1700000000000 / 1000) + INTERVAL 1 HOUR", "2023-11-14 23:13:20"},
        {"unix_timestamp('1970-01-01 00:00:01.25')", "1.25"},
        {"from_unixtime(unix_timestamp('1969-12-31 23:59:58.5'))", "1969-12-31 23:59:58.5"},
        {"cast(timestamp('2024-12-31 23:59:59.95') AS DATETIME(1))", "2025-01-01 00:00:00.0"},
        {"cast('2025-03-31T20:00:00-08:00' AS DATE)", "2025-03-31"},
        {"timestamp('24-1-2T3:4')", "2024-01-02 03:04:00"},
        {"timestamp('2024-01-02 03:04:05,678')", "2024-01-02 03:04:05.678"},
        {"hours_diff('2024-01-02', '2024-01-01 00:30:00')", "23"},
        {"str_to_date('30 Feb 2024', '%d %b %Y')", "NULL"},
        {"convert_tz('2024-10-27 02:30:00', 'Europe/Berlin', 'UTC')", "2024-10-27 00:30:00"},
        {"convert_tz('2024-10-27 03:30:00', 'Europe/Berlin', 'UTC')", "2024-10-27 02:30:00"},
        {0},
    };

    (void)state;
    check(EXAMPLES);
}

static void test_json(void **state)
{
    static const struct example EXAMPLES[] = {
        {"json_extract('{\"a\":[\"x\"]}', '$.a[0]')", "\"x\""},
        {"get_json_string('{\"a\":\"x\"}', '$.a')", "x"},
        {"json_extract_bigint('[-9007199254740993]', '$[0]')", "-9007199254740993"},
        {"json_extract_double('[1.5]', '$[0]')", "1.5"},
        {"json_extract_bool('[true]', '$[0]')", "1"},
        {"json_extract_isnull('[null]', '$[0]')", "1"},
        {"json_exists_path('{}', '$.a')", "0"},
        {"json_unquote(json_quote('a'))", "a"},
        {"json_length('[1,2]')", "2"},
        {"cast(json_extract('[\"ann\"]', '$[0]') AS STRING)", "ann"},
        {"cast(json_extract('[\"12\"]', '$[0]') AS INT)", "12"},
        {"cast(json_extract('[true]', '$[0]') AS INT)", "1"},
        {"cast(json_extract('[true]', '$[0]') AS STRING)", "true"},
        {"cast(json_extract('[null]', '$[0]') AS STRING)", "NULL"},
        {"coalesce(json_parse('\"a\"'), '{}')", "\"a\""},
        {"json_parse('\"1.10\"') = '1.1'", "0"},
        {"json_parse('{\"a\":1,\"b\":2}') = '{\"b\": 2.0, \"a\": 1}'", "1"},
        {"json_parse('\"9\"') = 9 AND json_parse('\"9\"') != json_parse('9')", "1"},
        {"json_parse('true') = true AND json_parse('true') = cast(true AS JSON)", "1"},
        {"json_parse('1.00000000000000000001') > 1", "1"},
        {"json_parse('0.10000000000000001') = 0.1e0", "1"},
        {"json_parse('null') <=> NULL", "0"},
        {"json_extract('{}', '$.a') IN ('a', NULL)", "NULL"},
        {"field(json_parse('\"b\"'), 'a', 'b')", "2"},
        {"json_parse('\"2024-01-02\"') = DATE '2024-01-02'", "1"},
        {"json_parse(concat(repeat('[', 200), repeat(']', 200))) = 1", "FAULT"},
        {"json_extract_int('{', '$.a')", "NULL"},
        {0},
    };

    (void)state;
    check(EXAMPLES);
}

static void test_nested_values(void **state)
{
    (void)state;
    check((struct example[]){
        {"[1, 2.5, NULL]", "[1.0,2.5,null]"},
        {"['a\"', 'null', '[1]', '']", "[\"a\\\"\",\"null\",\"[1]\",\"\"]"},
        {"[[], [DATE '2024-1-2'], NULL]", "[[],[\"2024-01-02\"],null]"},
        {"{'a': 1, 'b': 2, 'a': 3}", "{\"b\":2,\"a\":3}"},
        {"{1, 'x', [true]}", "{\"col1\":1,\"col2\":\"x\",\"col3\":[1]}"},
        {"concat([], {})", "[]{}"},
        {"{NULL: 1}", "NULL"},
        {"[9, 10][1] < [9, 10][2]", "1"},
        {"-[1, 2, 3][-1]", "-3"},
        {"coalesce([1][0], [1][2], [1][-2], [NULL][1], [][1], 7)", "7"},
        {"[1, 2][1.5]", "FAULT"},
        {"[[1], [2.5]][1][1]", "1.0"},
        {"{1.5: 'a', 2: 'b'}[2]", "b"},
        {"{'k': {'n': [4, 5]}}['k']['n'][2] + 1", "6"},
        {"named_struct('a', 1, 'b', [2])['B'][1] + {5, 6}[2]", "8"},
        {"[1.5] = [1.50] AND [1] IN ([2], [1.0])", "1"},
        {"coalesce(NULL, [1], [2.5])[1]", "1.0"},
        {"size([1, NULL]) + map_size({1: 1, 1: 2})", "3"},
        {"concat(array_contains([1.5, NULL], 1.50), array_contains(['a', NULL], ''))", "10"},
        {"map_contains_key({'a': NULL}, 'a')", "1"},
        {"[9223372036854775807 + 1]", "FAULT"},
        {"[1, [2]]", "the elements of this array have no common type that an element can have; "
                     "CAST them"},
        {"{1, 2}['x']", "the STRUCT has no field 'x'"},
        {"named_struct('a', 1, 'A', 2)", "field 'A' is named twice"},
        {"[struct([1])[1]] = [[1.0]]", "1"},
        {"map(1)", "function 'map' takes pairs of arguments"},
        {"[[[[[[[[[[1]]]]]]]]]]", "a nested value has at most 9 levels and 4096 element types"},
        {"'{\"a\": \"x\"}'->'$.a'", "\"x\""},
        {"'{\"a\": \"x\"}'->>'$.a' = 'x'", "1"},
        {0}});
}

/* test_expressions_mariadb.py compares the values of these forms with MariaDB's. */
static void test_special_syntax(void **state)
{
    (void)state;
    check((struct example[]){
        {"extract(YEAR FROM '2024-03-01')", "2024"},
        {"timestampdiff(MONTH, '2024-01-31', '2024-02-29')", "0"},
        {"trim(LEADING 'x' FROM convert(concat('x', 1), CHAR))", "1"},
        {"'10%' LIKE '10/%' ESCAPE '/' AND '100' NOT LIKE '10/%' ESCAPE '/'", "1"},
        {"(1, 2) IN ((2, 1), (1, 2)) AND (1, 3) > (1, 2)", "1"},
        {"utc_timestamp()", "2023-11-14 22:13:20"},
        {"(1, 2) + 1", "a row such as (a, b) can only be compared with rows"},
        {"`from` + separator + using + escape", "unknown column 'from'"},
        {0}});
}

static void test_errors(void **state)
{
    static const struct example EXAMPLES[] = {
        {"1 +", "line 1, column 4: expected an expression, found the end of the statement"},
        {"(1 2)", "line 1, column 4: expected an operator or ')', found '2'"},
        {"end + date", "unknown column 'end'"},
        {"nope(1)", "unknown function 'nope'"},
        {"abs(1, 2)", "function 'abs' does not take 2 arguments"},
        {"hll_hash(1)", "function 'hll_hash' is not supported: there are no BITMAP or HLL columns"},
        {"now() > '2024-13-01'", "'2024-13-01' is not a valid date"},
        {"round(1, NULL)", "argument 2 of round must be a constant other than NULL"},
        {0},
    };

    (void)state;
    check(EXAMPLES);
}

static void assert_prints_as_itself(const char *source)
{
    struct sql_tree tree, again;
    struct buf text = BUF_INIT;

    assert_int_equal(sql_parse_expression(source, NULL, &tree, NULL), 0);
    sql_print(tree.root, NULL, NULL, &text);
    if (sql_parse_expression(buf_cstr(&text), NULL, &again, NULL) != 0 ||
        !sql_node_equal(tree.root, again.root))
        fail_msg("%s prints as %s", source, buf_cstr(&text));
    sql_tree_close(&tree);
    sql_tree_close(&again);
    buf_close(&text);
}

static void test_printing_keeps_the_tree(void **state)
{
    static const char *const NAMES[] = {
        "true) OR (abs", "+ 1 OR", "+",    "~",  "<=>",  "&&",       "",     "a``b", "1e5", "in",
        "not",           "case",   "null", "or", "date", "count(*)", "cast", "end",  "#",   "ä"};
    static const char *const ARGUMENTS[] = {"", "a", "a, NOT b", "1, 2, 3", "1, 2, 3, 4"};
    struct buf text = BUF_INIT;

    (void)state;
    for (size_t i = 0; i < sizeof NAMES / sizeof *NAMES; i++) {
        for (size_t j = 0; j < sizeof ARGUMENTS / sizeof *ARGUMENTS; j++) {
            buf_clear(&text);
            buf_printf(&text, "x = `%s`(%s) + 1", NAMES[i], ARGUMENTS[j]);
            assert_prints_as_itself(buf_cstr(&text));
        }
    }
    assert_prints_as_itself("a + INTERVAL 1 `) OR (day` > count(*) + length('\\\\%')");
    buf_clear(&text);
    for (int i = 0; i < 70; i++) /* printed with more parentheses */
        buf_append_str(&text, "a OR 1 IN (1, ");
    for (int i = 0; i <= 70; i++)
        buf_append_str(&text, i == 0 ? "a" : ")");
    assert_prints_as_itself(buf_cstr(&text));
    buf_close(&text);
}

static void test_limits(void **state)
{
    static const char *const REPEATED[][2] = {
        {"+1", "too deeply"}, {"+(1", "too deeply"}, {" BETWEEN 1 AND 2", "terms"}};

    (void)state;
    for (size_t i = 0; i < sizeof REPEATED / sizeof REPEATED[0]; i++) {
        struct buf text = BUF_INIT;
        buf_append_str(&text, "1");
        for (int n = 0; n < 1000; n++)
            buf_append_str(&text, REPEATED[i][0]);
        assert_non_null(strstr(evaluate(buf_cstr(&text), 1), REPEATED[i][1]));
        buf_close(&text);
    }
    assert_non_null(strstr(evaluate("repeat('a', 100000)", 8192), "256 MiB"));

    struct buf sum = BUF_INIT;
    buf_append_str(&sum, "0");
    for (int n = 0; n < 8; n++)
        buf_printf(&sum, " + instr(repeat('a', 1000000), '%d')", n);
    assert_string_equal(evaluate(buf_cstr(&sum), 1), "0");
    buf_append_str(&sum, " + length(repeat('a', 1000000))");
    assert_non_null(strstr(evaluate(buf_cstr(&sum), 1), "8 MiB of text"));
    buf_close(&sum);
}

static void test_cost_of_patterns(void **state)
{
    /* Ways to write a wide caseless range: a prefix, and a part that is repeated in a class. */
    static const char *const WIDE[][2] = {{"(?i)", "\U00020000-\U0010FFFF"},
                                          {"(?s-mx)(?^i)", "a-\\\\x{0010ffff}"},
                                          {"(?xxi)", "a- \\\\o{4177777}"},
                                          {"(?i)", "a-\\\\E\\\\N{U+10FFFF}"},
                                          {"(?i)", "\\\\Qa\\\\E-\\\\Q\U0010FFFF\\\\E"}};
    struct buf text = BUF_INIT;

    (void)state;
    for (size_t i = 0; i < sizeof WIDE / sizeof WIDE[0]; i++) {
        for (int count = 1; count <= 100; count += 99) {
            buf_clear(&text);
            buf_printf(&text, "'!' REGEXP concat('%s[', repeat('%s', %d), ']')", WIDE[i][0],
                       WIDE[i][1], count);
            assert_non_null(
                strstr(evaluate(buf_cstr(&text), 1), count == 1 ? "0" : "too long to compile"));
        }
    }
    assert_string_equal(evaluate("'b' REGEXP concat('[', repeat('a-\U0010FFFF', 1000), ']')", 1),
                        "1");
    assert_string_equal(evaluate("'B' REGEXP concat('(?i)[', repeat('a-z', 1000), ']')", 1), "1");
    assert_non_null(strstr(evaluate("'' REGEXP repeat('(?#)', 9000)", 1), "longer than"));

    /* The limit is on the sum. This one is cheap to compile, but the estimate cannot know that. */
    buf_clear(&text);
    for (int n = 1; n <= 2; n++) {
        buf_printf(&text, "%s'' REGEXP concat('(?i)\U0010FFFF', repeat('-', 40), %d)",
                   n > 1 ? " OR " : "", n);
        assert_non_null(strstr(evaluate(buf_cstr(&text), 1), n == 1 ? "0" : "too long to compile"));
    }
    buf_close(&text);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_numbers),
        cmocka_unit_test(test_overflow),
        cmocka_unit_test(test_faults_are_not_null),
        cmocka_unit_test(test_logic),
        cmocka_unit_test(test_strings),
        cmocka_unit_test(test_times),
        cmocka_unit_test(test_json),
        cmocka_unit_test(test_nested_values),
        cmocka_unit_test(test_special_syntax),
        cmocka_unit_test(test_errors),
        cmocka_unit_test(test_printing_keeps_the_tree),
        cmocka_unit_test(test_limits),
        cmocka_unit_test(test_cost_of_patterns),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
