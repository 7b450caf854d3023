/* SPDX-License-Identifier: Apache-2.0 */
/* An allow-list, because other librdkafka properties read local files, load libraries, run commands
 * (GSSAPI), contact further hosts (OAUTHBEARER) or skip messages. */
#include "common/source/kafka_settings.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/base/address.h"

#define PREFIX           "property."
#define MECHANISMS       "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512"
#define TOPIC_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

enum {
    TOPIC_LENGTH_MAX = 249, /* Kafka's limit */
    BROKERS_MAX = 32,       /* each takes a thread */
    VALUE_LENGTH_MAX =
        2048 /* other than PEM text and brokers; librdkafka copies some to the stack */
};

static const struct setting {
    const char *name;
    const char *choices; /* NULL for any text */
    bool exact_case;
    bool is_long;
    bool withheld; /* from librdkafka */
} SETTINGS[] = {
    {.name = "kafka_broker_list", .is_long = true, .withheld = true},
    {.name = "kafka_topic", .withheld = true},
    {.name = PREFIX "group.id", .withheld = true}, /* common in statements written for Doris */
    {.name = PREFIX "client.id"},
    {.name = PREFIX "client.rack"},
    {.name = PREFIX "broker.address.family", .choices = "any, v4, v6"},
    {.name = PREFIX "security.protocol", .choices = "PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL"},
    {.name = PREFIX "sasl.mechanism", .choices = MECHANISMS, .exact_case = true},
    {.name = PREFIX "sasl.mechanisms", .choices = MECHANISMS, .exact_case = true},
    {.name = PREFIX "sasl.username"},
    {.name = PREFIX "sasl.password"},
    {.name = PREFIX "ssl.ca.pem", .is_long = true},
    {.name = PREFIX "ssl.certificate.pem", .is_long = true},
    {.name = PREFIX "ssl.key.pem", .is_long = true},
    {.name = PREFIX "ssl.key.password"},
    {.name = PREFIX "ssl.endpoint.identification.algorithm", .choices = "https, none"},
    {.name = PREFIX "isolation.level", .choices = "read_committed"},
};

static const struct setting *find_setting(const char *name)
{
    for (size_t i = 0; i < sizeof SETTINGS / sizeof SETTINGS[0]; i++)
        if (strcmp(SETTINGS[i].name, name) == 0)
            return &SETTINGS[i];
    return NULL;
}

const char *kafka_settings_client_name(const char *name)
{
    const struct setting *setting = find_setting(name);

    return setting != NULL && !setting->withheld ? setting->name + strlen(PREFIX) : NULL;
}

/* Moves *at to the next entry of a list and returns its length, or 0 at the end. */
static size_t next_entry(const char **at)
{
    *at += strspn(*at, ", ");
    return strcspn(*at, ", ");
}

static int refuse(const char *name, struct tg_errmsg *msg)
{
    const char *advice = "see docs/guide/routine-load.md for the list";

    if (strstr(name, ".location") != NULL)
        advice = "jobs cannot read local files; give the text in property.ssl.ca.pem, "
                 "property.ssl.certificate.pem or property.ssl.key.pem";
    else if (strcmp(name, PREFIX "auto.offset.reset") == 0)
        advice = "use property.kafka_default_offsets to choose where the job starts";
    return tg_fail(msg, TG_INVALID, "Kafka property \"%s\" is not supported; %s", name, advice);
}

static int check_value(const char *name, const char *value, struct tg_errmsg *msg)
{
    const struct setting *setting = find_setting(name);

    if (setting == NULL)
        return refuse(name, msg);
    if (!setting->is_long && strlen(value) > VALUE_LENGTH_MAX)
        return tg_fail(msg, TG_INVALID, "%s is longer than %d bytes", name, VALUE_LENGTH_MAX);
    const char *at = setting->choices;
    if (at == NULL)
        return 0;
    for (size_t len; (len = next_entry(&at)) > 0; at += len)
        if ((setting->exact_case ? strncmp : strncasecmp)(at, value, len) == 0 &&
            value[len] == '\0')
            return 0;
    return tg_fail(msg, TG_INVALID, "%s must be one of: %s", name, setting->choices);
}

static int check_brokers(const char *list, struct tg_errmsg *msg)
{
    char address[ADDRESS_BYTES], host[HOST_BYTES];
    uint16_t port;
    unsigned count = 0;

    for (size_t len; list != NULL && (len = next_entry(&list)) > 0; list += len) {
        count++;
        snprintf(address, sizeof address, "%.*s", (int)len, list);
        if (len >= sizeof address || address_split(address, host, &port, NULL) != 0)
            return tg_fail(msg, TG_INVALID, "entry %u of kafka_broker_list is not host:port",
                           count);
    }
    if (count == 0 || count > BROKERS_MAX)
        return tg_fail(msg, TG_INVALID, "kafka_broker_list must have 1 to %d brokers", BROKERS_MAX);
    return 0;
}

/* Without the matching protocol, librdkafka would ignore credentials and connect in plain text. */
static int check_security(const struct properties *source, struct tg_errmsg *msg)
{
    const char *protocol = properties_get(source, PREFIX "security.protocol");
    const bool sasl = protocol != NULL && strcasestr(protocol, "SASL") != NULL;
    const bool tls = protocol != NULL && strcasestr(protocol, "SSL") != NULL;

    for (uint32_t i = 0; i < source->count; i++) {
        const char *name = source->list[i].name;

        if ((!sasl && strstr(name, ".sasl.") != NULL) || (!tls && strstr(name, ".ssl.") != NULL))
            return tg_fail(msg, TG_INVALID, "%s needs a matching property.security.protocol", name);
    }
    if (sasl && (properties_get(source, PREFIX "sasl.username") == NULL ||
                 properties_get(source, PREFIX "sasl.password") == NULL ||
                 (properties_get(source, PREFIX "sasl.mechanism") == NULL) ==
                     (properties_get(source, PREFIX "sasl.mechanisms") == NULL)))
        return tg_fail(msg, TG_INVALID,
                       "SASL needs property.sasl.username, property.sasl.password and one "
                       "property.sasl.mechanism");
    return 0;
}

int kafka_settings_check(const struct properties *source, struct tg_errmsg *msg)
{
    const char *topic = properties_get(source, "kafka_topic");
    const size_t len = topic != NULL ? strspn(topic, TOPIC_CHARACTERS) : 0;
    int err = 0;

    for (uint32_t i = 0; err == 0 && i < source->count; i++)
        err = check_value(source->list[i].name, source->list[i].value, msg);
    if (err == 0)
        err = check_brokers(properties_get(source, "kafka_broker_list"), msg);
    if (err == 0 && (len == 0 || len > TOPIC_LENGTH_MAX || topic[len] != '\0'))
        err = tg_fail(msg, TG_INVALID, "kafka_topic must be the name of one topic");
    return err != 0 ? err : check_security(source, msg);
}
