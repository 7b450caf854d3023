/* SPDX-License-Identifier: Apache-2.0 */
/* The requests are those of the AWS STS API reference, of "Container credential provider" in the
 * reference guide, and of IMDSv2 in the Amazon EC2 User Guide. */
#include "common/s3/credentials_providers.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "common/base/json.h"
#include "common/base/percent.h"
#include "common/base/whole_file.h"
#include "common/s3/s3_xml.h"
#include "common/s3/transfer.h"

enum { REQUEST_MS = 10000, TOKEN_BYTES_MAX = 16 * 1024, RESPONSE_BYTES_MAX = 64 * 1024 };
enum { URL_BYTES = 2048 };
enum { ACCESS_KEY, SECRET_KEY, TOKEN, EXPIRATION, FIELDS };

/* The operator chose these hosts, so the limits on jobs do not apply. A policy also turns proxies off. */
static const struct host_policy ANY_HOST = {.allowed =
                                                "0.0.0.0/0,::/0,169.254.0.0/16,fd00:ec2::/32"};

static int call(struct transfer *t, struct transfer_request request, struct tg_errmsg *msg)
{
    request.limit_ms = REQUEST_MS;
    int err = transfer_start(t, &request, msg);

    if (err == 0 && (err = transfer_wait(t, RESPONSE_BYTES_MAX, msg)) == 0 &&
        t->body.len >= RESPONSE_BYTES_MAX)
        err = tg_fail(msg, TG_DENIED, "the response is too large");
    return err == 0 && buf_cstr(&t->body) == NULL ? tg_fail(msg, TG_NOMEM, "out of memory") : err;
}

/* Whether the text can be part of a header. */
static bool is_token(struct slice text)
{
    for (size_t i = 0; i < text.len; i++)
        if (text.data[i] < ' ' || text.data[i] > '~')
            return false;
    return text.len > 0 && text.len <= TOKEN_BYTES_MAX;
}

/* The file is read each time, since Kubernetes replaces it. */
static int read_token(const char *path, struct buf *token, struct tg_errmsg *msg)
{
    const int error = whole_file_read(open(path, O_RDONLY | O_CLOEXEC), TOKEN_BYTES_MAX, token);

    while (token->len > 0 && token->data[token->len - 1] <= ' ')
        token->len--;
    if (error == 0 && is_token(buf_slice(token)) && buf_cstr(token) != NULL)
        return 0;
    return tg_fail(msg, TG_DENIED, "could not read the token file \"%s\": %s", path,
                   error != 0 ? strerror(error) : "it is not one line of text");
}

/* RFC 3339. */
static bool parse_time(struct slice text, uint64_t *ms)
{
    struct tm time = {0};
    char copy[64];

    snprintf(copy, sizeof copy, "%.*s", (int)text.len, (const char *)text.data);
    const char *rest = strptime(copy, "%Y-%m-%dT%H:%M:%S", &time);
    if (rest == NULL || strptime(rest + strspn(rest, ".0123456789"), "%z", &time) == NULL)
        return false;
    const long offset = time.tm_gmtoff;
    const time_t seconds = timegm(&time) - offset;
    *ms = (uint64_t)seconds * 1000;
    return seconds > 0;
}

static int accept_keys(const struct slice fields[FIELDS], struct issued_credentials *issued,
                       struct tg_errmsg *msg)
{
    for (int i = 0; i < EXPIRATION; i++) {
        if (!is_token(fields[i]) && (i != TOKEN || fields[i].len > 0))
            return tg_fail(msg, TG_DENIED, "a key is missing or malformed");
        buf_append(&issued->keys, fields[i].data, fields[i].len);
        buf_append_u8(&issued->keys, 0);
    }
    if (fields[EXPIRATION].len > 0 && !parse_time(fields[EXPIRATION], &issued->expires_ms))
        return tg_fail(msg, TG_DENIED, "the keys have an invalid time of expiry");
    return issued->keys.err != 0 ? tg_fail(msg, TG_NOMEM, "out of memory") : 0;
}

static int accept_json(const struct transfer *t, struct issued_credentials *issued,
                       struct tg_errmsg *msg)
{
    static const char *const names[] = {"AccessKeyId", "SecretAccessKey", "Token", "Expiration"};
    struct slice fields[FIELDS];
    struct json_doc *doc;

