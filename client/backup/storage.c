/* SPDX-License-Identifier: Apache-2.0 */
/* Objects as the files of one directory, or under a prefix of an S3 bucket. */
#include "client/backup/storage.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/whole_file.h"
#include "common/s3/credentials_cache.h"
#include "common/s3/object_client.h"

struct storage {
    struct object_client *s3; /* either this or dir is NULL */
    DIR *dir;
    bool is_new;
    struct buf path;
    size_t prefix_len;
};

/* Valid until the next call. */
static const char *path_of(struct storage *s, const char *name)
{
    s->path.len = s->prefix_len;
    buf_append_str(&s->path, name);
    TG_CHECK_MEMORY(buf_cstr(&s->path) != NULL);
    return (const char *)s->path.data;
}

/* For a directory, err is an errno value. */
static int explain(struct storage *s, int err, const char *verb, const char *name,
                   struct tg_errmsg *msg)
{
    const int code = err == (s->s3 != NULL ? TG_NOT_FOUND : ENOENT) ? TG_NOT_FOUND : TG_IO;

    if (err != 0 && s->s3 == NULL)
        tg_fail(msg, code, "%s", strerror(err));
    return err == 0 ? 0 : tg_wrap(msg, code, "could not %s \"%s\"", verb, path_of(s, name));
}

static int open_file(const struct storage *s, const char *name, int flags)
{
    return openat(dirfd(s->dir), name, flags | O_CLOEXEC, 0600);
}

void storage_remove(struct storage *s, const char *name)
{
    (void)(s->s3 != NULL ? object_delete(s->s3, path_of(s, name), NULL)
                         : unlinkat(dirfd(s->dir), name, 0));
}

int storage_put(struct storage *s, const char *name, struct slice bytes, struct tg_errmsg *msg)
{
    char temporary[NAME_MAX];

    if (s->s3 != NULL)
        return explain(s, object_put(s->s3, path_of(s, name), bytes, msg), "write", name, msg);
    const int at = dirfd(s->dir);
    snprintf(temporary, sizeof temporary, ".%s", name);
    storage_remove(s, temporary);
    int error = whole_file_write(open_file(s, temporary, O_WRONLY | O_CREAT | O_EXCL), bytes);
    if (error == 0 && (renameat(at, temporary, at, name) != 0 || fsync(at) != 0))
        error = errno;
    return explain(s, error, "write", name, msg);
}

int storage_get(struct storage *s, const char *name, struct buf *out, struct tg_errmsg *msg)
{
    buf_clear(out);
    const int err = s->s3 != NULL
                        ? object_get_whole(s->s3, path_of(s, name), STORAGE_BYTES_MAX, out, msg)
                        : whole_file_read(open_file(s, name, O_RDONLY), STORAGE_BYTES_MAX, out);
    return explain(s, err, "read", name, msg);
}

/* The first read is for storage without locks or conditional writes, and the second for a lost response. */
int storage_create(struct storage *s, const char *name, struct slice bytes, struct tg_errmsg *msg)
{
    struct buf found = BUF_INIT;
    int err = storage_get(s, name, &found, msg);

    if (err == TG_NOT_FOUND)
        err = s->s3 != NULL ? object_create(s->s3, path_of(s, name), bytes, msg)
                            : storage_put(s, name, bytes, msg);
    if (err == 0 || err == TG_CONFLICT)
        err = storage_get(s, name, &found, msg);
    if (err == 0 && !slice_equal(buf_slice(&found), bytes))
        err = tg_fail(msg, TG_EXISTS, "another backup has written it");
    buf_close(&found);
    return err == 0 ? 0 : tg_wrap(msg, err, "could not create \"%s\"", path_of(s, name));
}

bool storage_share(struct storage *s, struct storage *from, const char *name)
{
    if (s->s3 != NULL || from->s3 != NULL)
        return s->s3 != NULL && from->s3 != NULL &&
               object_copy(s->s3, path_of(from, name), path_of(s, name), NULL) == 0;
    storage_remove(s, name);
    return linkat(dirfd(from->dir), name, dirfd(s->dir), name, AT_SYMLINK_FOLLOW) == 0 &&
           whole_file_write(open_file(s, name, O_RDONLY), slice_of(NULL, 0)) == 0 &&
           fsync(dirfd(s->dir)) == 0;
}

const char *storage_etag(struct storage *s, const char *name)
{
    return s->s3 != NULL ? object_etag(s->s3, path_of(s, name)) : "";
}

