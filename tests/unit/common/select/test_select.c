/* SPDX-License-Identifier: Apache-2.0 */
/* The SELECT language over tables in memory. t has five rows; big has k = 0..99999, shuffled. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "common/select/result_encoder.h"

#define NINES "99999999999999999999999999999999999999"

enum { COLUMNS = 6, ROWS = 5, BIG_ROWS = 100000 };
static const struct dml_column TYPES[COLUMNS] = {
    {"k", {.kind = TYPE_INT}},    {"s", {.kind = TYPE_STRING}},  {"p", {TYPE_DECIMAL, 5, 2, 0}},
    {"f", {.kind = TYPE_DOUBLE}}, {"date", {.kind = TYPE_DATE}}, {"w", {TYPE_DECIMAL, 38, 0, 0}}};
static const char *const CELLS[ROWS][COLUMNS] = {
    {"1", "a", "0.10", "0", "2020-01-01", NINES},
    {"2", "b", "0.20", "-0", "2020-01-02", NINES},
    {"3", "a", NULL, "nan", NULL, NINES},
    {"4", NULL, "0.20", "-1.5", "2021-01-01", ("-" NINES)},
    {"5", "", "-3", NULL, "2020-01-01", ("-" NINES)}};
static struct vector small[COLUMNS], big;
static struct sql_variable variables[] = {{"autocommit", "1", true}, {"user()", "root", false}};
static struct sql_session session = {.db = "d", .variable_count = 2, .variables = variables};
static struct memory_budget memory = {
    .limit = 64 << 20, .holders = "statements", .advice = "advice"};
static struct buf result, heading;
static uint32_t table_count;

static int set_up(void **state)
{
    (void)state;
    for (int c = 0; c < COLUMNS; c++) {
        vector_init(&small[c], TYPES[c].type);
        for (int row = 0; row < ROWS; row++) {
            const char *text = CELLS[row][c];
            union type_value value;

            if (text == NULL)
                vector_append_null(&small[c]);
            else if (small[c].width == 0)
                vector_append_bytes(&small[c], text, strlen(text));
            else if (type_parse(TYPES[c].type, text, strlen(text), NULL, &value) == TYPE_PARSED)
                vector_append_fixed(&small[c], &value);
        }
        assert_int_equal(small[c].rows, ROWS);
    }
    vector_init(&big, TYPES[0].type);
    for (int32_t i = 0; i < BIG_ROWS; i++)
        vector_append_fixed(&big, &(int32_t){i * 7919 % BIG_ROWS});
    return 0;
}

/* Returns the rows, with ' for ", or the error message. */
static const char *run(const char *text)
{
    struct dml_context ctx = {.session = &session, .memory = &memory};
    struct result_encoder encoder = {.ctx = &ctx};
    const struct dml_output output = result_encoder_output(&encoder);
    struct dml_table tables[DML_TABLES_MAX] = {{0}};
    struct dml_statement statement;

    dml_parse(&ctx, slice_str(text), &statement);
    table_count = statement.table_count;
    for (uint32_t i = 0; i < table_count; i++) {
        const struct vector *vectors = strcmp(statement.tables[i].table, "big") == 0 ? &big : small;
        tables[i] = (struct dml_table){.column_count = vectors == small ? COLUMNS : 1,
                                       .columns = TYPES,
                                       .vectors = vectors,
                                       .rows = vectors->rows};
    }
    buf_clear(&result);
    buf_clear(&heading);
    dml_enter(&ctx);
    if (ctx.err == 0)
        dml_run_query(&ctx, &statement, tables, &output);
    memory_account_enter(NULL);
    if (ctx.err != 0)
        buf_append_str(&result, ctx.msg.text);
    for (size_t i = session.encoding == SQL_ROWS_JSON; ctx.err == 0 && i < encoder.rows.len; i++)
        buf_append_u8(&result, encoder.rows.data[i] == '"' ? '\'' : encoder.rows.data[i]);
    for (uint32_t i = 0; i < encoder.column_count; i++) {
        const struct sql_column *c = &encoder.columns[i];
        buf_printf(&heading, "%s%s:", i > 0 ? " " : "", c->name);
        type_print_name((struct column_type){c->kind, c->precision, c->scale, c->length}, &heading);
    }
    result_encoder_close(&encoder);
    dml_statement_close(&statement);
    dml_context_close(&ctx);
    assert_int_equal(atomic_load(&memory.used), 0);
    return buf_cstr(&result);
}

