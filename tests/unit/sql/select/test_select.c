/* SPDX-License-Identifier: Apache-2.0 */
/* The SELECT language over tables in memory. t has five rows; big has k = 0..99999, shuffled;
 * many has the first rows of big. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "sql/expr/sql_print.h"
#include "sql/select/result_encoder.h"

#define NINES "99999999999999999999999999999999999999"

enum { COLUMNS = 6, ROWS = 5, BIG_ROWS = 100000, MANY_ROWS = 2000 };
static const struct sql_source_column TYPES[COLUMNS] = {
    {.name = "k", .type = {.kind = TYPE_INT}},
    {.name = "s", .type = {.kind = TYPE_STRING}},
    {.name = "p", .type = {TYPE_DECIMAL, 5, 2, 0}},
    {.name = "f", .type = {.kind = TYPE_DOUBLE}},
    {.name = "date", .type = {.kind = TYPE_DATE}},
    {.name = "w", .type = {TYPE_DECIMAL, 38, 0, 0}}};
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
static bool is_dry_run;
static uint64_t deadline_ms;
static struct buf parsed_condition, condition; /* the outermost WHERE before and after the run */
static struct buf scans;                       /* what the table `stored` was asked for */

static void scan_stored(void *data, const struct sql_scan *scan)
{
    (void)data;
    buf_append_str(&scans, "<");
    for (uint32_t i = 0; i < scan->column_count; i++)
        buf_printf(&scans, "%s ", TYPES[scan->columns[i]].name);
    if (scan->limit != SQL_NO_LIMIT)
        buf_printf(&scans, "limit %d ", (int)scan->limit);
    if (scan->select->where != NULL)
        sql_print(scan->select->where, NULL, NULL, &scans);
    buf_append_str(&scans, ">");
}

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

static void print_condition(const struct sql_statement *statement, struct buf *out)
{
    buf_clear(out);
    if (statement->selects != NULL && statement->selects->where != NULL)
        sql_print(statement->selects->where, NULL, NULL, out);
}

/* Returns the rows, with ' for ", or the error message. */
static const char *run(const char *text)
{
    struct sql_context ctx = {.session = &session,
                              .memory = &memory,
                              .deadline_ms = deadline_ms,
                              .is_dry_run = is_dry_run};
    struct result_encoder encoder = {.ctx = &ctx};
    const struct sql_output output = result_encoder_output(&encoder);
    struct sql_source_table tables[SQL_TABLES_MAX] = {{0}};
    struct sql_statement statement;

    sql_statement_parse(&ctx, slice_str(text), &statement);
    table_count = statement.table_count;
    for (uint32_t i = 0; i < table_count; i++) {
        const struct vector *vectors = strcmp(statement.tables[i].table, "big") == 0 ? &big : small;
        tables[i] = (struct sql_source_table){.column_count = vectors == small ? COLUMNS : 1,
                                              .columns = TYPES,
                                              .vectors = vectors,
                                              .rows = vectors->rows};
        if (strcmp(statement.tables[i].table, "many") == 0)
            tables[i] = (struct sql_source_table){
                .column_count = 1, .columns = TYPES, .vectors = &big, .rows = MANY_ROWS};
        if (strcmp(statement.tables[i].table, "stored") == 0)
            tables[i].scan = scan_stored;
    }
    buf_clear(&scans);
    buf_clear(&result);
    buf_clear(&heading);
    if (ctx.err == 0)
        print_condition(&statement, &parsed_condition);
    sql_enter(&ctx);
    if (ctx.err == 0)
        sql_run_query(&ctx, &statement, tables, &output);
    memory_account_enter(NULL);
    if (ctx.err == 0)
        print_condition(&statement, &condition);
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
    sql_statement_close(&statement);
    sql_context_close(&ctx);
    assert_int_equal(atomic_load(&memory.used), 0);
    return buf_cstr(&result);
}

#define GIVES(text, rows) assert_string_equal(run(text), rows)

static void fails(const char *text, const char *message)
{
    if (strstr(run(text), message) == NULL)
        fail_msg("%s: expected \"%s\", got \"%.200s\"", text, message, buf_cstr(&result));
}

