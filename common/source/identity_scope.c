/* SPDX-License-Identifier: Apache-2.0 */
/* Whoever receives a signed request can repeat it, and learns the session token. So every part of the
 * host's name must be the operator's choice, or a region of Amazon's. */
#include "common/source/identity_scope.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/source/export_location.h"

/* Takes the next entry of a list, without surrounding spaces and final slashes. */
static bool take_entry(const char **list, char entry[IDENTITY_LIST_BYTES])
{
    const char *at = *list + strspn(*list, ", ");
    size_t len = strcspn(at, ",");

    *list = at + len;
    while (len > 0 && (at[len - 1] == ' ' || at[len - 1] == '/'))
        len--;
    snprintf(entry, IDENTITY_LIST_BYTES, "%.*s", (int)len, at);
    return *at != '\0';
}

int identity_scope_validate(const struct identity_scope *scope, struct tg_errmsg *msg)
{
    char entry[IDENTITY_LIST_BYTES], url[EXPORT_LOCATION_BYTES];

    for (const char *list = scope->locations; take_entry(&list, entry);)
        if (export_location_parse(entry, url, NULL) != 0 || url[0] != 's' ||
            strchr(entry, '*') != NULL)
            return tg_fail(msg, TG_INVALID,
                           "invalid entry \"%.200s\" in job_identity_locations; expected "
                           "s3://bucket or s3://bucket/prefix, without wildcards",
                           entry);
    for (const char *list = scope->endpoints; take_entry(&list, entry);)
        if (object_settings_check(&(struct object_settings){.endpoint = entry}, msg) != 0)
            return tg_wrap(msg, TG_INVALID, "job_identity_endpoints");
    return host_list_validate("job_identity_brokers", scope->brokers, msg);
}

int identity_scope_check_broker(const struct identity_scope *scope, const char *name,
                                const struct sockaddr *resolved, struct tg_errmsg *msg)
{
    if (host_list_has(scope->brokers, name, resolved))
        return 0;
    return tg_fail(msg, TG_REFUSED,
                   "the node's identity is not allowed for the broker %.200s; add it to the "
                   "participants' option job_identity_brokers, or give the job keys",
                   name);
}

/* A server or a proxy might resolve "..", also between backslashes. */
static bool climbs(const char *key)
{
    for (size_t len; *key != '\0'; key += len + (key[len] != '\0'))
        if ((len = strcspn(key, "/\\")) == 2 && strncmp(key, "..", 2) == 0)
            return true;
    return false;
}

/* The slash after the location is required, since a listing of "a" would include "ab/". */
static bool has_location(const char *list, const struct object_url *url)
{
    const char *path = (const char *)url->bucket.data;
    char entry[IDENTITY_LIST_BYTES];

    while (take_entry(&list, entry)) {
        const char *allowed = entry + strlen("s3://");

        if (strncmp(path, allowed, strlen(allowed)) == 0 && path[strlen(allowed)] == '/')
            return !climbs(path);
    }
    return false;
}

/* The host and port of an endpoint or URL, after the scheme if that is http. */
static struct slice origin_of(const char *text)
{
    const size_t scheme = strncasecmp(text, "http://", 7) == 0 ? 7 : 0;

    text += strncasecmp(text, "https://", 8) == 0 ? 8 : 0;
    return slice_of(text, scheme + strcspn(text + scheme, "/?#"));
}

/* Below amazonaws.com, names with a dot or those of S3 can belong to any customer. */
static bool is_amazon_region(const char *region)
{
    return strchr(region, '.') == NULL && strncasecmp(region, "s3", 2) != 0;
}

int identity_scope_check(const struct identity_scope *scope, const struct object_settings *settings,
                         const char *service, const char *url, struct tg_errmsg *msg)
{
    const char *region = object_settings_region(settings);
    char amazon[256], entry[IDENTITY_LIST_BYTES];
    struct object_url parts;
    const int err = object_url_parse(url, &parts, msg);

    if (err != 0)
        return err;
    if (parts.bucket.len > 0 && !has_location(scope->locations, &parts))
        return tg_fail(msg, TG_REFUSED,
                       "the node's identity is not allowed for this location; add it to the "
                       "participants' option job_identity_locations, or give the job keys");
    snprintf(amazon, sizeof amazon, "%s.%s.amazonaws.com", service, region);
    const char *endpoint = parts.bucket.len > 0 ? settings->endpoint : url;
    const struct slice origin = origin_of(endpoint != NULL ? endpoint : amazon);
    const char *list =
        scope->endpoints[0] == '\0' && is_amazon_region(region) ? amazon : scope->endpoints;
    /* BUCKET.HOST is not the operator's choice. A server that ignores it takes the bucket from the key. */
    const bool is_exact = parts.bucket.len == 0 || object_is_path_style(settings, parts.bucket) ||
                          slice_equal_str(origin, amazon);
    while (scope->locations[0] != '\0' && take_entry(&list, entry))
        if (slice_equal(origin, origin_of(entry)))
            return is_exact
                       ? 0
                       : tg_fail(msg, TG_REFUSED,
                                 "the node's identity is not allowed for subdomains of %.200s; "
                                 "set use_path_style to true",
                                 entry);
    return tg_fail(msg, TG_REFUSED,
                   "the node's identity is not allowed for the endpoint %.*s; add it to the "
                   "participants' option job_identity_endpoints, or give the job keys",
                   (int)origin.len, (const char *)origin.data);
}