#define GIVES(text, rows) assert_string_equal(run(text), rows)

static void fails(const char *text, const char *message)
{
    if (strstr(run(text), message) == NULL)
        fail_msg("%s: expected \"%s\", got \"%.200s\"", text, message, buf_cstr(&result));
}

static void test_names(void **state)
{
    (void)state;
    GIVES("select d.t.k, t.date, K + 1 , s 'x y', date + interval 1 day next, 'q' from t limit 1",
          "[1,'2020-01-01',2,'a','2020-01-02','q']");
    assert_string_equal(buf_cstr(&heading),
                        "k:INT date:DATE K + 1:BIGINT x y:STRING next:DATE q:STRING");
    GIVES("select b.*, case k when 7 then 1 end end from big as b where b.k = 7;", "[7,1]");
    GIVES("/* c */ SELECT @@session.autocommit a, USER(), database() FROM DUAL", "[1,'root','d']");
    GIVES("select 1 where 1 = 0", "");
    GIVES("select -k as k from t order by k limit 1", "[-5]");
    GIVES("select -k as k from t order by t.k limit 1", "[-1]");
    GIVES("select k * 2 x from t where k > 1 having x < 8 order by -x", "[6],[4]");
    GIVES("select k % 2 k from t group by k having k > 3", "[0],[1]");
    fails("select t.k from t x", "unknown column 't.k'");
    fails("select e.t.k from t", "unknown column 't.k'");
    fails("select k x from t where x = 1", "unknown column 'x'");
    fails("select k x, s x from t order by x", "ambiguous");
    fails("select k from t order by 2", "positions are from 1 to 1");
    fails("select @@nothing", "unknown variable 'nothing'");
    fails("select *", "needs a table");
    fails("select k from t where k--1 = 2", "ambiguous");
}

static void test_refused_syntax(void **state)
{
    static const char *const ELSEWHERE[] = {"select 1 from t, t",
                                            "select 1 from t a left join t b on 1",
                                            "select 1 from t join t",
                                            "select 1 from (select 1) x",
                                            "select (select 1)",
                                            "select 1 from t where k in (select 1)",
                                            "select 1 from t where exists (select 1)",
                                            "with x as (select 1) select 2",
                                            "select sum(k) over () from t",
                                            "select 1 except select 1",
                                            "insert into t select 1"};

    (void)state;
    for (size_t i = 0; i < sizeof ELSEWHERE / sizeof ELSEWHERE[0]; i++)
        fails(ELSEWHERE[i], "DuckDB or Spark");
    fails("select k,\nfrom t", "line 2, column 1: expected an expression, found 'from'");
    fails("select 1; select 2", "expected the end of the statement");
    fails("select 'a' 'b'", "expected");
    fails("select s'41' from t", "prefixes");
    fails("select 1 limit 1 union all select 2", "parentheses");
    fails("select abs(distinct k) from t", "unknown function");
    fails("select 1 from t for time as of 'noon'", "needs a time");
    fails("select 1 from t for time as of null", "needs a time");
    fails("delete from t", "TRUNCATE");
    fails("delete from t where k = 1 limit 1", "found 'limit'");
    fails("insert into t values (1, 2), (3)", "expected 2 values");
}

static void test_aggregates(void **state)
{
    (void)state;
    GIVES("select count(*), count(p), sum(p), avg(p), avg(k), sum(k > 1) n from t",
          "[5,4,-2.50,-0.625000,3,4]");
    assert_string_equal(buf_cstr(&heading), "count(*):BIGINT count(p):BIGINT sum(p):DECIMAL(38,2) "
                                            "avg(p):DECIMAL(38,6) avg(k):DOUBLE n:BIGINT");
    GIVES("select min(s), max(s), min(f), max(f), max(date), min(w) < 0 from t",
          "['','b',-1.5,'nan','2021-01-01',1]");
    GIVES("select count(distinct f), count(distinct s, p), sum(distinct p) from t", "[3,3,-2.70]");
    GIVES("select count(*), sum(k), min(s), count(distinct k) from t where k > 9",
          "[0,null,null,0]");
    GIVES("select count(*) from t where k > 9 group by s", "");
    GIVES("select s, sum(k) from t group by s order by count(*) desc, 1",
          "['a',4],[null,4],['',5],['b',2]");
    GIVES("select YEAR(date) + 1, max(k) m from t group by year(t.date) having m > 4", "[2021,5]");
    GIVES("select k % 9000 g, count(distinct k % 7), sum(k) from big group by g order by g limit "
          "8999, 5",
          "[8999,7,593989]");
    fails("select k, count(*) from t", "'k' must be in GROUP BY");
    fails("select * from t group by k", "'s' must be in GROUP BY");
    fails("select 1 from t where sum(k) > 1", "use HAVING");
    fails("select sum(max(k)) from t", "another aggregate");
    fails("select count(*) from t group by 1", "not allowed in GROUP BY");
    fails("select sum(s) from t", "takes a number");
    fails("select sum(*) from t", "takes one argument");
}

