/* SPDX-License-Identifier: Apache-2.0 */
/* The SET clause of an UPDATE. test_update_delete.py compares conversions with MariaDB's. */
#include "sql/select/assigner.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

enum { COLUMNS = 3, ROWS = 3 };

/* Applies the statement to (k, v, seq) = (1, 1, 1), (2, 2, 2), (3, 3, 3), except for the first row.
 * `expected` lists the new rows, or is part of the error. */
static void check(const char *text, const char *expected)
{
    const struct column_type type = {.kind = TYPE_INT};
    struct schema_column columns[COLUMNS] = {
        {.name = "k", .type = type, .is_key = true},
        {.name = "v", .type = type, .default_kind = DEFAULT_TEXT, .default_text = "3"},
        {.name = "seq", .type = type, .nullable = true, .rule = RULE_SEQUENCE}};
    const struct schema schema = {.column_count = COLUMNS,
                                  .key_count = 1,
                                  .columns = columns,
                                  .dialect = TABLE_DIALECT_MYSQL};
    struct sql_context ctx = {.session = &(struct sql_session){.db = "d"}};
    struct sql_statement statement;
    struct vector vectors[COLUMNS];
    struct assigner a;
    struct buf found = BUF_INIT;

    for (int i = 0; i < COLUMNS; i++) {
        vector_init(&vectors[i], type);
        for (int32_t value = 1; value <= ROWS; value++)
            vector_append_fixed(&vectors[i], &value);
    }
    assert_true(sql_statement_parse(&ctx, slice_str(text), &statement));
    if (assigner_open(&ctx, &a, &schema, &statement.assignments, &(struct time_zone){0}) &&
        assigner_run(&a, vectors, 1, ROWS - 1)) {
        for (uint32_t at = 0; at < a.images.rows * COLUMNS; at++)
            buf_printf(
                &found, "%d%s",
                *(const int32_t *)vector_fixed(&a.images.columns[at % COLUMNS], at / COLUMNS),
                at % COLUMNS == COLUMNS - 1 ? ";" : ",");
        assert_string_equal(buf_cstr(&found), expected);
    } else if (strstr(ctx.msg.text, expected) == NULL) {
        fail_msg("%s: %s", text, ctx.msg.text);
    }
    buf_close(&found);
    assigner_close(&a);
    sql_statement_close(&statement);
    sql_context_close(&ctx);
    for (int i = 0; i < COLUMNS; i++)
        vector_close(&vectors[i]);
}

static void test_assignments(void **state)
{
    (void)state;
    check("UPDATE t SET v = v * 10, seq = v + 1, v = v + 5", "2,25,21;3,35,31;");
    check("UPDATE t SET v = DEFAULT", "2,3,2;3,3,3;");
    check("UPDATE t SET v = v * 1.25", "2,3,2;3,4,3;");
    check("UPDATE t SET k = v, seq = seq", "2,2,2;3,3,3;");
    check("UPDATE t SET v = nullif(v, 3)", "cannot be null");
    check("UPDATE t SET v = coalesce(cast('x' AS INT), 0)", "column 'v'");
}

static void test_images_that_would_not_replace_their_rows(void **state)
{
    (void)state;
    check("UPDATE t SET k = 2", "key column 'k'");
    check("UPDATE t SET seq = 2", "cannot lower");
    check("UPDATE t SET seq = NULL", "cannot lower");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_assignments),
        cmocka_unit_test(test_images_that_would_not_replace_their_rows),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