    if (json_doc_parse(t->body.data, t->body.len, NULL, &doc, NULL) != 0)
        return tg_fail(msg, TG_DENIED, "the response is not JSON");
    for (int i = 0; i < FIELDS; i++) {
        const struct json_value *value = json_value_get(json_doc_root(doc), names[i]);

        fields[i] = value != NULL ? json_value_text(value) : slice_str("");
    }
    const int err = accept_keys(fields, issued, msg);
    json_doc_close(doc);
    return err;
}

/* `name` and `value` are one more parameter, unless the value is NULL. */
static int ask_sts(struct transfer *t, const char *action, const char *role, const char *name,
                   const char *value, struct issued_credentials *issued, struct tg_errmsg *msg)
{
    static const char *const names[] = {"AccessKeyId", "SecretAccessKey", "SessionToken",
                                        "Expiration"};
    const char *parameters[][2] = {
        {"RoleArn", role},
        {"RoleSessionName", object_variable("AWS_ROLE_SESSION_NAME", "tidegate")},
        {name, value}};
    struct buf form = BUF_INIT, texts[FIELDS] = {BUF_INIT};
    struct slice fields[FIELDS];
    char amazon[128], path[128];

    snprintf(amazon, sizeof amazon, "https://sts.%s.amazonaws.com/",
             object_settings_region(&t->options.settings));
    buf_printf(&form, "Action=%s&Version=2011-06-15", action);
    for (size_t i = 0; i < 3 && parameters[i][1] != NULL; i++) {
        buf_printf(&form, "&%s=", parameters[i][0]);
        percent_encode(slice_str(parameters[i][1]), "", &form);
    }
    const struct transfer_request request = {
        .method = "POST",
        .url = object_variable("AWS_ENDPOINT_URL_STS", object_variable("AWS_ENDPOINT_URL", amazon)),
        .service = "sts",
        .headers = {"Content-Type: application/x-www-form-urlencoded"},
        .body = buf_slice(&form)};
    int err = form.err != 0 ? tg_fail(msg, TG_NOMEM, "out of memory") : call(t, request, msg);
    for (int i = 0; err == 0 && i < FIELDS; i++) {
        snprintf(path, sizeof path, "/%sResponse/%sResult/Credentials/%s", action, action,
                 names[i]);
        const char *text = s3_xml_text(buf_slice(&t->body), path, &texts[i]);
        fields[i] = slice_str(text != NULL ? text : "");
    }
    if (err == 0)
        err = accept_keys(fields, issued, msg);
    for (int i = 0; i < FIELDS; i++)
        buf_close(&texts[i]);
    buf_close(&form);
    return err;
}

static int from_web_identity(struct transfer *t, const char *file,
                             struct issued_credentials *issued, struct tg_errmsg *msg)
{
    const char *role = object_variable("AWS_ROLE_ARN", NULL);
    struct buf token = BUF_INIT;
    int err = role != NULL ? read_token(file, &token, msg)
                           : tg_fail(msg, TG_DENIED, "AWS_ROLE_ARN is not set");

    if (err == 0)
        err = ask_sts(t, "AssumeRoleWithWebIdentity", role, "WebIdentityToken", buf_cstr(&token),
                      issued, msg);
    buf_close(&token);
    return err;
}

static int from_container(struct transfer *t, const char *host, const char *path,
                          struct issued_credentials *issued, struct tg_errmsg *msg)
{
    const char *file = object_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE", NULL);
    struct buf token = BUF_INIT;
    char url[URL_BYTES];
    int err = file != NULL ? read_token(file, &token, msg) : 0;

    snprintf(url, sizeof url, "%s%s", host, path);
    t->options.hosts = &ANY_HOST;
    t->options.settings.authorization =
        file != NULL ? buf_cstr(&token)
                     : object_variable("AWS_CONTAINER_AUTHORIZATION_TOKEN", NULL);
    if (err == 0)
        err = call(t, (struct transfer_request){.method = "GET", .url = url}, msg);
    buf_close(&token);
    return err != 0 ? err : accept_json(t, issued, msg);
}

/* Gets a session token, then the name of the instance's role, then its keys. */
static int from_instance(struct transfer *t, struct issued_credentials *issued,
                         struct tg_errmsg *msg)
{
    const char *host =
        object_variable("AWS_EC2_METADATA_SERVICE_ENDPOINT", "http://169.254.169.254");
    const int host_len = (int)strlen(host) - (host[strlen(host) - 1] == '/');
    char url[URL_BYTES], header[TOKEN_BYTES_MAX + 64] = "X-aws-ec2-metadata-token-ttl-seconds: 60";
    struct transfer_request request = {.method = "PUT", .url = url, .headers = {header}};
    int err;