static void test_overflow_is_an_error(void **state)
{
    (void)state;
    GIVES("select sum(w) from t", "[" NINES "]");
    fails("select sum(w) from t where k <= 3", "out of range"); /* wraps to 38 digits */
    fails("select sum(if(k = 1, w, 1)) from t", "out of range");
    fails("select avg(w) from t", "out of range");
    fails("select sum(9223372036854775807) from t", "LARGEINT");
    fails("select count(cast(k * 100 as tinyint)) from t", "out of range");
    GIVES("select cast(k * 100 as tinyint) from t where k = 1", "[100]");
}

static void test_order_and_limit(void **state)
{
    (void)state;
    GIVES("select k from t order by p desc, s nulls last", "[2],[4],[1],[5],[3]");
    GIVES("select k from t order by f desc nulls first", "[5],[3],[1],[2],[4]");
    GIVES("select distinct s from t order by upper(s) limit 2 offset 1", "[''],['a']");
    GIVES("select k from t order by k limit 4, 18446744073709551615", "[5]");
    GIVES("select k from t order by k limit 0", "");
    GIVES("select k from big limit 8191, 2", "[64529],[72448]");
    GIVES("select distinct k div 2 from big order by 1 limit 49999, 9", "[49999]");
    fails("select distinct s from t order by k", "only selected columns");
    session.select_limit = 1;
    GIVES("select k from t union all select 9", "[1]");
    GIVES("select k from t limit 2", "[1],[2]");
    GIVES("(select k from t limit 2)", "[1],[2]");
    session.select_limit = 0;
}

/* How many calls fit into one statement. The first argument is added. */
static unsigned calls_that_fit(const char *function, const char *arguments)
{
    struct buf text = BUF_INIT;
    unsigned count = 0;

    buf_append_str(&text, "select 1 from t where k < 0");
    for (; run(buf_cstr(&text))[0] == 0; count++)
        buf_printf(&text, " and %s(s, %s) is null", function, arguments);
    assert_non_null(strstr(buf_cstr(&result), "more; advice"));
    buf_close(&text);
    return count - 1;
}

static void test_memory_is_bounded(void **state)
{
    (void)state;
    memory.limit = 768 << 10;
    GIVES("select k from big order by k desc limit 100, 2", "[99899],[99898]");
    fails("select k from big order by k desc", "more; advice");
    fails("select count(distinct k) from big", "more; advice");
    fails("select count(*) from big group by k", "more; advice");
    fails("select repeat('x', 1000) from big", "more; advice");
    /* Memory of libraries: parsed JSON, and the frames of a match. */
    GIVES("select length(concat('[', repeat('1,', 50000), '1]'))", "[100003]");
    fails("select json_valid(concat('[', repeat('1,', 50000), '1]'))", "more; advice");
    fails("select length(cast(concat('[', repeat('1,', 50000), '1]') as json))", "more; advice");
    fails("select repeat('ab', 3000) regexp '^(a|b)*$'", "more; advice");
    /* Memory of each call: compiled patterns, zones and paths. */
    assert_true(calls_that_fit("regexp_replace", "'(abcdefgh){500}', ''") < 30);
    assert_true(calls_that_fit("convert_tz", "'Europe/London', 'America/Chicago'") <
                calls_that_fit("convert_tz", "'+01:00', '+02:00'") * 3 / 4);
    assert_true(calls_that_fit("json_length", "rpad('$.', 15000, 'k')") <
                calls_that_fit("instr", "rpad('$.', 15000, 'k')") * 3 / 4);
    memory.limit = 64 << 20;
}

