/* SPDX-License-Identifier: Apache-2.0 */
/* An allow-list, because other librdkafka properties read local files, load libraries, run commands
 * (GSSAPI), contact further hosts (its own OIDC client) or skip messages. The properties of OAuth
 * have librdkafka's names, and those of Amazon's IAM have Doris's. */
#include "common/source/kafka_settings.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/base/address.h"
#include "common/source/registry_settings.h"

#define PREFIX           "property."
#define MECHANISMS       "PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER"
#define OAUTH            PREFIX "sasl.oauthbearer."
#define TOKEN_URL        OAUTH "token.endpoint.url"
#define CLIENT_SECRET    OAUTH "client.secret"
#define LETTERS          "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define TOPIC_CHARACTERS LETTERS "0123456789._-"

enum {
    TOPIC_LENGTH_MAX = 249, /* Kafka's limit */
    REGION_LENGTH_MAX = 63, /* that of a label in a host's name */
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
    /* If set, only this kind of login takes the property, which is then withheld too. */
    enum kafka_login_kind login;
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
    {.name = OAUTH "method", .choices = "oidc", .login = KAFKA_LOGIN_OAUTH},
    {.name = TOKEN_URL, .login = KAFKA_LOGIN_OAUTH},
    {.name = OAUTH "client.id", .login = KAFKA_LOGIN_OAUTH},
    {.name = CLIENT_SECRET, .login = KAFKA_LOGIN_OAUTH},
    {.name = OAUTH "scope", .login = KAFKA_LOGIN_OAUTH},
    {.name = OAUTH "extensions", .login = KAFKA_LOGIN_OAUTH},
    {.name = PREFIX "https.ca.pem", .is_long = true, .login = KAFKA_LOGIN_OAUTH},
    {.name = "aws.region", .login = KAFKA_LOGIN_IAM},
    {.name = "aws.access_key", .login = KAFKA_LOGIN_IAM},
    {.name = "aws.secret_key", .login = KAFKA_LOGIN_IAM},
    {.name = KAFKA_NODE_IDENTITY, .choices = "DEFAULT", .login = KAFKA_LOGIN_IAM},
    {.name = "aws.role_arn", .login = KAFKA_LOGIN_IAM},
    {.name = "aws.external_id", .login = KAFKA_LOGIN_IAM},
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

    if (setting == NULL || setting->withheld || setting->login != KAFKA_LOGIN_NO_TOKEN)
        return NULL;
    return setting->name + strlen(PREFIX);
}

static enum kafka_login_kind login_of(const char *name)
{
    const struct setting *setting = find_setting(name);

    return setting != NULL ? setting->login : KAFKA_LOGIN_NO_TOKEN;
}

bool kafka_settings_is_for_tokens(const char *name)
{
    return login_of(name) != KAFKA_LOGIN_NO_TOKEN;
}

struct kafka_login kafka_settings_login(const struct properties *source)
{
    struct kafka_login login = {
        .token_url = properties_get(source, TOKEN_URL),
        .client_id = properties_get(source, OAUTH "client.id"),
        .client_secret = properties_get(source, CLIENT_SECRET),
        .scope = properties_get(source, OAUTH "scope"),
        .token_ca_pem = properties_get(source, PREFIX "https.ca.pem"),
        .extensions = properties_get(source, OAUTH "extensions"),
        .aws = {.region = properties_get(source, "aws.region"),
                .access_key = properties_get(source, "aws.access_key"),
                .secret_key = properties_get(source, "aws.secret_key"),
                .credentials = properties_get(source, KAFKA_NODE_IDENTITY) != NULL ? "node" : NULL,
                .role_arn = properties_get(source, "aws.role_arn"),
                .external_id = properties_get(source, "aws.external_id")}};

    for (uint32_t i = 0; i < source->count && login.kind == KAFKA_LOGIN_NO_TOKEN; i++)
        login.kind = login_of(source->list[i].name);
    return login;
}

static bool is_printable_ascii(const char *text)
{
    while (*text >= ' ' && *text <= '~')
        text++;
    return *text == '\0';
}

size_t kafka_split_extensions(char *text, const char *parts[2 * KAFKA_EXTENSIONS_MAX])
{
    size_t count = 0;

    for (char *name; (name = strsep(&text, ",")) != NULL;) {
        name += strspn(name, " ");
        const size_t len = strspn(name, LETTERS);

        if (count == 2 * KAFKA_EXTENSIONS_MAX || len == 0 || name[len] != '=' ||
            strncmp(name, "auth=", strlen("auth=")) == 0)
            return 0;
        name[len] = '\0';
        parts[count++] = name;
        parts[count++] = name + len + 1;
    }
    return count;
}