    t->options.hosts = &ANY_HOST;
    snprintf(url, sizeof url, "%.*s/latest/api/token", host_len, host);
    if ((err = call(t, request, msg)) != 0)
        return err;
    if (!is_token(buf_slice(&t->body)))
        return tg_fail(msg, TG_DENIED, "the response is not a token");
    snprintf(header, sizeof header, "X-aws-ec2-metadata-token: %s", buf_cstr(&t->body));
    request.method = "GET";
    for (int step = 0; err == 0 && step < 2; step++) {
        const char *role = step > 0 ? buf_cstr(&t->body) : "";

        snprintf(url, sizeof url, "%.*s/latest/meta-data/iam/security-credentials/%.*s", host_len,
                 host, (int)strcspn(role, "\r\n"), role);
        err = call(t, request, msg);
    }
    if (err == TG_NOT_FOUND)
        return tg_fail(msg, TG_DENIED, "the instance has no role; attach one to it");
    return err != 0 ? err : accept_json(t, issued, msg);
}

/* Nothing that a job chooses may affect where the request goes, or whose certificate is trusted. */
static struct transfer begin(const struct object_options *options)
{
    return (struct transfer){
        .options = {.settings = {.region = object_variable(
                                     "AWS_REGION", object_variable("AWS_DEFAULT_REGION", NULL)),
                                 .ca_file = object_variable("AWS_CA_BUNDLE", NULL)},
                    .hosts = options->hosts != NULL ? &ANY_HOST : NULL,
                    .stop = options->stop,
                    .clock = options->clock}};
}

static int end(struct transfer *t, int err, const char *verb, const char *object,
               struct tg_errmsg *msg)
{
    const bool is_temporary = err == TG_UNREACHABLE || err == TG_CANCELED || err == TG_NOMEM;

    transfer_close(t);
    return err == 0
               ? 0
               : tg_wrap(msg, is_temporary ? err : TG_DENIED, "could not %s %.200s", verb, object);
}

int credentials_provider_fetch(const struct object_options *options,
                               struct issued_credentials *issued, struct tg_errmsg *msg)
{
    const struct slice fixed[FIELDS] = {slice_str(object_variable("AWS_ACCESS_KEY_ID", "")),
                                        slice_str(object_variable("AWS_SECRET_ACCESS_KEY", "")),
                                        slice_str(object_variable("AWS_SESSION_TOKEN", ""))};
    struct transfer t = begin(options);
    const char *value, *source = "the container's credential endpoint";
    int err = 0;

    if (fixed[ACCESS_KEY].len > 0) {
        source = "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY";
        err = accept_keys(fixed, issued, msg);
    } else if ((value = object_variable("AWS_WEB_IDENTITY_TOKEN_FILE", NULL)) != NULL) {
        source = "STS for the web identity";
        err = from_web_identity(&t, value, issued, msg);
    } else if ((value = object_variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", NULL)) != NULL) {
        err = from_container(&t, "http://169.254.170.2", value, issued, msg);
    } else if ((value = object_variable("AWS_CONTAINER_CREDENTIALS_FULL_URI", NULL)) != NULL) {
        err = from_container(&t, "", value, issued, msg);
    } else if (strcasecmp(object_variable("AWS_EC2_METADATA_DISABLED", ""), "true") != 0) {
        source = "the instance metadata service, and no AWS_* variable names another source";
        err = from_instance(&t, issued, msg);
    }
    return end(&t, err, "get credentials from", source, msg);
}

int credentials_provider_assume_role(const struct object_options *options,
                                     struct issued_credentials *issued, struct tg_errmsg *msg)
{
    const struct object_settings *s = &options->settings;
    struct transfer t = begin(options);

    t.options.settings.access_key = s->access_key;
    t.options.settings.secret_key = s->secret_key;
    t.options.settings.session_token = s->session_token;
    const int err =
        ask_sts(&t, "AssumeRole", s->role_arn, "ExternalId", s->external_id, issued, msg);
    return end(&t, err, "assume the role", s->role_arn, msg);
}
