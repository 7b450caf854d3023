/* SPDX-License-Identifier: Apache-2.0 */
/* Signatures. tests/sources and tests/lake have a real server check them. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <string.h>

#include "common/s3/sigv4.h"

static void expect(const char *url, const char *first, const char *second, const char *text)
{
    const struct sigv4_request request = {.method = "GET",
                                          .url = url,
                                          .service = "s3",
                                          .region = "us-east-1",
                                          .access_key = "AKIAIOSFODNN7EXAMPLE",
                                          .secret_key = "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY",
                                          .time_s = 1369353600};
    struct curl_slist *headers = first != NULL ? curl_slist_append(NULL, first) : NULL;

    if (second != NULL)
        headers = curl_slist_append(headers, second);
    assert_true(sigv4_sign(&request, &headers));
    const struct curl_slist *last = headers;
    while (last->next != NULL)
        last = last->next;
    assert_non_null(strstr(last->data, text));
    curl_slist_free_all(headers);
}

/* The examples in the Amazon S3 API reference. */
static void matches_the_published_signatures(void **state)
{
    (void)state;
    expect("https://examplebucket.s3.amazonaws.com:443/test.txt", "Range:  bytes=0-9 ", NULL,
           "Signature=f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41");
    expect("https://examplebucket.s3.amazonaws.com?max-keys=2&prefix=J", NULL, NULL,
           "Signature=34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7");
}

static void a_name_precedes_those_that_extend_it(void **state)
{
    (void)state;
    expect("http://h/", "a-b: 1", "A: 2", "SignedHeaders=a;a-b;host;");
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(matches_the_published_signatures),
                                       cmocka_unit_test(a_name_precedes_those_that_extend_it)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