static void test_union(void **state)
{
    (void)state;
    GIVES("select null a, 1 b union all select date, p from t where k = 1 order by b",
          "['2020-01-01',0.10],[null,1.00]");
    assert_string_equal(buf_cstr(&heading), "a:DATE b:DECIMAL(5,2)");
    GIVES("(select k from t order by k desc limit 2) union all (select 'x') limit 1, 5",
          "['4'],['x']");
    GIVES("select 1 union all select 1 union select 1.0 union select 2", "[1.0],[2.0]");
    fails("select 1 union all select 1, 2", "same number");
    run("select k from t union all select k from d.t x union all select k from t for version as of "
        "1");
    assert_int_equal(table_count, 2);
}

/* A constant on the right takes the fast path, and one on the left does not. */
static void test_comparisons_with_constants(void **state)
{
    static const char *const OPERATORS[][2] = {{"<", ">"},   {"<=", ">="}, {"=", "="},
                                               {"!=", "!="}, {">", "<"},   {">=", "<="}};
    static const char *const OPERANDS[][2] = {{"k", "3"},
                                              {"k", "2.5"},
                                              {"k", "4294967299"},
                                              {"k", "null"},
                                              {"p", "0.2"},
                                              {"p", "0.201"},
                                              {"p", "-3"},
                                              {"f", "0"},
                                              {"f", "cast('nan' as double)"},
                                              {"s", "'a'"},
                                              {"s", "''"},
                                              {"w", NINES},
                                              {"date", "'2020-01-02'"},
                                              {"date", "'2020-01-01 01:00:00'"},
                                              {"(p > 0)", "true"},
                                              {"cast(k as smallint)", "2"}};
    char text[256];

    (void)state;
    for (size_t i = 0; i < sizeof OPERANDS / sizeof OPERANDS[0]; i++) {
        for (size_t o = 0; o < sizeof OPERATORS / sizeof OPERATORS[0]; o++) {
            snprintf(text, sizeof text, "select sum((%s %s %s) <=> (%s %s %s)) from t",
                     OPERANDS[i][0], OPERATORS[o][0], OPERANDS[i][1], OPERANDS[i][1],
                     OPERATORS[o][1], OPERANDS[i][0]);
            GIVES(text, "[5]");
        }
    }
    GIVES("select p > 0 and s = 'a', p > 0 or s = 'b', p > 0 and k = 1 from t",
          "[1,1,1],[0,1,0],[null,null,0],[null,1,0],[0,0,0]");
}

static void test_mysql_rows(void **state)
{
    (void)state;
    session.encoding = SQL_ROWS_MYSQL;
    assert_memory_equal(run("select 'x', null, ''"), "\x04\0\0\0\x01x\xfb\0", 8);
    assert_memory_equal(run("select repeat('x', 251)"), "\xfe\0\0\0\xfc\xfb\0x", 8);
    assert_memory_equal(run("select repeat('x', 65536)"), "\x04\0\x01\0\xfd\0\0\x01x", 9);
    session.encoding = SQL_ROWS_JSON;
}

static void test_repeated_local_time_is_the_first(void **state)
{
    const struct sql_session berlin = {.db = "d", .time_zone = "Europe/Berlin"};
    struct dml_context ctx = {.session = &berlin, .memory = &memory};
    struct dml_statement statement;

    (void)state;
    assert_true(dml_context_open(&ctx));
    dml_parse(&ctx, slice_str("select k from t for time as of '2024-10-27 02:30:00'"), &statement);
    assert_int_equal(ctx.err, 0);
    assert_int_equal(statement.tables[0].bound.value, 1729989000000000); /* 00:30 UTC */
    dml_statement_close(&statement);
    dml_context_close(&ctx);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_names),
                                       cmocka_unit_test(test_refused_syntax),
                                       cmocka_unit_test(test_aggregates),
                                       cmocka_unit_test(test_overflow_is_an_error),
                                       cmocka_unit_test(test_order_and_limit),
                                       cmocka_unit_test(test_memory_is_bounded),
                                       cmocka_unit_test(test_union),
                                       cmocka_unit_test(test_comparisons_with_constants),
                                       cmocka_unit_test(test_mysql_rows),
                                       cmocka_unit_test(test_repeated_local_time_is_the_first)};

    return cmocka_run_group_tests(tests, set_up, NULL);
}
