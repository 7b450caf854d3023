/* SPDX-License-Identifier: Apache-2.0 */
/* The literals of parameters, and the limits of commands that take several steps. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "coordinator/serve/mysql/mysql_parameter.h"
#include "coordinator/serve/mysql/mysql_task.h"

#define BYTES(text)                               \
    {                                             \
        (const uint8_t *)(text), sizeof(text) - 1 \
    }

static void test_literals(void **state)
{
    static const struct {
        uint16_t type;
        struct slice value;
        const char *literal; /* NULL if the value is malformed */
    } cases[] = {
        {FIELD_STRING, BYTES("\6\\'\0*/x"), "'\\\\\\'\\0*\\/x'"},
        {FIELD_STRING, BYTES("\2\xbf'"), "X'BF27'"},
        {FIELD_STRING, BYTES("\2a"), NULL},
        {FIELD_NEWDECIMAL, BYTES("\4-1.5"), "-1.5"},
        {FIELD_NEWDECIMAL, BYTES("\0031--"), "'1--'"},
        {FIELD_SHORT, BYTES("\xff\xff"), "-1"},
        {FIELD_SHORT | 0x8000, BYTES("\xff\xff"), "65535"},
        {FIELD_FLOAT, BYTES("\0\0\xc0\x3f"), "1.5e0"},
        {FIELD_FLOAT, BYTES("\0\0\0\xc0"), "-2"},
        {FIELD_TIME, BYTES("\x0c\1\1\0\0\0\2\3\4\5\0\0\0"), "'-26:03:04.000005'"},
        {FIELD_DATETIME, BYTES("\4\xea\7\1\2"), "'2026-01-02 00:00:00'"},
        {FIELD_DATETIME, BYTES("\x0b\xea\7\1\2\0\0\0\x40\x42\x0f\0"), NULL},
    };

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct buf out = BUF_INIT;
        struct cursor in;

        cursor_init(&in, cases[i].value.data, cases[i].value.len);
        mysql_parameter_print(&in, cases[i].type, false, &out);
        assert_int_equal(cursor_finish(&in) == 0, cases[i].literal != NULL);
        if (cases[i].literal != NULL)
            assert_string_equal(buf_cstr(&out), cases[i].literal);
        buf_close(&out);
    }
}

static struct mysql_task task;
static struct sql_session session;
static struct mysql_writer out;

static enum mysql_step next(void)
{
    struct slice text;

    buf_clear(&out.bytes);
    return mysql_task_next(&task, &session, (struct mysql_status){0}, &out, &text);
}

static int error(void)
{
    return out.bytes.data[4] == 0xff ? out.bytes.data[5] | out.bytes.data[6] << 8 : 0;
}

static void test_a_long_request_leaves_the_loop_and_can_be_killed(void **state)
{
    struct buf text = BUF_INIT;

    (void)state;
    for (int i = 0; i < 10000; i++)
        buf_append_str(&text, "COMMIT;");
    assert_true(mysql_task_begin(&task, MYSQL_COM_QUERY, buf_slice(&text), true, &session));
    assert_int_equal(next(), MYSQL_STEP_WORK);
    mysql_task_work(&task);
    assert_int_equal(next(), MYSQL_STEP_RUN);
    mysql_task_interrupt(&task);
    assert_int_equal(next(), MYSQL_STEP_NONE);
    assert_int_equal(error(), ER_QUERY_INTERRUPTED);
    assert_false(task.is_active || out.has_more_results);
    buf_close(&text);
    buf_close(&out.bytes);
}

static void test_statements_are_limited_and_charged(void **state)
{
    static struct memory_budget memory = {.limit = 1 << 30};

    (void)state;
    task.prepared.memory = &memory;
    for (int i = 0; i <= MYSQL_PREPARED_MAX; i++) {
        mysql_task_begin(&task, MYSQL_COM_STMT_PREPARE, slice_str("COMMIT"), false, &session);
        assert_int_equal(next(), MYSQL_STEP_NONE);
        assert_int_equal(error(), i < MYSQL_PREPARED_MAX ? 0 : ER_MAX_PREPARED_STMT_COUNT_REACHED);
    }
    assert_true(memory.used > MYSQL_PREPARED_MAX * strlen("COMMIT"));
    mysql_task_close(&task);
    assert_int_equal(memory.used, 0);
    buf_close(&out.bytes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_literals),
        cmocka_unit_test(test_a_long_request_leaves_the_loop_and_can_be_killed),
        cmocka_unit_test(test_statements_are_limited_and_charged),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
