/* SPDX-License-Identifier: Apache-2.0 */
/* Property names are those of Doris, in their current and older spellings. */
#include "common/source/broker_settings.h"

#include <string.h>
#include <strings.h>

#include "common/source/glob.h"

#define COUNT(array) (sizeof(array) / sizeof(array)[0])

static int set_property(struct object_settings *s, const struct named_text *property,
                        struct tg_errmsg *msg)
{
    const char *ignored = NULL;
    const struct {
        const char **value;
        const char *name, *alias;
    } known[] = {{&s->endpoint, "s3.endpoint", "aws_endpoint"},
                 {&s->region, "s3.region", "aws_region"},
                 {&s->access_key, "s3.access_key", "aws_access_key"},
                 {&s->secret_key, "s3.secret_key", "aws_secret_key"},
                 {&s->session_token, "s3.session_token", "aws_token"},
                 {&s->credentials, "s3.credentials", NULL},
                 {&s->role_arn, "s3.role_arn", NULL},
                 {&s->external_id, "s3.external_id", NULL},
                 {&s->sse, "s3.sse", NULL},
                 {&s->kms_key_id, "s3.kms_key_id", NULL},
                 {&s->path_style, "use_path_style", "s3.use_path_style"},
                 {&s->authorization, "http.header.authorization", NULL},
                 {&s->ca_pem, "ssl.ca.pem", NULL},
                 {&ignored, "provider", NULL},
                 {&ignored, "s3.connection.maximum", "aws_max_connections"},
                 {&ignored, "s3.connection.timeout", "aws_connection_timeout_ms"},
                 {&ignored, "s3.connection.request.timeout", "aws_request_timeout_ms"}};

    if (strcmp(property->name, "provider") == 0 && strcasecmp(property->value, "azure") == 0)
        return tg_fail(msg, TG_UNSUPPORTED,
                       "provider AZURE is not supported; use https URLs with a SAS token");
    for (size_t i = 0; i < COUNT(known); i++) {
        if (strcmp(property->name, known[i].name) != 0 &&
            (known[i].alias == NULL || strcmp(property->name, known[i].alias) != 0))
            continue;
        if (*known[i].value != NULL)
            return tg_fail(msg, TG_INVALID, "property \"%s\" is given under two names",
                           known[i].name);
        *known[i].value = property->value;
        return 0;
    }
    return tg_fail(msg, TG_UNSUPPORTED,
                   "property \"%s\" is not supported; see docs/guide/broker-load.md",
                   property->name);
}

int broker_settings_parse(const struct properties *source, struct object_settings *settings,
                          struct tg_errmsg *msg)
{
    int err = 0;

    *settings = (struct object_settings){0};
    for (uint32_t i = 0; i < source->count && err == 0; i++)
        err = set_property(settings, &source->list[i], msg);
    return err != 0 ? err : object_settings_check(settings, msg);
}

struct extension {
    const char *suffix;
    const char *format;
    bool is_supported;
};

/* NULL for CSV and for unknown names. */
static const struct extension *find_extension(const char *url)
{
    static const char *const compressed[] = {".gz",   ".bz2", ".lz4",    ".zst",
                                             ".zstd", ".lzo", ".deflate"};
    static const struct extension extensions[] = {
        {".json", "json", true},   {".jsonl", "json", true},   {".ndjson", "json", true},
        {".arrow", "arrow", true}, {".arrows", "arrow", true}, {".parquet", "parquet", true},
        {".orc", "ORC", false},    {".avro", "Avro", false},   {".snappy", "Snappy", false}};
    struct slice name = slice_of(url, (size_t)object_url_shown(url));

    for (size_t i = 0; i < COUNT(compressed); i++)
        if (object_name_ends_with(name, compressed[i]))
            name.len -= strlen(compressed[i]);
    for (size_t i = 0; i < COUNT(extensions); i++)
        if (object_name_ends_with(name, extensions[i].suffix))
            return &extensions[i];
    return NULL;
}

int broker_check_format(const struct job_target *target, const char *url, struct tg_errmsg *msg)
{
    const struct extension *extension = find_extension(url);

    if (extension != NULL && !extension->is_supported)
        return tg_fail(
            msg, TG_UNSUPPORTED,
            "%s is not supported; convert \"%.*s\" to CSV, JSON, Parquet or an Arrow stream",
            extension->format, object_url_shown(url), url);
    if (extension != NULL && properties_get(&target->headers, "format") == NULL)
        return tg_fail(msg, TG_INVALID,
                       "\"%.*s\" would be read as CSV; add FORMAT AS \"%s\", or narrow the pattern",
                       object_url_shown(url), url, extension->format);
    return 0;
}

static void infer_format(struct job_target *target)
{
    const char *format = NULL;

    for (uint32_t i = 0; i < target->path_count; i++) {
        const struct extension *extension = find_extension(target->paths[i].url);

        if (extension == NULL || (format != NULL && strcmp(format, extension->format) != 0))
            return;
        format = extension->format;
    }
    if (format != NULL && properties_get(&target->headers, "format") == NULL)
        (void)properties_set(&target->headers, "format", format);
}

static int check_path(const struct job_target *target, const char *text, struct tg_errmsg *msg)
{
    struct object_url url;
    int err = object_url_parse(text, &url, msg);

    if (err != 0)
        return err;
    if (url.bucket.len > 0 && (url.path.len == 0 || url.path.data[url.path.len - 1] == '/'))
        return tg_fail(msg, TG_INVALID,
                       "\"%.200s\" names no object; to load a directory, end it with /*", text);
    if (url.bucket.len > 0 && !glob_is_valid((const char *)url.path.data))
        return tg_fail(msg, TG_INVALID, "invalid pattern \"%.200s\"; check its [...] and {...}",
                       text);
    return broker_check_format(target, text, msg);
}

int broker_job_prepare(struct job *job, struct tg_errmsg *msg)
{
    struct object_settings settings;
    int err = broker_settings_parse(&job->source, &settings, msg);

    for (uint32_t t = 0; t < job->target_count; t++) {
        struct job_target *target = &job->targets[t];

        infer_format(target);
        for (uint32_t i = 0; i < target->path_count && err == 0; i++)
            err = check_path(target, target->paths[i].url, msg);
    }
    return err;
}
