/* SPDX-License-Identifier: Apache-2.0 */
/* Tests for the error table and message formatting. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "common/base/err.h"

static void test_table_lookup(void **state)
{
    (void)state;
#define CHECK_ONE(name, value, text, http, retry, applied)         \
    assert_string_equal(tg_err_name(TG_##name), #name);            \
    assert_string_equal(tg_strerror(TG_##name), text);             \
    assert_int_equal(tg_err_http_status(TG_##name), http);         \
    assert_int_equal(tg_err_retry_at_leader(TG_##name), retry);    \
    assert_int_equal(tg_err_may_have_applied(TG_##name), applied); \
    assert_true((retry) || !(applied));
    TG_ERRORS(CHECK_ONE)
#undef CHECK_ONE
}

static void test_ok_and_unknown_codes(void **state)
{
    (void)state;
    assert_string_equal(tg_err_name(0), "OK");
    assert_int_equal(tg_err_http_status(0), 200);
    assert_false(tg_err_retry_at_leader(0));
    const int unknown[] = {1, 17, -1000, INT32_MAX, INT32_MIN};
    for (size_t i = 0; i < sizeof unknown / sizeof unknown[0]; i++) {
        assert_string_equal(tg_err_name(unknown[i]), "UNKNOWN");
        assert_int_equal(tg_err_http_status(unknown[i]), 500);
    }
}

static void test_fail_sets_message(void **state)
{
    (void)state;
    struct tg_errmsg msg = {"old"};
    assert_int_equal(tg_fail(&msg, TG_INVALID, "bucket count %d", 7), TG_INVALID);
    assert_string_equal(msg.text, "bucket count 7");
    assert_int_equal(tg_fail(NULL, TG_IO, "discarded"), TG_IO);
}

static void test_wrap_adds_prefix(void **state)
{
    (void)state;
    struct tg_errmsg msg = {"no space left"};
    assert_int_equal(tg_wrap(&msg, TG_NOSPACE, "open store %s", "a"), TG_NOSPACE);
    assert_int_equal(tg_wrap(&msg, TG_NOSPACE, "start"), TG_NOSPACE);
    assert_string_equal(msg.text, "start: open store a: no space left");
    assert_int_equal(tg_wrap(NULL, TG_IO, "discarded"), TG_IO);
}

static void test_argument_aliases_message(void **state)
{
    (void)state;
    struct tg_errmsg msg = {"inner"};
    tg_fail(&msg, TG_IO, "outer (%s)", msg.text);
    assert_string_equal(msg.text, "outer (inner)");
}

static void test_long_message_is_truncated(void **state)
{
    (void)state;
    char text[2 * TG_ERRMSG_MAX];
    memset(text, 'x', sizeof text);
    text[sizeof text - 1] = '\0';
    struct tg_errmsg msg = {""};
    tg_fail(&msg, TG_INVALID, "%s", text);
    assert_int_equal(strlen(msg.text), TG_ERRMSG_MAX - 1);
    tg_wrap(&msg, TG_INVALID, "prefix");
    assert_int_equal(strlen(msg.text), TG_ERRMSG_MAX - 1);
    assert_memory_equal(msg.text, "prefix: xxx", 11);
    tg_wrap(&msg, TG_INVALID, "%s", text);
    assert_int_equal(strlen(msg.text), TG_ERRMSG_MAX - 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_table_lookup),
        cmocka_unit_test(test_ok_and_unknown_codes),
        cmocka_unit_test(test_fail_sets_message),
        cmocka_unit_test(test_wrap_adds_prefix),
        cmocka_unit_test(test_argument_aliases_message),
        cmocka_unit_test(test_long_message_is_truncated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
