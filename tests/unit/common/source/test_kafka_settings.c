/* SPDX-License-Identifier: Apache-2.0 */
/* The allow-list of Kafka properties. */
#include "common/source/kafka_settings.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#define OAUTH "property.sasl.oauthbearer."

/* The names and values of valid logins. */
static const char *const PASSWORD[] = {"property.security.protocol",
                                       "sasl_plaintext",
                                       "property.sasl.mechanism",
                                       "PLAIN",
                                       "property.sasl.username",
                                       "ann",
                                       "property.sasl.password",
                                       "hunter2",
                                       NULL};
static const char *const CLIENT[] = {OAUTH "token.endpoint.url",
                                     "https://id.test/token",
                                     OAUTH "client.id",
                                     "ann",
                                     OAUTH "client.secret",
                                     "hunter2",
                                     NULL};
static const char *const KEYS[] = {
    "aws.region", "eu-west-1", "aws.access_key", "a", "aws.secret_key", "hunter2", NULL};
static const char *const IDENTITY[] = {"aws.region", "eu-west-1", "aws.credentials_provider",
                                       "DEFAULT", NULL};

/* Changes one property of a valid source. A NULL value removes it. */
static void check_with(const char *const *login, const char *name, const char *value,
                       const char *error)
{
    struct properties source = {0};
    struct tg_errmsg msg = {0};

    properties_set(&source, "kafka_broker_list", "a:9092, [::1]:9093");
    properties_set(&source, "kafka_topic", "Orders.v-1_");
    properties_set(&source, "property.security.protocol", "SASL_SSL");
    properties_set(&source, "property.sasl.mechanism", "OAUTHBEARER");
    for (; *login != NULL; login += 2)
        properties_set(&source, login[0], login[1]);
    if (value != NULL)
        properties_set(&source, name, value);
    else
        properties_remove(&source, name);
    int err = kafka_settings_check(&source, &msg);
    record_close(properties_record, &source);
    assert_int_equal(err, error != NULL ? TG_INVALID : 0);
    assert_true(error == NULL || strstr(msg.text, error) != NULL);
    assert_null(strstr(msg.text, "hunter2"));
}

static void check(const char *name, const char *value, const char *error)
{
    check_with(PASSWORD, name, value, error);
}

static void test_accepted(void **state)
{
    (void)state;
    check("property.sasl.mechanism", "SCRAM-SHA-512", NULL);
    check("property.group.id", "g", NULL);
    assert_null(kafka_settings_client_name("property.group.id"));
    assert_null(kafka_settings_client_name("property.plugin.library.paths"));
    assert_string_equal(kafka_settings_client_name("property.ssl.ca.pem"), "ssl.ca.pem");
}

static void test_unsafe_properties(void **state)
{
    (void)state;
    check("property.plugin.library.paths", "x.so", "not supported");
    check("property.sasl.kerberos.kinit.cmd", "id", "not supported");
    check("property.sasl.jaas.config", "hunter2", "not supported");
    check("property.ssl.ca.location", "/etc/passwd", "ssl.ca.pem");
    check("property.auto.offset.reset", "latest", "kafka_default_offsets");
    check("property.isolation.level", "read_uncommitted", "must be one of");
    check("property.sasl.mechanism", "PLAIN,GSSAPI", "must be one of");
    check("property.sasl.mechanisms", "GSSAPI", "must be one of");
    check("property.sasl.mechanism", NULL, "SASL needs"); /* the default is GSSAPI */
    check("property.security.protocol", NULL, "needs a matching");
    check("property.ssl.ca.pem", "x", "needs a matching");
}

static void test_brokers_and_topic(void **state)
{
    (void)state;
    check("kafka_broker_list", NULL, "1 to 32");
    check("kafka_broker_list", " , ", "1 to 32");
    check("kafka_broker_list", "a:1,b", "entry 2");
    check("kafka_broker_list", "ssl://ann:hunter2@a:1", "entry 1");
    check("kafka_topic", NULL, "one topic");
    check("kafka_topic", "a,b", "one topic");
}

static void test_oauth(void **state)
{
    (void)state;
    check_with(CLIENT, OAUTH "method", "OIDC", NULL);
    check_with(CLIENT, "property.https.ca.pem", "a\nb", NULL);
    check_with(CLIENT, OAUTH "extensions", "logicalCluster=lkc-1, pool=a=b", NULL);
    check_with(CLIENT, OAUTH "extensions", "a=1,", "name=value");
    check_with(CLIENT, OAUTH "extensions", "a1=hunter2", "name=value");
    check_with(CLIENT, OAUTH "extensions", "auth=hunter2", "name=value");
    check_with(CLIENT, OAUTH "extensions",
               "a=,a=,a=,a=,a=,a=,a=,a=,a=,a=,a=,a=,a=,a=,a=,a=,a=", "up to 16");
    check_with(CLIENT, OAUTH "extensions", "a=\1auth=b", "printable");
    check_with(CLIENT, OAUTH "client.secret", NULL, "OAuth needs");
    check_with(CLIENT, OAUTH "token.endpoint.url", "https://id.test/?hunter2", "without a login");
    check_with(CLIENT, OAUTH "token.endpoint.url", "https://a:hunter2@id.test", "without a login");
    check_with(CLIENT, OAUTH "token.endpoint.url", "file:///etc/passwd", "expected http");
    check_with(CLIENT, OAUTH "config", "principal=admin", "not supported");
    check_with(CLIENT, "property.sasl.password", "hunter2", "takes no");
    check_with(CLIENT, "aws.region", "eu-west-1", "not both");
    check(OAUTH "scope", "kafka", "needs the property.sasl.mechanism OAUTHBEARER");
    check_with((const char *[]){NULL}, "property.group.id", "g", "OAUTHBEARER needs");
    assert_null(kafka_settings_client_name(OAUTH "token.endpoint.url"));
}

static void test_iam(void **state)
{
    (void)state;
    check_with(KEYS, "property.ssl.ca.pem", "x", NULL);
    check_with(KEYS, "aws.role_arn", "r", NULL);
    check_with(KEYS, "aws.external_id", "hunter2", "needs aws.role_arn");
    check_with(KEYS, "aws.secret_key", NULL, "either");
    check_with(KEYS, "aws.credentials_provider", "DEFAULT", "either");
    check_with(KEYS, "aws.region", NULL, "needs aws.region");
    check_with(KEYS, "aws.region", "a.test/", "needs aws.region");
    check_with(KEYS, "aws.profile_name", "p", "not supported");
    check_with(IDENTITY, "aws.role_arn", "r", NULL);
    check_with(IDENTITY, "aws.credentials_provider", NULL, "either");
    check_with(IDENTITY, "property.security.protocol", "SASL_PLAINTEXT", "SASL_SSL");
    check_with(IDENTITY, "property.ssl.ca.pem", "x", "cannot be combined");
    check_with(IDENTITY, "property.ssl.endpoint.identification.algorithm", "NONE",
               "cannot be combined");
    check("aws.credentials_provider", "DEFAULT", "needs the property.sasl.mechanism");
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_accepted),
                                       cmocka_unit_test(test_unsafe_properties),
                                       cmocka_unit_test(test_brokers_and_topic),
                                       cmocka_unit_test(test_oauth), cmocka_unit_test(test_iam)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
