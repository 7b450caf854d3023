/* SPDX-License-Identifier: Apache-2.0 */
/* Splitting the file of a LOAD DATA. test_sql_insert.py compares random files with MariaDB. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "sql/select/statement.h"

static bool print_rows(void *out, const struct vector *fields, uint32_t rows)
{
    for (uint32_t i = 0; i < 2 * rows; i++) {
        const struct slice value = vector_bytes(&fields[i % 2], i / 2);

        if (vector_is_null(&fields[i % 2], i / 2))
            buf_append_str(out, "null");
        else
            buf_printf(out, "[%.*s]", (int)value.len, (const char *)value.data);
    }
    return true;
}

static unsigned rejected;

static bool reject(void *out, const char *reason)
{
    (void)out;
    rejected += strncmp(reason, "line ", 5) == 0;
    return true;
}

/* With pieces of every size. */
static void check(const char *clauses, const char *text, const char *expected, unsigned bad)
{
    struct sql_context ctx = {.session = &(struct sql_session){.db = "d"}};
    struct sql_statement statement;
    struct buf sql = BUF_INIT;

    buf_printf(&sql, "load data local infile 'f' into table t %s", clauses);
    assert_true(sql_statement_parse(&ctx, buf_slice(&sql), &statement));
    for (size_t step = 1, len = strlen(text); step <= len; step++) {
        struct buf out = BUF_INIT;
        struct infile file = {.ctx = &ctx,
                              .format = &statement.insert.format,
                              .field_count = 2,
                              .rows = print_rows,
                              .reject = reject,
                              .data = &out};

        rejected = 0;
        for (size_t at = 0; at < len; at += step)
            assert_true(infile_add(&file, slice_of(text + at, step < len - at ? step : len - at)));
        assert_true(infile_add(&file, slice_str("")));
        assert_string_equal(buf_cstr(&out), expected);
        assert_int_equal(rejected, bad);
        infile_close(&file);
        buf_close(&out);
    }
    sql_statement_close(&statement);
    buf_close(&sql);
}

static void test_formats(void **state)
{
    (void)state;
    check("", "\xef\xbb\xbfx\t\\N\n\n\\\\N\ta\\\tb\\\nc\\n\nNULL\t\\",
          "[x]null[\\N][a\tb\nc\n][NULL][\\]", 0);
    check("", "1\n1\t2\t\n1\t2\t3\n\t\r\n", "[1][2][][\r]", 2);
    check("fields terminated by ',' enclosed by '\"'", "NULL,\"NULL\"\n\"a\"\"b\"c,\n\",x\"\n1,\"2",
          "null[NULL][a\"b\"c,\n][x\"]", 1);
    check("fields terminated by '||' escaped by '' lines terminated by '\\r\\n' ignore 1 lines",
          "h\r\na|b||\\N\n\r\n", "[a|b][\\N\n]", 0);
    check("lines starting by '>>'", "no\n>x>>1\t2\n>>3\t4", "[1][2][3][4]", 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_formats)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
