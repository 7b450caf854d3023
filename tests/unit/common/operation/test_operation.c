/* SPDX-License-Identifier: Apache-2.0 */
/* The rows of the operations, the binding of their parameters, and results. */
#include "common/operation/operation.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "common/access/users.h"
#include "common/proto/msg_register.h"

static bool has_placeholder(const char *pattern, const char *name)
{
    char placeholder[NAME_BYTES];

    snprintf(placeholder, sizeof placeholder, "{%s}", name);
    return strstr(pattern, placeholder) != NULL;
}

static size_t count_char(const char *pattern, char c)
{
    size_t count = 0;

    for (; *pattern != '\0'; pattern++)
        count += *pattern == c;
    return count;
}

/* The front ends rely on this, and would otherwise fail only when the operation is used. */
static void test_rows_are_consistent(void **state)
{
    (void)state;
    for (const struct operation *op = op_table; op->kind != 0; op++) {
        const char *operands = op->sql.keywords != NULL ? op->sql.operands : "";
        const char *line = op->line != NULL ? op->line : "";
        size_t in_sql = has_placeholder(operands, "db") + has_placeholder(operands, "table");
        const char *path = op->path != NULL ? op->path : "";
        size_t in_path = has_placeholder(path, "db") + has_placeholder(path, "table"), in_line = 0;

        assert_int_not_equal(op->need, 0);
        /* A route checks the privilege on the names in its path, not on filters. */
        if (op->has_filters)
            assert_true(op->has_doris_errors && op->parameters[0].name == NULL &&
                        (op->need == NEED_LOGIN || op->need == PRIV_ADMIN));
        assert_null(op->parameters[OP_PARAMETERS_MAX].name);
        for (const struct op_parameter *p = op->parameters; p->name != NULL; p++) {
            in_sql += has_placeholder(operands, p->name);
            in_path += op->has_rpc && has_placeholder(path, p->name);
            assert_true(p->type != OP_TEXT || (p->max > 0 && p->max < OP_TEXT_BYTES));
            assert_true(p->type != OP_NUMBER || p->min < p->max);
            assert_true((p->type == OP_CHOICE) == (p->choices != NULL));
        }
        for (const struct op_column *c = op->columns; c->name != NULL || c->member != NULL; c++)
            in_line += c->member != NULL && has_placeholder(line, c->member);
        assert_int_equal(in_sql, count_char(operands, '{'));
        assert_int_equal(in_line, count_char(line, '{'));
        assert_int_equal(in_path, count_char(path, '{'));
        assert_false(op->has_rpc && op->sql.keywords != NULL);
    }
}

static void test_errors_use_the_terms_of_the_front_end(void **state)
{
    static const char *const expected[][2] = {
        [OP_URL] = {"invalid if_version '-1'", "exactly one of version, savepoint, as_of"},
        [OP_SQL] = {"invalid IF_VERSION '-1'", "exactly one of VERSION, SAVEPOINT, TIME"},
        [OP_FLAGS] = {"invalid --if-version '-1'",
                      "exactly one of --version, --savepoint, --as-of"}};
    const struct operation *op = operation_of_kind(QUERY_RESTORE);
    struct tg_errmsg msg;
    struct op_args args;

    (void)state;
    for (enum op_syntax syntax = OP_URL; syntax <= OP_FLAGS; syntax++) {
        op_args_init(&args, op, syntax);
        assert_int_equal(op_args_set(&args, op_parameter(op, slice_str("if_version")), "-1", &msg),
                         TG_INVALID);
        assert_non_null(strstr(msg.text, expected[syntax][0]));
        assert_int_equal(op_args_check(&args, &msg), TG_INVALID);
        assert_non_null(strstr(msg.text, expected[syntax][1]));
    }
}

static void test_result_forms(void **state)
{
    static const struct result_heading columns[] = {
        {"a", RESULT_TEXT}, {NULL, RESULT_TEXT}, {"n", RESULT_NUMBER}, {"j", RESULT_JSON}};
    struct buf json = BUF_INIT;
    struct result result = {0};

    (void)state;
    result_begin(&result, RESULT_COLUMNS(columns));
    const size_t header_len = result.bytes.len;
    result_text(&result, "cut \xC3");
    result_text(&result, "discarded");
    result_int(&result, -1);
    result_text(&result, "[true]");
    const size_t row_len = result.bytes.len;
    for (int i = 0; i < 4; i++)
        result_null(&result);
    const struct slice bytes = buf_slice(&result.bytes);

    assert_null(memchr(bytes.data, 0xC3, bytes.len)); /* MySQL clients would fail on it */
    assert_int_equal(result_print_objects(bytes, "rows", SIZE_MAX, &json), 0);
    assert_string_equal(buf_cstr(&json),
                        "{\"rows\":[{\"a\":\"cut \xEF\xBF\xBD\",\"n\":-1,\"j\":[true]},{}]}");
    buf_clear(&json);
    assert_int_equal(result_print(bytes, 7, 100, &json), TG_TOO_LARGE);
    buf_clear(&json);
    assert_int_equal(result_print(bytes, 7, SIZE_MAX, &json), 0);
    assert_non_null(strstr(buf_cstr(&json), "\",-1,\"[true]\"],[null,null,null]],\"status\":{},"));
    for (size_t len = 0; len < bytes.len; len++)
        assert_int_equal(result_check(slice_of(bytes.data, len)),
                         len == header_len || len == row_len ? 0 : TG_CORRUPT);
    buf_close(&json);
    buf_close(&result.bytes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_rows_are_consistent),
        cmocka_unit_test(test_errors_use_the_terms_of_the_front_end),
        cmocka_unit_test(test_result_forms),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
