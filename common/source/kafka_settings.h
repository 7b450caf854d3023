/* SPDX-License-Identifier: Apache-2.0 */
/* The properties of FROM KAFKA, other than partitions and offsets. Pure. See docs/guide/routine-load.md. */
#ifndef TG_COMMON_SOURCE_KAFKA_SETTINGS_H
#define TG_COMMON_SOURCE_KAFKA_SETTINGS_H

#include "common/base/err.h"
#include "common/catalog/properties.h"
#include "common/source/object_url.h"

/* With this property, a job logs in with the cloud identity of the participants. */
#define KAFKA_NODE_IDENTITY "aws.credentials_provider"

enum { KAFKA_EXTENSIONS_MAX = 16 };

enum kafka_login_kind { KAFKA_LOGIN_NO_TOKEN, KAFKA_LOGIN_OAUTH, KAFKA_LOGIN_IAM };

/* How a job gets the tokens of the mechanism OAUTHBEARER. Its strings are borrowed, or NULL. */
struct kafka_login {
    enum kafka_login_kind kind;
    const char *token_url, *client_id, *client_secret, *scope;
    const char *token_ca_pem; /* the CA of the token server */
    const char *extensions;   /* see kafka_split_extensions() */
    struct object_settings aws;
};

/* Returns 0 or TG_INVALID. The message quotes no value that could be a secret. Ignores the properties of
 * registry_settings.h. */
int kafka_settings_check(const struct properties *source, struct tg_errmsg *msg);
/* Call it before the properties `given` by a statement are applied to the `stored` ones. Refuses
 * another token server, with TG_INVALID, unless the secret that it would receive is given again. */
int kafka_settings_check_change(const struct properties *stored, const struct properties *given,
                                struct tg_errmsg *msg);

/* The login of checked properties. */
struct kafka_login kafka_settings_login(const struct properties *source);
/* Whether a property belongs to a login with tokens. librdkafka gets none of those. */
bool kafka_settings_is_for_tokens(const char *name);
/* Splits "name=value,..." in place, into names and values in turn. Returns the number of those
 * parts, or 0 if the text is not a list of SASL extensions (RFC 7628, section 3.1). */
size_t kafka_split_extensions(char *text, const char *parts[2 * KAFKA_EXTENSIONS_MAX]);

/* librdkafka's name for a property, or NULL if it is not passed on. */
const char *kafka_settings_client_name(const char *name);

#endif
