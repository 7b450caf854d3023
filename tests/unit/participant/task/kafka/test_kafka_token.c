/* SPDX-License-Identifier: Apache-2.0 */
/* Tokens of Amazon's IAM. tests/sources compares further ones with those of Amazon's signer. */
#include "participant/task/kafka/kafka_token.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "common/s3/credentials_cache.h"
#include "tests/lib/fake_clock.h"

#define ACCESS_KEY "AKIAIOSFODNN7EXAMPLE"
#define SECRET_KEY "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"

/* The expected tokens are those of aws-msk-iam-sasl-signer-python 1.0.2 at the time of the fake
 * clock, with "tidegate" as its user agent. */
static void expect(struct object_settings aws, const char *expected)
{
    const struct kafka_login login = {.kind = KAFKA_LOGIN_IAM, .aws = aws};
    struct fake_clock clock;
    struct kafka_token token = {0};

    fake_clock_init(&clock);
    const struct object_options options = {.keys = credentials_cache_open(NULL),
                                           .clock = &clock.clock};
    assert_int_equal(kafka_token_get(&login, &options, false, &token, NULL), 0);
    assert_string_equal(buf_cstr(&token.text), expected);
    assert_int_equal(token.fresh_until_ms, FAKE_CLOCK_WALL_US / 1000 + 60000);
    buf_close(&token.text);
    credentials_cache_close(options.keys);
}

static void signs_with_the_keys_of_the_job(void **state)
{
    (void)state;
    expect((struct object_settings){.region = "eu-west-1",
                                    .access_key = ACCESS_KEY,
                                    .secret_key = SECRET_KEY},
           "aHR0cHM6Ly9rYWZrYS5ldS13ZXN0LTEuYW1hem9uYXdzLmNvbS8_QWN0aW9uPWthZmthLWNsdXN0ZXIlM0FD"
           "b25uZWN0JlgtQW16LUFsZ29yaXRobT1BV1M0LUhNQUMtU0hBMjU2JlgtQW16LUNyZWRlbnRpYWw9QUtJQUlP"
           "U0ZPRE5ON0VYQU1QTEUlMkYyMDI2MDEzMSUyRmV1LXdlc3QtMSUyRmthZmthLWNsdXN0ZXIlMkZhd3M0X3Jl"
           "cXVlc3QmWC1BbXotRGF0ZT0yMDI2MDEzMVQxMjAwMDBaJlgtQW16LUV4cGlyZXM9OTAwJlgtQW16LVNpZ25l"
           "ZEhlYWRlcnM9aG9zdCZYLUFtei1TaWduYXR1cmU9NWQ0YmJkNDRkNzkzN2IxOGNlMjMwZWY2ZjdiYTA1N2Rj"
           "NTNmMjIwZTIyNzBhZjE3YmMwZjEwY2UxODI0M2MwZCZVc2VyLUFnZW50PXRpZGVnYXRl");
}

static void signs_with_the_identity_and_its_session_token(void **state)
{
    (void)state;
    setenv("AWS_ACCESS_KEY_ID", ACCESS_KEY, 1);
    setenv("AWS_SECRET_ACCESS_KEY", SECRET_KEY, 1);
    setenv("AWS_SESSION_TOKEN", "a/b+c~~~=", 1);
    expect((struct object_settings){.region = "eu-west-1", .credentials = "node"},
           "aHR0cHM6Ly9rYWZrYS5ldS13ZXN0LTEuYW1hem9uYXdzLmNvbS8_QWN0aW9uPWthZmthLWNsdXN0ZXIlM0FD"
           "b25uZWN0JlgtQW16LUFsZ29yaXRobT1BV1M0LUhNQUMtU0hBMjU2JlgtQW16LUNyZWRlbnRpYWw9QUtJQUlP"
           "U0ZPRE5ON0VYQU1QTEUlMkYyMDI2MDEzMSUyRmV1LXdlc3QtMSUyRmthZmthLWNsdXN0ZXIlMkZhd3M0X3Jl"
           "cXVlc3QmWC1BbXotRGF0ZT0yMDI2MDEzMVQxMjAwMDBaJlgtQW16LUV4cGlyZXM9OTAwJlgtQW16LVNpZ25l"
           "ZEhlYWRlcnM9aG9zdCZYLUFtei1TZWN1cml0eS1Ub2tlbj1hJTJGYiUyQmN-fn4lM0QmWC1BbXotU2lnbmF0"
           "dXJlPWQ0MTM0NGUxZTQyMmViZjJiOGFkOTYxZWYyOWNiMWJjZTk5MjA3OTljNDg5ZjAxMDlmOTA0YWM2MmEw"
           "Y2VhYWUmVXNlci1BZ2VudD10aWRlZ2F0ZQ");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(signs_with_the_keys_of_the_job),
        cmocka_unit_test(signs_with_the_identity_and_its_session_token)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
