/* SPDX-License-Identifier: Apache-2.0 */
/* Where the requests for an S3 key go. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "common/source/object_url.h"

static void locations(void **state)
{
    static const char *const cases[][4] = {
        {NULL, NULL, "s3://b/d=1/é +?",
         "https://b.s3.us-east-1.amazonaws.com/d%3D1/%C3%A9%20%2B%3F"},
        {NULL, NULL, "s3://b.c/k", "https://s3.us-east-1.amazonaws.com/b.c/k"},
        {"s3.test", NULL, "s3a://b", "https://b.s3.test/"},
        {"s3.test/", "TRUE", "s3://b//k", "https://s3.test/b//k"},
        {"http://10.0.0.1", NULL, "s3://b/k", "http://10.0.0.1/b/k"},
        {"http://[::1]:9000", NULL, "s3://b/k", "http://[::1]:9000/b/k"},
        {"s3.test:9000", "false", "s3://b/k", "https://b.s3.test:9000/k"}};

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct object_settings settings = {.endpoint = cases[i][0],
                                                 .path_style = cases[i][1]};
        struct buf out = BUF_INIT;
        struct object_url url;

        assert_int_equal(object_settings_check(&settings, NULL), 0);
        assert_int_equal(object_url_parse(cases[i][2], &url, NULL), 0);
        object_url_locate(&settings, &url, &out);
        assert_string_equal(buf_cstr(&out), cases[i][3]);
        buf_close(&out);
    }
}

static void nothing_can_be_injected(void **state)
{
    static const struct object_settings settings[] = {
        {.endpoint = "file:///etc"},
        {.endpoint = "a.test/x"},
        {.endpoint = "u:p@a.test"},
        {.region = "a.test/"},
        {.access_key = "a"},
        {.access_key = "a", .secret_key = "b", .session_token = "c\r\nX: y"},
        {.authorization = "a\nX: y"}};
    static const char *const urls[] = {"",
                                       "/etc/passwd",
                                       "s3://",
                                       "s3://a.test#/k",
                                       "s3://../k",
                                       "http://",
                                       "http://u:p@a.test/",
                                       "http://a.test/\r\n"};
    struct object_url url;

    (void)state;
    for (size_t i = 0; i < sizeof settings / sizeof settings[0]; i++)
        assert_int_equal(object_settings_check(&settings[i], NULL), TG_INVALID);
    for (size_t i = 0; i < sizeof urls / sizeof urls[0]; i++)
        assert_int_equal(object_url_parse(urls[i], &url, NULL), TG_INVALID);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(locations),
        cmocka_unit_test(nothing_can_be_injected),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
