/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of address parsing and classification. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "common/base/address.h"

#define EACH(text, ...) \
    for (const char *const *text = (const char *[]){__VA_ARGS__, NULL}; *text != NULL; text++)

static bool round_trips(const char *text)
{
    char host[HOST_BYTES];
    char address[ADDRESS_BYTES];
    uint16_t port;
    if (address_split(text, host, &port, NULL) != 0)
        return false;
    assert_string_equal(address_format(address, host, port), text);
    return true;
}

static void test_split_and_format(void **state)
{
    (void)state;
    EACH(text, "a:1", "10.0.0.1:65535", "[::1]:80", "[::ffff:1.2.3.4]:80", "a_b.c-d.:80")
    {
        assert_true(round_trips(*text));
    }
    EACH(text, "", "a", "a:", ":1", "a:0", "a:65536", "a:4294967297", "a:+1", "::1:80", "[::1]",
         "[::1:80", "[]:1", "[a]:1", "a b:1", "a/b:1", "u@a:1", "a\r\n:1", "a..b:1", "1.2.3.256:1")
    {
        assert_false(round_trips(*text));
    }
}

static void test_name_length_limit(void **state)
{
    char text[300];
    (void)state;
    memset(text, 'a', 253);
    strcpy(text + 253, ":65535");
    assert_true(round_trips(text));
    strcpy(text + 253, ".:65535");
    assert_true(round_trips(text));
    strcpy(text + 253, "a:1");
    assert_false(round_trips(text));
}

static void test_classification(void **state)
{
    (void)state;
    EACH(host, "0.0.0.0", "0", "0.0", "0x0", "000.0.0.0", "::", "0::0", "::ffff:0.0.0.0")
    {
        assert_true(host_is_wildcard(*host) && !host_is_loopback(*host));
    }
    EACH(host, "127.0.0.1", "127.9", "::1", "::ffff:127.0.0.2", "localhost", "LOCALHOST.")
    {
        assert_true(host_is_loopback(*host) && !host_is_wildcard(*host));
    }
    EACH(host, "10.0.0.1", "0127.0.0.1", "::2", "127.example.com", "localhost.example.com")
    {
        assert_false(host_is_loopback(*host) || host_is_wildcard(*host));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_split_and_format),
        cmocka_unit_test(test_name_length_limit),
        cmocka_unit_test(test_classification),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