static int add_name(void *names, const char *key, const struct object_info *info,
                    struct tg_errmsg *msg)
{
    const char *name = basename(key);

    (void)info, (void)msg;
    if (name[strspn(name, ".")] != '\0' && strcmp(name, "lost+found") != 0) /* not a folder */
        buf_append(names, name, strlen(name) + 1);
    return 0;
}

int storage_list(struct storage *s, struct buf *names, struct tg_errmsg *msg)
{
    if (s->s3 != NULL)
        return explain(s, object_list(s->s3, path_of(s, ""), true, add_name, names, msg), "list",
                       "", msg);
    rewinddir(s->dir);
    for (const struct dirent *e; (errno = 0, e = readdir(s->dir)) != NULL;)
        add_name(names, e->d_name, NULL, msg);
    return explain(s, errno, "list", "", msg);
}

/* All storages of the process share their temporary keys. */
static struct credentials_source *shared_keys;

static void open_keys(void)
{
    shared_keys = credentials_cache_open(NULL);
}

static int open_s3(struct storage *s, const char *url, uint64_t retry_s, struct tg_errmsg *msg)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    const char *access_key = object_variable("AWS_ACCESS_KEY_ID", NULL);

    pthread_once(&once, open_keys);
    const struct object_options options = {
        .settings = {.endpoint = object_variable("AWS_ENDPOINT_URL_S3",
                                                 object_variable("AWS_ENDPOINT_URL", NULL)),
                     .region =
                         object_variable("AWS_REGION", object_variable("AWS_DEFAULT_REGION", NULL)),
                     .access_key = access_key,
                     .secret_key = object_variable("AWS_SECRET_ACCESS_KEY", NULL),
                     .session_token = object_variable("AWS_SESSION_TOKEN", NULL),
                     .credentials = access_key == NULL ? "node" : NULL,
                     .role_arn = object_variable("TIDEGATE_S3_ROLE_ARN", NULL),
                     .external_id = object_variable("TIDEGATE_S3_EXTERNAL_ID", NULL),
                     .sse = object_variable("TIDEGATE_S3_SSE", NULL),
                     .kms_key_id = object_variable("TIDEGATE_S3_KMS_KEY_ID", NULL),
                     .path_style = object_variable("TIDEGATE_S3_PATH_STYLE", NULL),
                     .ca_file = object_variable("AWS_CA_BUNDLE", NULL)},
        .keys = shared_keys,
        .retry_ms = retry_s * 1000};
    struct object_url parts;

    if (object_url_parse(url, &parts, NULL) != 0 || parts.bucket.len == 0)
        return tg_fail(msg, TG_INVALID,
                       "invalid location of a backup; expected a directory or s3://bucket/prefix");
    int err = object_client_open(&options, &s->s3, msg);
    /* Without retries, so that who has forgotten the keys learns it soon. */
    if (err == 0 && access_key == NULL) {
        struct buf keys = BUF_INIT;

        err = shared_keys->get(shared_keys, &options, "s3", url, false, &keys, msg);
        buf_close(&keys);
    }
    return err;
}

int storage_open(const char *path, bool for_writing, uint64_t retry_s, struct storage **storage,
                 struct tg_errmsg *msg)
{
    struct storage *s = *storage = tg_must_calloc(1, sizeof *s);

    buf_printf(&s->path, "%s%s", path, basename(path)[0] == '\0' ? "" : "/");
    s->prefix_len = s->path.len;
    if (strstr(path, "://") != NULL)
        return open_s3(s, path, retry_s, msg);
    s->is_new = for_writing && mkdir(path, 0700) == 0;
    if (for_writing && !s->is_new && errno != EEXIST)
        return explain(s, errno, "create", "", msg);
    if ((s->dir = opendir(path)) == NULL)
        return explain(s, errno, "open", "", msg);
    /* Not every file system can lock a directory. */
    if (for_writing && flock(dirfd(s->dir), LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
        return tg_fail(msg, TG_EXISTS, "another backup is being written to \"%s\"", path);
    const int error =
        s->is_new ? whole_file_write(open_file(s, "..", O_RDONLY), slice_of(NULL, 0)) : 0;
    return explain(s, error, "sync the parent of", "", msg);
}

void storage_close(struct storage *s)
{
    if (s == NULL)
        return;
    if (s->is_new)
        (void)rmdir(path_of(s, "")); /* succeeds only if nothing was written */
    if (s->dir != NULL)
        closedir(s->dir);
    object_client_close(s->s3);
    buf_close(&s->path);
    free(s);
}
