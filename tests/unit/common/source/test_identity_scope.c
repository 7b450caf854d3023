/* SPDX-License-Identifier: Apache-2.0 */
/* Which requests may carry the node's identity. */
#include <arpa/inet.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/source/identity_scope.h"

#define SCOPE(locations, endpoints) (&(struct identity_scope){locations, endpoints, ""})

static bool allows(const struct identity_scope *scope, const char *endpoint, const char *region,
                   const char *url)
{
    const struct object_settings settings = {
        .endpoint = endpoint, .region = region, .path_style = "true"};
    const int err =
        identity_scope_check(scope, &settings, url[0] == 's' ? "s3" : "glue", url, NULL);

    assert_int_equal(identity_scope_validate(scope, NULL), 0);
    assert_true(err == 0 || err == TG_REFUSED);
    return err == 0;
}

static void locations_match_whole_segments(void **state)
{
    const struct identity_scope *scope = SCOPE("s3://lake/my shop/ , s3://all", "");
    const char *allowed[] = {"s3://lake/my shop/", "s3a://lake/my shop/a/..b", "s3://all/a"};
    const char *refused[] = {"s3://lake/my shop",
                             "s3://lake/my shop2/a",
                             "s3://lake/my",
                             "s3://lake/",
                             "s3://all2/a",
                             "s3://all.evil/a",
                             "s3://lake/my shop/../b",
                             "s3://lake/my shop/a\\..\\..\\b",
                             "s3://lake/My shop/a",
                             "s3://all/.."};

    (void)state;
    for (size_t i = 0; i < sizeof allowed / sizeof allowed[0]; i++)
        assert_true(allows(scope, NULL, NULL, allowed[i]));
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++)
        assert_false(allows(scope, NULL, NULL, refused[i]));
    assert_false(allows(SCOPE("", ""), NULL, NULL, "s3://all/a"));
}

static void only_amazon_by_default(void **state)
{
    const struct identity_scope *scope = SCOPE("s3://b", "");

    (void)state;
    assert_true(allows(scope, NULL, "eu-west-1", "s3://b/k"));
    assert_true(allows(scope, "https://s3.eu-west-1.amazonaws.com/", "eu-west-1", "s3://b/k"));
    assert_false(allows(scope, "http://s3.eu-west-1.amazonaws.com", "eu-west-1", "s3://b/k"));
    assert_false(allows(scope, "s3.us-east-1.amazonaws.com.evil.test", NULL, "s3://b/k"));
    assert_false(allows(scope, NULL, "evil.s3", "s3://b/k"));
    assert_false(allows(scope, NULL, "s3-website-us-east-1", "s3://b/k"));
    assert_true(allows(scope, NULL, NULL, "https://glue.us-east-1.amazonaws.com/"));
    assert_false(allows(scope, NULL, NULL, "https://evil.test/glue.us-east-1.amazonaws.com"));
    assert_false(allows(SCOPE("", ""), NULL, NULL, "https://glue.us-east-1.amazonaws.com/"));
}

static void listed_endpoints_replace_amazon(void **state)
{
    const struct identity_scope *scope = SCOPE("s3://b", "http://minio:9000/, https://store.test");

    (void)state;
    assert_true(allows(scope, "http://minio:9000", NULL, "s3://b/k"));
    assert_true(allows(scope, "store.test", NULL, "s3://b/k"));
    assert_true(allows(scope, "evil.test", NULL, "http://minio:9000/glue"));
    assert_false(allows(scope, "store.test", NULL, "https://evil.test/"));
    assert_false(allows(scope, "http://minio:900", NULL, "s3://b/k"));
    assert_false(allows(scope, "http://store.test", NULL, "s3://b/k"));
    assert_false(allows(scope, NULL, NULL, "s3://b/k"));
}

static void only_amazon_has_buckets_as_subdomains(void **state)
{
    const struct identity_scope *scope =
        SCOPE("s3://b", "http://minio:9000, store.test, s3.us-east-1.amazonaws.com");
    const struct object_settings settings[] = {
        {0}, {.endpoint = "store.test"}, {.endpoint = "http://minio:9000", .path_style = "false"}};

    (void)state;
    for (size_t i = 0; i < sizeof settings / sizeof settings[0]; i++)
        assert_int_equal(identity_scope_check(scope, &settings[i], "s3", "s3://b/other/k", NULL),
                         i == 0 ? 0 : TG_REFUSED);
}

static bool allows_broker(const char *list, const char *name, const char *ip)
{
    struct identity_scope scope = {.locations = "s3://b", .endpoints = "kafka.test"};
    struct sockaddr_in address = {.sin_family = AF_INET};

    strcpy(scope.brokers, list);
    assert_int_equal(identity_scope_validate(&scope, NULL), 0);
    assert_int_equal(inet_pton(AF_INET, ip, &address.sin_addr), 1);
    return identity_scope_check_broker(&scope, name, (struct sockaddr *)&address, NULL) == 0;
}

static void only_listed_brokers(void **state)
{
    (void)state;
    assert_false(allows_broker("", "kafka.test", "10.0.0.1"));
    assert_true(allows_broker("a.test, *.msk.test", "b-1.msk.test", "10.0.0.1"));
    assert_false(allows_broker("*.msk.test", "b-1.notmsk.test", "10.0.0.1"));
    assert_true(allows_broker("10.0.0.0/24", "kafka.test", "10.0.0.1"));
    assert_false(allows_broker("10.0.0.0/24", "kafka.test", "10.0.1.1"));
    assert_int_equal(identity_scope_validate(&(struct identity_scope){.brokers = "a:9098"}, NULL),
                     TG_INVALID);
}

static void mistakes_are_refused(void **state)
{
    const struct identity_scope *scopes[] = {
        SCOPE("lake", ""),     SCOPE("/", ""),         SCOPE("/tmp", ""), SCOPE("s3://", ""),
        SCOPE("s3://b/*", ""), SCOPE("", "host/path"), SCOPE("", "/")};

    (void)state;
    for (size_t i = 0; i < sizeof scopes / sizeof scopes[0]; i++)
        assert_int_equal(identity_scope_validate(scopes[i], NULL), TG_INVALID);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(locations_match_whole_segments),
                                       cmocka_unit_test(only_amazon_by_default),
                                       cmocka_unit_test(listed_endpoints_replace_amazon),
                                       cmocka_unit_test(only_amazon_has_buckets_as_subdomains),
                                       cmocka_unit_test(only_listed_brokers),
                                       cmocka_unit_test(mistakes_are_refused)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
