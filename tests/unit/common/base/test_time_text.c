/* SPDX-License-Identifier: Apache-2.0 */
/* Tests timestamp parsing and formatting. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>
#include <time.h>

#include "common/base/err.h"
#include "common/base/random.h"
#include "common/base/time_text.h"

static uint64_t parsed(const char *text)
{
    uint64_t us = 0;
    struct tg_errmsg msg = {0};
    if (time_text_parse(text, &us, &msg) != 0)
        fail_msg("%s: %s", text, msg.text);
    return us;
}

static void refused(const char *text, const char *reason)
{
    uint64_t us = 77;
    struct tg_errmsg msg = {0};
    assert_int_equal(time_text_parse(text, &us, &msg), TG_INVALID);
    assert_int_equal(us, 77);
    if (strstr(msg.text, reason) == NULL)
        fail_msg("'%s' does not say '%s'", msg.text, reason);
}

static void test_known_timestamps(void **state)
{
    (void)state;
    assert_true(parsed("1970-01-01T00:00:00Z") == 0);
    assert_true(parsed("2001-09-09T01:46:40Z") == UINT64_C(1000000000000000));
    assert_true(parsed("2026-01-31T12:00:00.123456+01:00") == UINT64_C(1769857200123456));
    assert_true(parsed("2026-01-31t12:00:00.5z") == UINT64_C(1769860800500000));
    assert_true(parsed("2026-01-31 12:00:00-00:30") == UINT64_C(1769862600000000));
    assert_true(parsed("2000-02-29T23:59:59.999999Z") == UINT64_C(951868799999999));
    assert_true(parsed("1769860800500000") == UINT64_C(1769860800500000));
    assert_true(parsed("0") == 0);
    /* The epoch with a positive offset. */
    assert_true(parsed("1970-01-01T01:00:00+01:00") == 0);
}

/* Variants produced by URLs, shells and other languages. */
static void test_format_variants(void **state)
{
    static const struct {
        const char *text;
        uint64_t us;
    } cases[] = {
        {"2026-01-31T12:00:00 01:00", 1769857200000000}, /* a URL-decoded '+' */
        {"2026-01-31 12:00:00.000002 01:00", 1769857200000002},
        {"2026-01-31T12:00:00 0100", 1769857200000000},
        {"2026-01-31T12:00:00+0100", 1769857200000000},            /* date +%FT%T%z */
        {"2026-01-31 12:00:00.5-05", 1769878800500000},            /* PostgreSQL */
        {"2026-01-31T12:00:00,123456789+00:00", 1769860800123456}, /* date -Ins */
        {"2026-01-31T12:00:00.1234567Z", 1769860800123456},
        {"2026-01-31T12:00Z", 1769860800000000},
        {"2026-01-31T12:00+01:00", 1769857200000000}, /* date -Iminutes */
    };
    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++)
        assert_int_equal(parsed(cases[i].text), cases[i].us);
}

static void test_invalid_timestamps(void **state)
{
    (void)state;
    refused("", "neither RFC 3339");
    refused("now", "neither RFC 3339");
    refused("2026-01-31", "only a date");
    refused("2026-01-31 10:00", "has no offset");
    refused("2026-01-31T12", "neither RFC 3339");
    refused("2026-01-31T12:00.5Z", "not RFC 3339");
    refused("2026-1-31T12:00:00Z", "neither RFC 3339");
    refused("-5", "neither RFC 3339");
    refused("2026-01-31T12:00:00", "has no offset");
    refused("2026-01-31T12:00:00.123456", "has no offset");
    refused("2026-01-31T12:00:00.Z", "no digits after the point");
    refused("2026-01-31T12:00:00 ", "bad offset");
    refused("2026-01-31T12:00:00+1", "bad offset");
    refused("2026-01-31T12:00:00+01:", "bad offset");
    refused("2026-01-31T12:00:00+010", "bad offset");
    refused("2026-01-31T12:00:00+24:00", "bad offset");
    refused("2026-01-31T12:00:00+01:60", "bad offset");
    refused("2026-01-31T12:00:00*01:00", "not RFC 3339");
    refused("2026-01-31T12:00:00Zx", "trailing characters");
    refused("2026-02-29T12:00:00Z", "out of range");
    refused("1900-02-29T12:00:00Z", "out of range");
    refused("2026-13-01T12:00:00Z", "out of range");
    refused("2026-00-01T12:00:00Z", "out of range");
    refused("2026-04-31T12:00:00Z", "out of range");
    refused("2026-01-00T12:00:00Z", "out of range");
    refused("2026-01-31T24:00:00Z", "out of range");
    refused("2026-01-31T12:60:00Z", "out of range");
    refused("2026-01-31T12:00:60Z", "out of range");
    refused("1969-12-31T23:59:59Z", "before 1970");
    refused("1970-01-01T00:00:00+00:01", "before 1970");
    refused("9999-01-01T00:00:00Z", "too large");
    refused("99999999999999999999999", "too large");
    refused("4503599627370496", "too large");
    assert_true(parsed("4503599627370495") == (UINT64_C(1) << 52) - 1);
}

static void test_matches_libc(void **state)
{
    (void)state;
    struct random_seeded seeded;
    random_seeded_init(&seeded, 7);
    for (int i = 0; i < 20000; i++) {
        uint64_t us = random_below(&seeded.source, UINT64_C(1) << 52);
        char text[TIME_TEXT_SIZE];
        time_text_print(us, text);
        assert_int_equal(strlen(text), 27);
        time_t seconds = (time_t)(us / 1000000);
        struct tm tm;
        char want[TIME_TEXT_SIZE];
        assert_non_null(gmtime_r(&seconds, &tm));
        strftime(want, sizeof want, "%Y-%m-%dT%H:%M:%S", &tm);
        assert_memory_equal(text, want, 19);
        assert_true(parsed(text) == us);
    }
}

static void test_every_day(void **state)
{
    (void)state;
    for (uint64_t day = 0; day < 51800; day++) {
        char text[TIME_TEXT_SIZE];
        time_text_print(day * 86400000000, text);
        assert_true(parsed(text) == day * 86400000000);
    }
}

static void test_print_out_of_range(void **state)
{
    (void)state;
    char text[TIME_TEXT_SIZE];
    time_text_print(UINT64_MAX, text);
    assert_int_equal(strlen(text), 27);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_known_timestamps),   cmocka_unit_test(test_format_variants),
        cmocka_unit_test(test_invalid_timestamps), cmocka_unit_test(test_matches_libc),
        cmocka_unit_test(test_every_day),          cmocka_unit_test(test_print_out_of_range),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