static void test_statistics_and_concatenation(void **state)
{
    (void)state;
    fails("select group_concat(s separator X'ff') from t", "valid UTF-8");
    GIVES("select variance(k), var_samp(k), stddev(k * 0), median(p), percentile(k, 0.875) from t",
          "[2,2.5,0,0.15000000000000002,4.5]");
    GIVES("select var_pop(k + 1e15), stddev_samp(DISTINCT k > 9), any_value(k) from t",
          "[2,null,1]");
    GIVES("select k % 2, median(k), median(DISTINCT k DIV 50000) from big group by 1 order by 1",
          "[0,49999,0.5],[1,50000,0.5]");
    GIVES("select median(k), std(k), group_concat(s) from t where k > 9", "[null,null,null]");
    GIVES("select group_concat(s), group_concat(DISTINCT s ORDER BY s DESC SEPARATOR '; '), "
          "group_concat(k, s ORDER BY p DESC, k DESC SEPARATOR '') from t",
          "['a,b,a,','b; a; ','2b1a53a']");
    fails("select group_concat(k, 'xxxxxxxxxx' SEPARATOR ',') from big", "longer than 1 MiB");
    fails("select group_concat(s, '-') from t", "use SEPARATOR or concat");
    fails("select group_concat(DISTINCT s ORDER BY k) from t", "ordered only by its one argument");
    fails("select group_concat(*) from t", "takes the values to concatenate");
    fails("select percentile(k, 2) from t", "from 0 to 1");
    fails("select stddev(s) from t", "takes a number");
}

