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

#include "common/base/doris_status.h"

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
    struct tg_errmsg msg = {.text = "old"};
    assert_int_equal(tg_fail(&msg, TG_INVALID, "bucket count %d", 7), TG_INVALID);
    assert_string_equal(msg.text, "bucket count 7");
    assert_int_equal(tg_fail(NULL, TG_IO, "discarded"), TG_IO);
}

static void test_wrap_adds_prefix(void **state)
{
    (void)state;
    struct tg_errmsg msg = {.text = "no space left"};
    assert_int_equal(tg_wrap(&msg, TG_NOSPACE, "open store %s", "a"), TG_NOSPACE);
    assert_int_equal(tg_wrap(&msg, TG_NOSPACE, "start"), TG_NOSPACE);
    assert_string_equal(msg.text, "start: open store a: no space left");
    assert_int_equal(tg_wrap(NULL, TG_IO, "discarded"), TG_IO);
}

static void test_argument_aliases_message(void **state)
{
    (void)state;
    struct tg_errmsg msg = {.text = "inner"};
    tg_fail(&msg, TG_IO, "outer (%s)", msg.text);
    assert_string_equal(msg.text, "outer (inner)");
}

static void test_long_message_is_truncated(void **state)
{
    (void)state;
    char text[2 * TG_ERRMSG_MAX];
    memset(text, 'x', sizeof text);
    text[sizeof text - 1] = '\0';
    struct tg_errmsg msg = {0};
    tg_fail(&msg, TG_INVALID, "%s", text);
    assert_int_equal(strlen(msg.text), TG_ERRMSG_MAX - 1);
    tg_wrap(&msg, TG_INVALID, "prefix");
    assert_int_equal(strlen(msg.text), TG_ERRMSG_MAX - 1);
    assert_memory_equal(msg.text, "prefix: xxx", 11);
    tg_wrap(&msg, TG_INVALID, "%s", text);
    assert_int_equal(strlen(msg.text), TG_ERRMSG_MAX - 1);
}

static void test_cause_follows_its_message(void **state)
{
    (void)state;
    struct tg_errmsg msg, copy;
    assert_int_equal(tg_fail(&msg, CAUSE_HISTORY_EXPIRED, "inner"), TG_EXPIRED);
    msg.number = 7;
    assert_int_equal(tg_wrap(&msg, TG_EXPIRED, "outer"), TG_EXPIRED);
    assert_int_equal(tg_fail_with(&copy, TG_EXPIRED, &msg), TG_EXPIRED);
    assert_string_equal(copy.text, "outer: inner");
    assert_string_equal(tg_cause_name(tg_cause(TG_EXPIRED, &copy)), "HISTORY_EXPIRED");
    assert_int_equal(copy.number, 7);
    assert_int_equal(tg_wrap(&msg, CAUSE_INVALID_VIEW, "view"), TG_INVALID);
    assert_int_equal(msg.cause, CAUSE_INVALID_VIEW);
    assert_int_equal(tg_fail(NULL, CAUSE_UNKNOWN_TABLE, "discarded"), TG_NOT_FOUND);
}

static void test_stale_cause_is_dropped(void **state)
{
    (void)state;
    const struct tg_errmsg old = {"old", CAUSE_HISTORY_EXPIRED, 7};
    struct tg_errmsg msgs[] = {old, old, old, old};
    tg_fail(&msgs[0], TG_EXPIRED, "new");
    tg_wrap(&msgs[1], TG_IO, "another code");
    tg_fail_with(&msgs[2], TG_IO, &old);
    msgs[3].text[0] = '\0';
    for (size_t i = 0; i < 4; i++)
        assert_int_equal(tg_cause(TG_EXPIRED, &msgs[i]), TG_EXPIRED);
    assert_int_equal(msgs[0].number + msgs[1].number, 0);
    assert_int_equal(tg_cause(TG_IO, &old), TG_IO);
}

static void test_quoted_text_is_not_a_doris_prefix(void **state)
{
    (void)state;
    const char *aborted =
        "transaction [1] is already aborted. abort reason: transaction [1] is already visible";
    assert_string_equal(doris_reason(DORIS_NOT_FOUND "[A]b"), "[A]b");
    assert_string_equal(doris_reason(DORIS_TOO_LARGE "'" DORIS_FRONTEND), "'" DORIS_FRONTEND);
    assert_string_equal(doris_detail(DORIS_FRONTEND "a"), "a");
    assert_string_equal(doris_detail(DORIS_TIMEOUT "a"), DORIS_TIMEOUT "a");
    assert_true(doris_is_repeated(aborted, "abort"));
    assert_false(doris_is_repeated(aborted, "commit"));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_table_lookup),
        cmocka_unit_test(test_ok_and_unknown_codes),
        cmocka_unit_test(test_fail_sets_message),
        cmocka_unit_test(test_wrap_adds_prefix),
        cmocka_unit_test(test_cause_follows_its_message),
        cmocka_unit_test(test_stale_cause_is_dropped),
        cmocka_unit_test(test_quoted_text_is_not_a_doris_prefix),
        cmocka_unit_test(test_argument_aliases_message),
        cmocka_unit_test(test_long_message_is_truncated),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
