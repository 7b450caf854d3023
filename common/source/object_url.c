/* SPDX-License-Identifier: Apache-2.0 */
/* Everything that becomes part of a request is validated or escaped here. */
#include "common/source/object_url.h"

#include <string.h>
#include <strings.h>

#include "common/base/address.h"
#include "common/base/ascii.h"
#include "common/base/percent.h"
#include "common/source/glob.h"

#define LOWER_NAME "abcdefghijklmnopqrstuvwxyz0123456789-"
#define NAME       LOWER_NAME "ABCDEFGHIJKLMNOPQRSTUVWXYZ_."

enum { BUCKET_BYTES_MAX = 255, REGION_BYTES_MAX = 63 };

static size_t skip(const char *text, const char *prefix)
{
    return strncasecmp(text, prefix, strlen(prefix)) == 0 ? strlen(prefix) : 0;
}

static size_t http_scheme(const char *text)
{
    return skip(text, "http://") + skip(text, "https://");
}

static bool has_control(const char *text)
{
    for (; text != NULL && *text != '\0'; text++)
        if ((unsigned char)*text < ' ' || *text == 0x7F)
            return true;
    return false;
}

static bool is_authority(const char *text, size_t len)
{
    char address[ADDRESS_BYTES] = "", host[HOST_BYTES];
    uint16_t port;

    if (len < sizeof address)
        memcpy(address, text, len);
    return address_split(address, host, &port, NULL) == 0 ||
           address_parse_host(text, len, host, NULL) == 0;
}

const char *object_settings_region(const struct object_settings *settings)
{
    return settings->region != NULL ? settings->region : "us-east-1";
}

static int check_role(const struct object_settings *s, struct tg_errmsg *msg)
{
    if (s->credentials != NULL && strcmp(s->credentials, "node") != 0)
        return tg_fail(msg, TG_INVALID, "s3.credentials must be \"node\", or left out");
    /* The job's own CA could vouch for any host. */
    if (s->credentials != NULL && (s->access_key != NULL || s->ca_pem != NULL))
        return tg_fail(msg, TG_INVALID,
                       "s3.credentials cannot be combined with keys or ssl.ca.pem; remove those, "
                       "and give participants a private CA in AWS_CA_BUNDLE");
    if (s->role_arn != NULL && s->credentials == NULL && s->access_key == NULL)
        return tg_fail(msg, TG_INVALID,
                       "s3.role_arn needs credentials with which to assume the role; give keys, or "
                       "set s3.credentials to \"node\"");
    if (s->external_id != NULL && s->role_arn == NULL)
        return tg_fail(msg, TG_INVALID, "an external id needs a role; set its ARN too");
    if (s->sse != NULL && !ascii_list_has(s->kms_key_id != NULL ? "aws:kms aws:kms:dsse"
                                                                : "aws:kms aws:kms:dsse AES256",
                                          ' ', slice_str(s->sse)))
        return tg_fail(msg, TG_INVALID,
                       "invalid server-side encryption; expected aws:kms, aws:kms:dsse, or AES256 "
                       "without a KMS key");
    return 0;
}

int object_settings_check(const struct object_settings *settings, struct tg_errmsg *msg)
{
    const struct object_settings *s = settings;
    const char *region = object_settings_region(s);

    if (s->endpoint != NULL) {
        const char *authority = s->endpoint + http_scheme(s->endpoint);
        const size_t len = strcspn(authority, "/");

        if (!is_authority(authority, len) || strlen(authority) > len + 1)
            return tg_fail(msg, TG_INVALID,
                           "invalid S3 endpoint; expected [http[s]://]host[:port]");
    }
    if (region[strspn(region, NAME)] != '\0' || strlen(region) > REGION_BYTES_MAX)
        return tg_fail(msg, TG_INVALID, "invalid S3 region; expected a name such as eu-west-1");
    if ((s->access_key == NULL) != (s->secret_key == NULL) ||
        (s->session_token != NULL && s->access_key == NULL))
        return tg_fail(msg, TG_INVALID,
                       "incomplete S3 credentials; give both an access key and a secret key");
    if (has_control(s->access_key) || has_control(s->secret_key) || has_control(s->session_token) ||
        has_control(s->authorization) || has_control(s->role_arn) || has_control(s->external_id) ||
        has_control(s->kms_key_id))
        return tg_fail(msg, TG_INVALID,
                       "a credential contains a line break or another control character");
    if (s->path_style != NULL && strcasecmp(s->path_style, "true") != 0 &&
        strcasecmp(s->path_style, "false") != 0)
        return tg_fail(msg, TG_INVALID, "use_path_style must be true or false");
    return check_role(s, msg);
}