static void test_nested_values_have_no_order(void **state)
{
    (void)state;
    fails("select [9] < [10]", "cannot order");
    fails("select k from stored where [k] between [1] and [10]", "cannot order");
    fails("select greatest([9], [10])", "cannot order");
    fails("select k from t order by [k]", "cannot order");
    fails("select min([k]) from t", "cannot order");
    fails("select max([k]) from t", "cannot order");
    fails("select group_concat(k order by [k]) from t", "cannot order");
    GIVES("select [9] != [10], any_value([k]) is null, max(cast([k] as string)) from t",
          "[1,0,'[5]']");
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
    static const char *const ELSEWHERE[] = {
        "select 1 from t a full join t b on 1", "with recursive x as (select 1) select 2",
        "select sum(k) over () from t", "select 1 except select 1"};

    (void)state;
    for (size_t i = 0; i < sizeof ELSEWHERE / sizeof ELSEWHERE[0]; i++)
        fails(ELSEWHERE[i], "DuckDB or Spark");
    fails("delete from t where k in (select 1)", "list its values");
    fails("select k,\nfrom t", "line 2, column 1: expected an expression, found 'from'");
    fails("select 1; select 2", "expected the end of the statement");
    fails("select 'a' 'b'", "expected");
    fails("select s'41' from t", "prefixes");
    fails("select 1 limit 1 union all select 2", "parentheses");
    fails("select abs(distinct k) from t", "unknown function");
    fails("select 1 from t for time as of 'noon'", "needs a time");
    fails("select 1 from t for time as of null", "needs a time");
    fails("insert into t values (1, 2), (3", "expected ')'");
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

static void test_subqueries(void **state)
{
    (void)state;
    GIVES("select x.k, n from (select k, k * 2 n from t where k > 1) x where n < 8", "[2,4],[3,6]");
    GIVES("select * from (select k from t order by k desc limit 2) x where k < 5", "[4]");
    GIVES("select k from (select k, -k n from t order by n) x limit 1", "[5]");
    GIVES("select k from (select k, p from t order by 2 limit 2) x", "[3],[5]");
    GIVES("select k from (select k, -k n from t having n < -4) x", "[5]");
    GIVES("select count(*) from (select distinct s, date from t) x", "[5]");
    GIVES("select max(n) from (select s, count(*) n from t group by s) x where s = 'a'", "[2]");
    GIVES("select * from (select count(*) from t) x where 1 = 0", "");
    GIVES("select * from ((select 1 a) union (select 'x') order by 1 desc) x", "['x'],['1']");
    GIVES("select 1 union select 1 union all select 1", "[1],[1]");
    GIVES("with a(x) as (select k from t), t as (select x + 1 y from a) "
          "select * from t where y = 2 union all select k from d.t where k = 5",
          "[2],[5]");
    GIVES("select * from (with t as (select 9 k) select k from t) x union all select min(k) from t",
          "[9],[1]");
    GIVES("select sql_no_cache distinct s collate utf8mb4_bin from t use index (i) where binary s "
          ">= 'a'",
          "['a'],['b']");
    fails("select t.k from (select k from t) x", "unknown column 't.k'");
    fails("select t.* from (select k from t) x", "unknown column 't.*'");
    fails("select * from (select k, k from t) x", "duplicate column name 'k'");
    fails("with a(x, y) as (select 1) select * from a", "has 2 names");
    fails("with a as (select 1), a as (select 2) select 3", "twice");
    fails("select k from t for update", "cannot lock");
    fails("select k from t where k = 1 lock in share mode", "cannot lock");
    fails("select s collate utf8mb4_general_ci from t", "bytewise");
}

static void test_subqueries_in_expressions(void **state)
{
    (void)state;
    GIVES("select k, (select min(date) from t) from t where p = (select min(p) from t)",
          "[5,'2020-01-01']");
    GIVES("select k from t where s in (select s from t where k in (select 1 union select 5))",
          "[1],[3],[5]");
    GIVES("select k from t where s not in (select s from t where k > 3)", "");
    GIVES("select null in (select k from t where 0), count(*) not in (select 1 limit 0) from t",
          "[0,1]");
    GIVES("select exists (select * from t), not exists (select 1 from t where k > 9), (select k "
          "from t limit 0)",
          "[1,1,null]");
    GIVES("with w as (select k from t where k in (select k + 3 from t)) select * from w union all "
          "select * from w",
          "[4],[5],[4],[5]");
    run("select 1 from t where k in (select k from t) and p = (select 7)");
    assert_string_equal(buf_cstr(&condition), buf_cstr(&parsed_condition));
    fails("select json_parse(s) = '\"a\"' from t", "remove those quotes");
    fails("select 'a' in (select json_parse(k) from t)", "cannot mix text");
    fails("select greatest(json_parse(k), (select json_parse(10))) from t", "cannot order JSON");
    fails("select (select k from t)", "more than 1 row");
    fails("select (select 1, 2)", "1 column");
    fails("select (select 1 from big where k = a.k) from t a", "columns of an outer query");
    fails("select k from t T where exists (select 1 from t where t.k = T.k + 1)",
          "columns of an outer query");
}

#define SCANS(text, expected) assert_string_equal((run(text), buf_cstr(&scans)), expected)

static void test_pushdown(void **state)
{
    (void)state;
    SCANS(
        "select s from (select * from (select k a, s, p from stored where f > 0) x) y where a = 1",
        "<k s (`f` > 0) and (`k` = 1)>");
    /* Each tablet gets the list that literals would give. */
    SCANS("select k from (select * from stored) x where p in (select p from t where k != 3)",
          "<k p `p` in (cast('0.10' as DECIMAL(5,2)), 0.20, -3.00)>");
    SCANS("select k from stored where s in (select s from t where k < 3)",
          "<k `s` in (cast('a' as STRING), 'b')>");
    SCANS("select k from (select * from stored) x limit 3, 7", "<k limit 10 >");
    SCANS("select k from (select * from stored) x limit 0", "");
    SCANS("select k from (select * from stored limit 5) x where 1 = 0", "");
    SCANS("select count(*) from stored where k > 0 and 1 = 0", "<limit 0 (`k` > 0) and (1 = 0)>");
    SCANS("select k from (select k from stored limit 5) x where k = 1", "<k limit 5 >");
    SCANS("select k from (select k from stored) x where k * 9 = 1 limit 1", "<k >");
    SCANS("select 1 from (select k from stored union all select s from stored) x where k = '01'",
          "<k ><s `s` = '01'>");
    GIVES("with w (x, y) as (select 0, 0 union all select 1, 2) select * from w where y = 2",
          "[1,2]");
    fails("select 1 from t, (select k from stored) x", "DuckDB or Spark");
    is_dry_run = true;
    SCANS("select 1 from stored a left join stored b on a.s = b.s where a.s = 'x' and b.k is null",
          "<k s `s` = 'x'><s `s` = 'x'>");
    is_dry_run = false;
}

/* An IN of table `many` uses up the values that a statement may list, so that a later one gets a set. */
static void test_set_gives_the_results_of_a_list(void **state)
{
    static const char *const NUMBERS[] = {"k",
                                          "p",
                                          "f",
                                          "w",
                                          "p * 10",
                                          "cast(k as decimal(38, 30))",
                                          "cast(k as largeint)",
                                          "cast(p as float)",
                                          "cast(p as double)",
                                          "k > 2",
                                          "concat('0', k)",
                                          "2",
                                          "null",
                                          NULL};
    static const char *const TIMES[] = {"date", "cast(date as datetime(3))",
                                        "date + interval k hour", "cast(date as string)", NULL};
    static const char *const TEXTS[] = {"s", "upper(s)", "cast(s as varchar(1))", "'a'", NULL};
    static const char *const DOCUMENTS[] = {"json_parse(k)", "json_parse(p * 10)", "k", NULL};
    static const char *const *const FAMILIES[] = {NUMBERS, TIMES, TEXTS, DOCUMENTS};
    static const char *const ROWS_OF_SET[] = {"k < 3", "k > 1", "k > 9"};
    char in[256], text[512];

    (void)state;
    for (size_t f = 0; f < sizeof FAMILIES / sizeof FAMILIES[0]; f++) {
        for (const char *const *a = FAMILIES[f]; *a != NULL; a++) {
            for (const char *const *b = FAMILIES[f]; *b != NULL; b++) {
                snprintf(in, sizeof in, "(%s) in (select %s from t where %s) from t", *a, *b,
                         ROWS_OF_SET[(size_t)(a - FAMILIES[f] + b - FAMILIES[f]) % 5 / 2]);
                snprintf(text, sizeof text, "select true, %s", in);
                char *listed = strdup(run(text));
                snprintf(text, sizeof text, "select 0 in (select k from many), %s", in);
                if (listed[0] != '[' || strcmp(run(text), listed) != 0)
                    fail_msg("%s: the list gives %s, the set %s", in, listed, run(text));
                free(listed);
            }
        }
    }
}

static void test_large_sets(void **state)
{
    (void)state;
    GIVES("select count(*), min(k) from big where k not in (select k + 3 from big)", "[3,0]");
    GIVES("select k from t where k not in (select nullif(k + 3, 9) from big)", "");
    GIVES("select sum(k) in (select k * 5 from big), null in (select k from big) from t",
          "[1,null]");
    GIVES("select k from t where 7 in (select k from big) and k < 2", "[1]");
    GIVES("select count(*) from t where repeat(s, 999999) in (select repeat(s, 999999) from t)",
          "[4]");
    fails("select 1 in (select if(k = 77, 'x', k) from big)", "'x' is not a valid DOUBLE");
    fails("select 'a' in (select json_parse(k) from big)", "cannot mix text");
    fails("select 'a' in (select concat(k, repeat('x', 999)) from big)", "values of IN (query)");
    /* The table gets neither the set, nor a part that the set may guard, nor the limit. */
    SCANS("select s from stored where k in (select k from big) and p > 0 and k * k > 1 limit 1",
          "<k p s `p` > 0>");
    SCANS("select 1 from (select * from stored) x where 7 in (select k from big) or k = 1", "<k >");
}

static void test_query_of_a_precommit_refuses_losses(void **state)
{
    (void)state;
    GIVES("select k from t where s < 0 or \"s\" is null", "");
    fails("select k from t for transaction 'l' where s < 0", "column 's': 'a' is not a valid");
    session.precommit_txn = 1;
    fails("select k from t where cast(s as int) is null", "'a' is not a valid INT");
    fails("select k from t where k = 5 and s < 0", "'' is not a valid DOUBLE");
    fails("select k from t where k in (select s from t)", "'a' is not a valid number");
    fails("select k from t order by k / f", "'/' has no result for 1, 0");
    fails("select json_parse('[1]') < k from t", "'[1]' is not a number");
    fails("select k from stored where k = cast('x' as int)", "'x' is not a valid INT");
    fails("select k from stored where k > 0 and 1 / 0", "'/' has no result");
    fails("select k\nfrom t where \"s\" is null", "line 2, column 14: double quotes");
    GIVES("select '\"' as \"a\" from t where k = 1 /* \"b\" */", "['\\'']");

    GIVES("select k from t where s regexp '^[0-9]+$' and s < 0", "");
    GIVES("select k from t where s < 0 and s regexp '^[0-9]+$'", "");
    GIVES("select k from t where s not regexp '^[0-9]+$' or s < 0", "[1],[2],[3],[5]");
    GIVES("select sum(if(s regexp '^[0-9]+$', s + 0, k)), max(k / nullif(k - 1, 0)) from t",
          "[15,2]");
    GIVES("select json_parse('null') = k from t where k = 1", "[0]");
    SCANS("select 1 from (select * from stored) x where s regexp '^1' and s < 0 and f > 1",
          "<s f `f` > 1>");
    session.precommit_txn = 0;
}

static void test_joins(void **state)
{
    (void)state;
    GIVES("select a.k, b.k from t a join t b on a.s = b.s and a.k < b.k", "[1,3]");
    GIVES("select a.k, b.k from t a left join t b on a.p = b.p and b.k > 2 and a.k > 2 order by 1",
          "[1,null],[2,null],[3,null],[4,4],[5,5]");
    GIVES("select b.k from t a right join t b on a.s = b.s where a.k is null", "[4]");
    GIVES("select max(a.k), max(b.k), count(*) from t a, t b where a.k < b.k", "[4,5,10]");
    GIVES("select * from (select 1 a, 2 k) x right join (select 3 b, 4 k) y using (k)",
          "[4,3,null]");
    GIVES("select y.*, k from (select 1 a, 2 k) x natural join (select 3 b, 2 k) y", "[3,2,2]");
    GIVES("select a.k from t a join (t b join t c using (k)) on a.k = c.k + 3 order by k desc",
          "[5],[4]");
    GIVES("select count(*) from big a, big b, big c where a.k = b.k and c.k = b.k + 1", "[99999]");
    fails("select count(*) from big a, big b", "pairs of rows");
    fails("select k from t a, t b", "'k' is ambiguous");
    fails("select 1 from t, t", "not unique");
    fails("select 1 from t join big using (s)", "unknown column 's'");
    fails("select 1 from t a, t b join t c on a.k = c.k", "unknown column 'a.k'");
}

static void test_expansion_is_bounded(void **state)
{
    struct buf text = BUF_INIT;

    (void)state;
    buf_append_str(&text, "with w0 as (select 1 k)");
    for (int i = 0; i < 30; i++)
        buf_printf(&text, ", w%d as (select k from w%d union all select k from w%d)", i + 1, i, i);
    buf_append_str(&text, " select * from w30");
    fails(buf_cstr(&text), "name them less often");
    deadline_ms = 1;
    fails(buf_cstr(&text), "takes too long");
    deadline_ms = 0;
    for (int form = 0; form < 3; form++) {
        buf_clear(&text);
        buf_append_str(&text, "select 1 from t ");
        for (int i = 0; i < 1000; i++)
            buf_append_str(&text, form == 0 ? ", (t" : form == 1 ? ", (select 1 from t" : ", t");
        fails(buf_cstr(&text), "nested");
    }
    buf_close(&text);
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
    struct sql_context ctx = {.session = &berlin, .memory = &memory};
    struct sql_statement statement;

    (void)state;
    assert_true(sql_context_open(&ctx));
    sql_statement_parse(&ctx, slice_str("select k from t for time as of '2024-10-27 02:30:00'"),
                        &statement);
    assert_int_equal(ctx.err, 0);
    assert_int_equal(statement.tables[0].bound.value, 1729989000000000); /* 00:30 UTC */
    sql_statement_close(&statement);
    sql_context_close(&ctx);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_names),
                                       cmocka_unit_test(test_nested_values_have_no_order),
                                       cmocka_unit_test(test_statistics_and_concatenation),
                                       cmocka_unit_test(test_refused_syntax),
                                       cmocka_unit_test(test_aggregates),
                                       cmocka_unit_test(test_overflow_is_an_error),
                                       cmocka_unit_test(test_order_and_limit),
                                       cmocka_unit_test(test_memory_is_bounded),
                                       cmocka_unit_test(test_union),
                                       cmocka_unit_test(test_subqueries),
                                       cmocka_unit_test(test_subqueries_in_expressions),
                                       cmocka_unit_test(test_pushdown),
                                       cmocka_unit_test(test_set_gives_the_results_of_a_list),
                                       cmocka_unit_test(test_large_sets),
                                       cmocka_unit_test(test_query_of_a_precommit_refuses_losses),
                                       cmocka_unit_test(test_joins),
                                       cmocka_unit_test(test_expansion_is_bounded),
                                       cmocka_unit_test(test_comparisons_with_constants),
                                       cmocka_unit_test(test_mysql_rows),
                                       cmocka_unit_test(test_repeated_local_time_is_the_first)};

    return cmocka_run_group_tests(tests, set_up, NULL);
}