/* Moves *at to the next entry of a list and returns its length, or 0 at the end. */
static size_t next_entry(const char **at)
{
    *at += strspn(*at, ", ");
    return strcspn(*at, ", ");
}

static int refuse(const char *name, struct tg_errmsg *msg)
{
    const char *advice = "see docs/reference/sql.md#kafka for the list";

    if (strstr(name, "schema.registry") != NULL || strstr(name, "basic.auth") != NULL)
        advice = "a schema registry takes " REGISTRY_URL ", " REGISTRY_LOGIN " and " REGISTRY_CA;
    else if (strstr(name, ".location") != NULL)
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
    if (setting->login != KAFKA_LOGIN_NO_TOKEN && !setting->is_long && !is_printable_ascii(value))
        return tg_fail(msg, TG_INVALID, "%s may contain only printable ASCII characters", name);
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

static bool has_value(const struct properties *source, const char *name, const char *value)
{
    const char *found = properties_get(source, name);

    return found != NULL && strcasecmp(found, value) == 0;
}

static int check_oauth(const struct kafka_login *login, struct tg_errmsg *msg)
{
    char extensions[VALUE_LENGTH_MAX + 1];
    const char *parts[2 * KAFKA_EXTENSIONS_MAX];

    if (login->token_url == NULL || login->client_id == NULL || login->client_secret == NULL)
        return tg_fail(msg, TG_INVALID,
                       "OAuth needs " TOKEN_URL ", " OAUTH "client.id and " CLIENT_SECRET);
    if (!object_url_is_address(login->token_url))
        return tg_fail(msg, TG_INVALID,
                       "invalid " TOKEN_URL "; expected http[s]://host[:port][/path], without a "
                       "login or a query");
    if (login->extensions == NULL)
        return 0;
    snprintf(extensions, sizeof extensions, "%s", login->extensions);
    if (kafka_split_extensions(extensions, parts) == 0)
        return tg_fail(msg, TG_INVALID,
                       "invalid " OAUTH "extensions; expected up to %d of name=value between "
                       "commas, with only letters in a name, which cannot be \"auth\"",
                       KAFKA_EXTENSIONS_MAX);
    return 0;
}

static bool is_region(const char *text)
{
    return text != NULL && text[strspn(text, LETTERS "0123456789-")] == '\0' &&
           strlen(text) <= REGION_LENGTH_MAX;
}

/* Whoever receives a token can log in with it. So only a broker that proves its name to a CA of the
 * operator's choice may get one of the node's identity. */
static int check_iam(const struct properties *source, const struct object_settings *aws,
                     struct tg_errmsg *msg)
{
    const bool has_keys = aws->access_key != NULL;
    const bool chooses_trust =
        properties_get(source, PREFIX "ssl.ca.pem") != NULL ||
        has_value(source, PREFIX "ssl.endpoint.identification.algorithm", "none");

    if (!is_region(aws->region))
        return tg_fail(msg, TG_INVALID, "IAM needs aws.region, with a name such as eu-west-1");
    if (!has_value(source, PREFIX "security.protocol", "SASL_SSL"))
        return tg_fail(msg, TG_INVALID, "IAM needs the property.security.protocol SASL_SSL");
    if (has_keys != (aws->secret_key != NULL) || has_keys == (aws->credentials != NULL))
        return tg_fail(
            msg, TG_INVALID,
            "IAM needs either aws.access_key and aws.secret_key, or \"" KAFKA_NODE_IDENTITY
            "\" = \"DEFAULT\" for the participants' identity");
    if (aws->external_id != NULL && aws->role_arn == NULL)
        return tg_fail(msg, TG_INVALID, "aws.external_id needs aws.role_arn");
    if (aws->credentials != NULL && chooses_trust)
        return tg_fail(msg, TG_INVALID,
                       KAFKA_NODE_IDENTITY
                       " cannot be combined with property.ssl.ca.pem, or with "
                       "skipping the check of the broker's name; remove that property, and give "
                       "participants a private CA in AWS_CA_BUNDLE");
    return 0;
}

/* Checks that the job has exactly one kind of login, and all that this kind needs. */
static int check_login(const struct properties *source, bool has_sasl, struct tg_errmsg *msg)
{
    const struct kafka_login login = kafka_settings_login(source);
    const bool has_tokens = has_value(source, PREFIX "sasl.mechanism", "OAUTHBEARER") ||
                            has_value(source, PREFIX "sasl.mechanisms", "OAUTHBEARER");
    const bool has_user = properties_get(source, PREFIX "sasl.username") != NULL;
    const bool has_password = properties_get(source, PREFIX "sasl.password") != NULL;

    for (uint32_t i = 0; i < source->count; i++) {
        const char *name = source->list[i].name;

        if (kafka_settings_is_for_tokens(name) && !has_tokens)
            return tg_fail(msg, TG_INVALID, "%s needs the property.sasl.mechanism OAUTHBEARER",
                           name);
        if (kafka_settings_is_for_tokens(name) && login_of(name) != login.kind)
            return tg_fail(msg, TG_INVALID,
                           "give the properties of OAuth or those of IAM, not both");
    }
    if (!has_tokens)
        return has_sasl && !(has_user && has_password)
                   ? tg_fail(msg, TG_INVALID,
                             "SASL needs property.sasl.username and property.sasl.password")
                   : 0;
    if (has_user || has_password)
        return tg_fail(msg, TG_INVALID,
                       "OAUTHBEARER takes no property.sasl.username or property.sasl.password; "
                       "leave them out, or set them to \"\"");
    if (login.kind == KAFKA_LOGIN_NO_TOKEN)
        return tg_fail(msg, TG_INVALID,
                       "OAUTHBEARER needs " TOKEN_URL " for OAuth, or aws.region for Amazon's IAM");
    return login.kind == KAFKA_LOGIN_OAUTH ? check_oauth(&login, msg)
                                           : check_iam(source, &login.aws, msg);
}

/* Without the matching protocol, librdkafka would ignore credentials and connect in plain text. */
static int check_security(const struct properties *source, struct tg_errmsg *msg)
{
    const char *protocol = properties_get(source, PREFIX "security.protocol");
    const bool sasl = protocol != NULL && strcasestr(protocol, "SASL") != NULL;
    const bool tls = protocol != NULL && strcasestr(protocol, "SSL") != NULL;

    for (uint32_t i = 0; i < source->count; i++) {
        const char *name = source->list[i].name;

        if (registry_is_property(name))
            continue;
        if ((!sasl && strstr(name, ".sasl.") != NULL) || (!tls && strstr(name, ".ssl.") != NULL))
            return tg_fail(msg, TG_INVALID, "%s needs a matching property.security.protocol", name);
    }
    if (sasl && (properties_get(source, PREFIX "sasl.mechanism") == NULL) ==
                    (properties_get(source, PREFIX "sasl.mechanisms") == NULL))
        return tg_fail(msg, TG_INVALID, "SASL needs one property.sasl.mechanism");
    return check_login(source, sasl, msg);
}

int kafka_settings_check_change(const struct properties *stored, const struct properties *given,
                                struct tg_errmsg *msg)
{
    const char *old = properties_get(stored, TOKEN_URL), *url = properties_get(given, TOKEN_URL);
    const bool moves = old != NULL && url != NULL && url[0] != '\0' && strcmp(old, url) != 0;

    if (moves && properties_get(given, CLIENT_SECRET) == NULL)
        return tg_fail(msg, TG_INVALID,
                       "the job would send its stored " CLIENT_SECRET " to a new address; give "
                       "that property again in the same statement");
    return 0;
}

int kafka_settings_check(const struct properties *source, struct tg_errmsg *msg)
{
    const char *topic = properties_get(source, "kafka_topic");
    const size_t len = topic != NULL ? strspn(topic, TOPIC_CHARACTERS) : 0;
    int err = 0;

    for (uint32_t i = 0; err == 0 && i < source->count; i++)
        if (!registry_is_property(source->list[i].name))
            err = check_value(source->list[i].name, source->list[i].value, msg);
    if (err == 0)
        err = check_brokers(properties_get(source, "kafka_broker_list"), msg);
    if (err == 0 && (len == 0 || len > TOPIC_LENGTH_MAX || topic[len] != '\0'))
        err = tg_fail(msg, TG_INVALID, "kafka_topic must be the name of one topic");
    return err != 0 ? err : check_security(source, msg);
}
