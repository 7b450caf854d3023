/* SPDX-License-Identifier: Apache-2.0 */
/* The allow-list of Kafka properties. */
#include "common/source/kafka_settings.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

/* Changes one property of a valid source. A NULL value removes it. */
static void check(const char *name, const char *value, const char *error)
{
    struct properties source = {0};
    struct tg_errmsg msg = {0};

    properties_set(&source, "kafka_broker_list", "a:9092, [::1]:9093");
    properties_set(&source, "kafka_topic", "Orders.v-1_");
    properties_set(&source, "property.security.protocol", "sasl_plaintext");
    properties_set(&source, "property.sasl.mechanism", "PLAIN");
    properties_set(&source, "property.sasl.username", "ann");
    properties_set(&source, "property.sasl.password", "hunter2");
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

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_accepted),
                                       cmocka_unit_test(test_unsafe_properties),
                                       cmocka_unit_test(test_brokers_and_topic)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
