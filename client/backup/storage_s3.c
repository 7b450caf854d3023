/* SPDX-License-Identifier: Apache-2.0 */
/* Objects under a prefix of an S3 bucket. */
#include <inttypes.h>
#include <string.h>

#include "client/backup/storage.h"
#include "common/base/check.h"
#include "common/base/random.h"
#include "common/s3/object_client.h"

#define CLAIM "writer"

struct bucket {
    struct storage storage; /* must be first */
    struct object_client *client;
    struct buf url;
    size_t prefix_len;
};

/* Valid until the next call. */
static const char *url_of(struct bucket *b, const char *name)
{
    b->url.len = b->prefix_len;
    buf_append_str(&b->url, name);
    TG_CHECK_MEMORY(buf_cstr(&b->url) != NULL);
    return (const char *)b->url.data;
}

static int put(struct storage *storage, const char *name, struct slice bytes, struct tg_errmsg *msg)
{
    struct bucket *b = (struct bucket *)storage;
    const char *url = url_of(b, name);

    return object_put(b->client, url, bytes, msg) == 0
               ? 0
               : tg_wrap(msg, TG_IO, "could not write \"%s\"", url);
}

static int get(struct storage *storage, const char *name, struct buf *out, struct tg_errmsg *msg)
{
    struct bucket *b = (struct bucket *)storage;
    const char *url = url_of(b, name);
    const int err = object_get_whole(b->client, url, STORAGE_OBJECT_BYTES_MAX, out, msg);

    return err == 0 ? 0
                    : tg_wrap(msg, err == TG_NOT_FOUND ? err : TG_IO, "could not read \"%s\"", url);
}

static void close_bucket(struct storage *storage)
{
    struct bucket *b = (struct bucket *)storage;

    object_client_close(b->client);
    buf_close(&b->url);
    free(b);
}

static int refuse_object(void *ctx, const char *key, const struct object_info *info,
                         struct tg_errmsg *msg)
{
    const bool is_folder = info->bytes == 0 && key[strlen(key) - 1] == '/';

    (void)ctx;
    return is_folder ? 0
                     : tg_fail(msg, TG_EXISTS, "it is not empty; give each backup a new prefix");
}

/* Of two commands that both find the prefix empty, only one reads back its own id. */
static int claim(struct bucket *b, struct tg_errmsg *msg)
{
    struct buf found = BUF_INIT;
    char id[32];
    int err = object_list(b->client, url_of(b, ""), true, refuse_object, NULL, msg);

    snprintf(id, sizeof id, "%016" PRIx64 "\n", random_u64(random_system()));
    if (err == 0)
        err = object_create(b->client, url_of(b, CLAIM), slice_str(id), msg);
    if (err == 0 || err == TG_CONFLICT)
        err = get(&b->storage, CLAIM, &found, msg);
    if (err == 0 && !slice_equal_str(buf_slice(&found), id))
        err = tg_fail(msg, TG_EXISTS, "another backup is being written there");
    buf_close(&found);
    return err == 0 ? 0 : tg_wrap(msg, err, "could not write to \"%s\"", url_of(b, ""));
}

static const char *variable(const char *name, const char *otherwise)
{
    const char *value = getenv(name);

    return value != NULL && value[0] != '\0' ? value : otherwise;
}

int storage_open_s3(const char *url, bool for_writing, uint64_t retry_s, struct storage **storage,
                    struct tg_errmsg *msg)
{
    const struct object_options options = {
        .settings = {.endpoint =
                         variable("AWS_ENDPOINT_URL_S3", variable("AWS_ENDPOINT_URL", NULL)),
                     .region = variable("AWS_REGION", variable("AWS_DEFAULT_REGION", NULL)),
                     .access_key = variable("AWS_ACCESS_KEY_ID", NULL),
                     .secret_key = variable("AWS_SECRET_ACCESS_KEY", NULL),
                     .session_token = variable("AWS_SESSION_TOKEN", NULL),
                     .path_style = variable("TIDEGATE_S3_PATH_STYLE", NULL),
                     .ca_file = variable("AWS_CA_BUNDLE", NULL)},
        .retry_ms = retry_s * 1000};
    struct object_url parts;

    if (object_url_parse(url, &parts, NULL) != 0 || parts.bucket.len == 0)
        return tg_fail(msg, TG_INVALID,
                       "invalid location of a backup; expected a directory or s3://bucket/prefix");
    struct bucket *b = tg_must_calloc(1, sizeof *b);
    b->storage = (struct storage){put, get, close_bucket};
    buf_printf(&b->url, "%s%s", url, url[strlen(url) - 1] == '/' ? "" : "/");
    b->prefix_len = b->url.len;
    int err = object_client_open(&options, &b->client, msg);
    if (err == 0 && for_writing)
        err = claim(b, msg);
    if (err == 0)
        *storage = &b->storage;
    else
        close_bucket(&b->storage);
    return err;
}
