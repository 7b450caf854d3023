/* SPDX-License-Identifier: Apache-2.0 */
/* The URL has StarRocks's name, and may contain a login as it does there. The login's own property has
 * the name and the form that Confluent's clients use. */
#include "common/source/registry_settings.h"

#include <string.h>
#include <strings.h>

#include "common/base/check.h"
#include "common/base/percent.h"
#include "common/source/object_url.h"

enum { VALUE_BYTES_MAX = 2048 }; /* of the URL, and of the login */

bool registry_is_property(const char *name)
{
    return strcmp(name, REGISTRY_URL) == 0 || strcmp(name, REGISTRY_LOGIN) == 0 ||
           strcmp(name, REGISTRY_CA) == 0;
}

void registry_settings_prepare(struct properties *source, const struct properties *given)
{
    const char *old = properties_get(source, REGISTRY_URL),
               *url = properties_get(given, REGISTRY_URL);

    if (old == NULL || url == NULL || strcmp(old, url) == 0)
        return;
    properties_remove(source, REGISTRY_LOGIN);
    if (strncasecmp(url, "https:", strlen("https:")) != 0)
        properties_remove(source, REGISTRY_CA);
}

/* A password may contain any character, so the login ends at the last @ of the whole URL. Otherwise a part
 * of a password with a slash could be taken for the host or the path, and shown. */
static int move_login(struct properties *source, struct tg_errmsg *msg)
{
    const char *url = properties_get(source, REGISTRY_URL);
    const char *scheme_end = strstr(url, "://"), *at = strrchr(url, '@');
    struct buf login = BUF_INIT, rest = BUF_INIT;

    if (scheme_end == NULL || at == NULL || at < scheme_end)
        return 0;
    if (properties_get(source, REGISTRY_LOGIN) != NULL)
        return tg_fail(msg, TG_INVALID,
                       "both " REGISTRY_URL " and " REGISTRY_LOGIN " have a login; give only one");
    const char *begin = scheme_end + strlen("://");
    percent_decode(slice_of(begin, (size_t)(at - begin)), false, &login);
    buf_printf(&rest, "%.*s%s", (int)(begin - url), url, at + 1);
    TG_CHECK_MEMORY(buf_cstr(&login) != NULL && buf_cstr(&rest) != NULL);
    const bool fits = properties_set(source, REGISTRY_URL, (const char *)rest.data) &&
                      properties_set(source, REGISTRY_LOGIN, (const char *)login.data);
    buf_close(&login);
    buf_close(&rest);
    return fits ? 0 : tg_fail(msg, TG_INVALID, "a job has at most %d properties", PROPERTIES_MAX);
}

static int check_values(const struct properties *source, struct tg_errmsg *msg)
{
    const char *url = properties_get(source, REGISTRY_URL);
    const char *login = properties_get(source, REGISTRY_LOGIN);

    if (strlen(url) > VALUE_BYTES_MAX || strchr(url, ',') != NULL || !object_url_is_address(url))
        return tg_fail(msg, TG_INVALID,
                       REGISTRY_URL " must be one URL, such as https://host:8081, without a query");
    if (login != NULL && (strlen(login) > VALUE_BYTES_MAX || strchr(login, ':') == NULL))
        return tg_fail(
            msg, TG_INVALID,
            "the login of the schema registry must be user:password, in at most %d bytes",
            VALUE_BYTES_MAX);
    if (properties_get(source, REGISTRY_CA) != NULL &&
        strncasecmp(url, "https:", strlen("https:")) != 0)
        return tg_fail(msg, TG_INVALID, REGISTRY_CA " needs a URL that begins with https://");
    return 0;
}

int registry_settings_complete(struct job *job, struct tg_errmsg *msg)
{
    if (!job_target_is_avro(&job->targets[0])) {
        for (uint32_t i = 0; i < job->source.count; i++)
            if (registry_is_property(job->source.list[i].name))
                return tg_fail(msg, TG_INVALID,
                               "%s is only for the format avro; set 'format' to 'avro', or leave "
                               "the property empty",
                               job->source.list[i].name);
        return 0;
    }
    if (properties_get(&job->source, REGISTRY_URL) == NULL)
        return tg_fail(msg, TG_INVALID,
                       "the format avro needs a schema registry; set " REGISTRY_URL
                       " in FROM KAFKA");
    const int err = move_login(&job->source, msg);

    return err != 0 ? err : check_values(&job->source, msg);
}