static int parse_http(const char *authority, struct object_url *url, struct tg_errmsg *msg)
{
    const size_t len = strcspn(authority, "/?#");

    if (memchr(authority, '@', len) != NULL)
        return tg_fail(msg, TG_INVALID,
                       "a URL may not contain a login; use the property http.header.authorization");
    if (!is_authority(authority, len) || has_control(authority) || strchr(authority, ' ') != NULL)
        return tg_fail(msg, TG_INVALID,
                       "invalid URL; expected http[s]://host[:port]/path, with spaces as %%20");
    url->path = slice_of(authority + len, strcspn(authority + len, "?#"));
    return 0;
}

int object_url_parse(const char *text, struct object_url *url, struct tg_errmsg *msg)
{
    const char *bucket = text + skip(text, "s3://") + skip(text, "s3a://");
    const size_t len = strspn(bucket, NAME);

    *url = (struct object_url){.path = slice_str("")};
    if (http_scheme(text) > 0)
        return parse_http(text + http_scheme(text), url, msg);
    if (bucket == text && (skip(text + len, "://") == 0 || skip(text, "file:") > 0))
        return tg_fail(
            msg, TG_INVALID,
            "jobs may not read local files; use `tidegate load`, or an s3:// or http[s]:// URL");
    if (bucket == text)
        return tg_fail(msg, TG_INVALID, "%.*s:// is not supported; use an s3:// or http[s]:// URL",
                       (int)len, text);
    url->bucket = slice_of(bucket, len);
    url->path = slice_str(bucket + len + (bucket[len] == '/'));
    if (len == 0 || len > BUCKET_BYTES_MAX || bucket[0] == '.' ||
        (bucket[len] != '/' && bucket[len] != '\0') || url->path.len > OBJECT_KEY_BYTES_MAX)
        return tg_fail(msg, TG_INVALID,
                       "invalid URL; expected s3://bucket/key, with a key of at most %d bytes",
                       OBJECT_KEY_BYTES_MAX);
    return 0;
}

bool object_url_is_address(const char *text)
{
    struct object_url url = {0};

    return object_url_parse(text, &url, NULL) == 0 && url.bucket.len == 0 &&
           strpbrk(text, "?#") == NULL;
}

int object_url_shown(const char *text)
{
    return (int)strcspn(text, http_scheme(text) > 0 ? "?#" : "");
}

/* By default, wherever BUCKET.HOST is unlikely to resolve or to match a certificate. */
bool object_is_path_style(const struct object_settings *s, struct slice bucket)
{
    const char *authority = s->endpoint != NULL ? s->endpoint + http_scheme(s->endpoint) : NULL;

    if (s->path_style != NULL)
        return strcasecmp(s->path_style, "true") == 0;
    return strspn((const char *)bucket.data, LOWER_NAME) < bucket.len ||
           (authority != NULL &&
            (strchr(authority, ':') != NULL || strchr(authority, '.') == NULL ||
             authority[strspn(authority, "0123456789./")] == '\0'));
}

void object_url_locate(const struct object_settings *settings, const struct object_url *url,
                       struct buf *out)
{
    const char *endpoint = settings->endpoint;
    const char *authority = endpoint != NULL ? endpoint + http_scheme(endpoint) : NULL;
    const bool path_style = object_is_path_style(settings, url->bucket);

    buf_append_str(out, endpoint != NULL && skip(endpoint, "http://") > 0 ? "http://" : "https://");
    if (!path_style)
        buf_printf(out, "%.*s.", (int)url->bucket.len, (const char *)url->bucket.data);
    if (authority != NULL)
        buf_printf(out, "%.*s/", (int)strcspn(authority, "/"), authority);
    else
        buf_printf(out, "s3.%s.amazonaws.com/", object_settings_region(settings));
    if (path_style)
        buf_printf(out, "%.*s/", (int)url->bucket.len, (const char *)url->bucket.data);
    percent_encode(url->path, "/", out);
}

bool object_name_ends_with(struct slice name, const char *suffix)
{
    const size_t len = strlen(suffix);

    return name.len >= len && skip((const char *)name.data + name.len - len, suffix) == len;
}
