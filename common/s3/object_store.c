/* SPDX-License-Identifier: Apache-2.0 */
/* In a folder, a hard link stands for the conditional PUT. Every path is opened one component at a time,
 * so that nobody who can write below an allowed folder can lead us out of it. */
#include "common/s3/object_store.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/activity.h"
#include "common/base/check.h"
#include "common/base/memory_account.h"
#include "common/base/whole_file.h"
#include "common/s3/object_cache.h"
#include "common/s3/object_client.h"
#include "common/source/export_location.h"

#define FILE_SCHEME "file://"

enum { NAME_BYTES_MAX = 128 };
/* Other users' engines read the files. The allowed folder's own mode decides who gets that far. */
enum { FILE_MODE = 0644, FOLDER_MODE = 0755 };

enum {
    UPLOADS_MAX = 8,          /* in the background, for one store */
    PROCESS_UPLOADS_MAX = 64, /* for all stores */
    UPLOAD_SPARE_SIXTEENTHS = 8,
    /* Another connection costs more than it saves for this many objects below this size. */
    FEW_OBJECTS = 8,
    SMALL_OBJECT_BYTES = 1024 * 1024
};

static atomic_uint upload_stores; /* in this process */

/* A slot for background uploads. Its thread writes only the members after `name`. */
struct upload {
    struct object_store *store; /* with a connection of its own; NULL until first used */
    pthread_t thread;
    bool is_started; /* and not yet joined */
    char name[NAME_BYTES_MAX + 1];
    uint8_t *bytes;
    size_t len; /* charged to the budget */
    int err;
    struct tg_errmsg msg;
};

struct object_store {
    char url[EXPORT_LOCATION_BYTES];
    char object[EXPORT_LOCATION_BYTES + NAME_BYTES_MAX + 1];
    struct object_client *client; /* NULL for a folder */
    size_t root_len;              /* of the part of `url` that ends with the allowed folder */
    struct object_store_options options;
    uint64_t added;                     /* calls of object_store_start_add */
    struct upload uploads[UPLOADS_MAX]; /* used in turn */
    const struct upload *failed;        /* the first that did, or NULL */
};

/* Valid until the next call. */
static const char *url_of(struct object_store *s, const char *name)
{
    TG_CHECK(strlen(name) <= NAME_BYTES_MAX);
    snprintf(s->object, sizeof s->object, "%s/%s", s->url, name);
    return s->object;
}

static const char *file_of(const char *name)
{
    return strchr(name, '/') + 1;
}

/* Names the object in an error. Callers take TG_CONFLICT for another writer's object, which only a
 * create can show. For any other request, the server has reported a temporary conflict. */
static int explain(struct object_store *s, int err, const char *verb, const char *name,
                   struct tg_errmsg *msg)
{
    if (err == TG_CONFLICT && strcmp(verb, "create") != 0)
        err = TG_UNREACHABLE;
    return err == 0 ? 0 : tg_wrap(msg, err, "could not %s \"%s\"", verb, url_of(s, name));
}

/* ---- Folders. The static functions return 0 or an errno value. ---- */

static int from_errno(int error, struct tg_errmsg *msg)
{
    const int err = error == ENOENT                      ? TG_NOT_FOUND
                    : error == EEXIST                    ? TG_CONFLICT
                    : error == EFBIG                     ? TG_TOO_LARGE
                    : error == ENOMEM                    ? TG_NOMEM
                    : error == ECANCELED                 ? TG_CANCELED
                    : error == EACCES || error == EROFS  ? TG_DENIED
                    : error == ELOOP || error == ENOTDIR ? TG_REFUSED
                                                         : TG_IO;

    if (err == TG_REFUSED)
        return tg_fail(msg, err, "its path has a symbolic link, or a file of the wrong kind");
    return error == 0 ? 0 : tg_fail(msg, err, "%s", strerror(error));
}

/* Replaces *fd with its child, or with -1. */
static int descend(int *fd, const char *name, bool create)
{
    const bool is_new = create && mkdirat(*fd, name, FOLDER_MODE) == 0;
    int error = create && !is_new && errno != EEXIST ? errno : 0;
    const int child = openat(*fd, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);

    if (child >= 0)
        error = is_new && (fchmod(child, FOLDER_MODE) != 0 || fsync(*fd) != 0) ? errno : 0;
    else if (error == 0)
        error = errno;
    close(*fd);
    if (error != 0 && child >= 0)
        close(child);
    *fd = error == 0 ? child : -1;
    return error;
}

/* Opens the folder that has the object. */
static int open_folder(struct object_store *s, const char *name, bool create, int *fd)
{
    char path[sizeof s->object], *rest;

    activity_note_progress();
    *fd = -1;
    if (s->options.s3.stop != NULL && atomic_load(s->options.s3.stop))
        return ECANCELED;
    snprintf(path, sizeof path, "%s", url_of(s, name));
    *strrchr(path, '/') = '\0';
    path[s->root_len] = '\0';
    *fd = open(s->root_len > strlen(FILE_SCHEME) ? path + strlen(FILE_SCHEME) : "/",
               O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int error = *fd < 0 ? errno : 0;
    for (char *part = strtok_r(path + s->root_len + 1, "/", &rest); part != NULL && error == 0;
         part = strtok_r(NULL, "/", &rest))
        error = descend(fd, part, create);
    return error;
}

static int read_file(struct object_store *s, const char *name, size_t max, struct buf *out)
{
    struct stat status;
    int folder, error = open_folder(s, name, false, &folder);

    buf_clear(out);
    if (error != 0)
        return error;
    const int fd = openat(folder, file_of(name), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    if (fd >= 0 && (fstat(fd, &status) != 0 || !S_ISREG(status.st_mode))) {
        close(fd);
        error = ELOOP;
    } else {
        error = whole_file_read(fd, max, out);
    }
    close(folder);
    return error;
}

/* Writes `first`, and then gives it the name `name` unless that is NULL. */
static int write_file(struct object_store *s, const char *first, const char *name, bool replace,
                      struct slice bytes)
{
    int folder, error = open_folder(s, first, true, &folder);

    if (error != 0)
        return error;
    const int fd =
        openat(folder, file_of(first), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, FILE_MODE);
    if (fd >= 0)
        (void)fchmod(fd, FILE_MODE);
    error = whole_file_write(fd, bytes);
    if (error == 0 && name != NULL &&
        (replace ? renameat(folder, file_of(first), folder, file_of(name))
                 : linkat(folder, file_of(first), folder, file_of(name), 0)) != 0)
        error = errno == ENOENT ? EAGAIN : errno; /* somebody took it for a leftover */
    if (fd >= 0 && (error != 0 || name != NULL))
        (void)unlinkat(folder, file_of(first), 0);
    const int sync_error = whole_file_write(folder, slice_of(NULL, 0));
    return error != 0 ? error : sync_error;
}

static int delete_file(struct object_store *s, const char *name)
{
    int folder, error = open_folder(s, name, false, &folder);

    if (error == 0) {
        error = unlinkat(folder, file_of(name), 0) != 0 ? errno : 0;
        close(folder);
    }
    return error == ENOENT ? 0 : error;
}

/* Also syncs the folder: the caller may rely on a name whose writer has not synced it yet. */
static int list_files(struct object_store *s, const char *prefix, object_store_visit *visit,
                      void *data, struct tg_errmsg *msg)
{
    const char *start = file_of(prefix);
    char name[NAME_BYTES_MAX + NAME_MAX + 1];
    int folder, err = 0, error = open_folder(s, prefix, false, &folder);

    if (error != 0)
        return error == ENOENT ? 0 : from_errno(error, msg);
    DIR *dir = fdopendir(folder);
    TG_CHECK_MEMORY(dir != NULL);
    for (const struct dirent *e; err == 0 && (errno = 0, e = readdir(dir)) != NULL;) {
        snprintf(name, sizeof name, "%.*s%s", (int)(start - prefix), prefix, e->d_name);
        if (e->d_name[0] != '.' && strncmp(e->d_name, start, strlen(start)) == 0)
            err = visit(data, name);
    }
    if (err == 0 && (errno != 0 || fsync(folder) != 0))
        err = from_errno(errno, msg);
    closedir(dir);
    return err;
}

static int find_root(struct object_store *s, const char *folders, struct tg_errmsg *msg)
{
    const char *path = s->url + strlen(FILE_SCHEME);

    for (const char *at = folders != NULL ? folders : ""; *at != '\0'; at += strspn(at, ", ")) {
        const char *root = at;
        size_t len = strcspn(at, ",");

        for (at += len; len > 0 && (root[len - 1] == '/' || root[len - 1] == ' ');)
            len--;
        if (root[0] == '/' && strncmp(path, root, len) == 0 &&
            (path[len] == '/' || path[len] == '\0')) {
            s->root_len = strlen(FILE_SCHEME) + len;
            return 0;
        }
    }
    return tg_fail(msg, TG_REFUSED,
                   "\"%s\" is not in a folder that the participants' option export_folders allows; "
                   "add its folder there, or stop the export and create it elsewhere",
                   path);
}

/* ---- The cache of objects on S3 ---- */

static bool uses_cache(const struct object_store *s, const char *name)
{
    return s->client != NULL && s->options.cache != NULL && s->options.is_cached(name);
}

static struct object_cache_key key_of(struct object_store *s, const char *name)
{
    return (struct object_cache_key){.endpoint = s->options.s3.settings.endpoint,
                                     .url = url_of(s, name)};
}

/* Replaces `out` with the cached copy. Returns whether there is one, and it is current. */
static bool read_cached(struct object_store *s, const char *name, size_t max, struct buf *out)
{
    const bool is_immutable = s->options.is_immutable != NULL && s->options.is_immutable(name);
    char etag[OBJECT_VERSION_BYTES];

    return object_cache_get(s->options.cache, key_of(s, name), max, out, etag) &&
           (is_immutable || strcmp(object_etag(s->client, url_of(s, name)), etag) == 0);
}

/* Caches an object that has just been added. An upload in parts returns no ETag header, but nobody
 * else writes that name, so the ETag can be requested afterwards. */
static void cache_added(struct object_store *s, const char *name, struct slice bytes)
{
    const char *etag = bytes.len > OBJECT_PART_BYTES ? object_etag(s->client, url_of(s, name))
                                                     : object_last_etag(s->client);

    object_cache_put(s->options.cache, key_of(s, name), bytes, etag);
}

/* ---- Background uploads ----
 *
 * The bytes of an object are charged to the budget, not to the caller's account, and its thread frees
 * them. A caller that lacks memory therefore waits for its uploads as for any other request. */

static void *run_upload(void *data)
{
    struct upload *u = data;

    u->err = object_store_add(u->store, u->name, slice_of(u->bytes, u->len), &u->msg);
    free(u->bytes);
    memory_budget_release(u->store->options.memory, u->len);
    return NULL;
}

static void close_slot(struct upload *u)
{
    object_store_close(u->store);
    u->store = NULL;
    atomic_fetch_sub(&upload_stores, 1);
}

/* Returns false if the process cannot spare a connection or the memory. */
static bool prepare_upload(struct object_store *s, struct upload *u, size_t len)
{
    if (u->store == NULL && (atomic_fetch_add(&upload_stores, 1) >= PROCESS_UPLOADS_MAX ||
                             object_store_open(&s->options, &u->store, &u->msg) != 0))
        close_slot(u);
    return u->store != NULL && !memory_budget_is_contended(s->options.memory) &&
           memory_budget_charge_leaving(s->options.memory, len, UPLOAD_SPARE_SIXTEENTHS);
}

/* Takes the bytes. If there is no thread to spare, it uploads them itself. */
static int start_upload(struct upload *u, const char *name, struct buf *bytes,
                        struct tg_errmsg *msg)
{
    TG_CHECK(!u->is_started && strlen(name) <= NAME_BYTES_MAX && bytes->len > 0);
    struct memory_account *account = memory_account_enter(NULL);
    uint8_t *taken = buf_take(bytes, &u->len), *exact = realloc(taken, u->len);

    snprintf(u->name, sizeof u->name, "%s", name);
    u->bytes = exact != NULL ? exact : taken;
    u->is_started = pthread_create(&u->thread, NULL, run_upload, u) == 0;
    if (!u->is_started)
        run_upload(u);
    memory_account_enter(account);
    return u->is_started || u->err == 0 ? 0 : tg_fail_with(msg, u->err, &u->msg);
}

/* Waits for the upload of `name`, or for all if that is NULL. Returns the store's first failure. */
static int wait_uploaded(struct object_store *s, const char *name, struct tg_errmsg *msg)
{
    for (struct upload *u = s->uploads; u < s->uploads + UPLOADS_MAX; u++) {
        if (!u->is_started || (name != NULL && strcmp(u->name, name) != 0))
            continue;
        pthread_join(u->thread, NULL);
        u->is_started = false;
        if (u->err != 0 && s->failed == NULL)
            s->failed = u;
    }
    if (s->failed != NULL && msg != NULL)
        *msg = s->failed->msg;
    return s->failed != NULL ? s->failed->err : 0;
}

int object_store_start_add(struct object_store *s, const char *name, struct buf *bytes,
                           struct tg_errmsg *msg)
{
    struct upload *u = &s->uploads[s->added++ % UPLOADS_MAX];
    const bool is_worthwhile = bytes->len >= (s->added > FEW_OBJECTS ? 1 : SMALL_OBJECT_BYTES);
    const int err = wait_uploaded(s, u->name, msg);

    if (err != 0)
        return err;
    return is_worthwhile && prepare_upload(s, u, bytes->len)
               ? start_upload(u, name, bytes, msg)
               : object_store_add(s, name, buf_slice(bytes), msg);
}

int object_store_flush(struct object_store *s, struct tg_errmsg *msg)
{
    return wait_uploaded(s, NULL, msg);
}

/* ---- Both kinds ---- */

int object_store_open(const struct object_store_options *options, struct object_store **store,
                      struct tg_errmsg *msg)
{
    struct object_store *s = *store = tg_must_calloc(1, sizeof *s);
    const int err = export_location_parse(options->location, s->url, msg);

    s->options = *options;
    if (err != 0)
        return err;
    return strncmp(s->url, FILE_SCHEME, strlen(FILE_SCHEME)) == 0
               ? find_root(s, options->folders, msg)
               : object_client_open(&options->s3, &s->client, msg);
}

void object_store_close(struct object_store *s)
{
    if (s == NULL)
        return;
    (void)object_store_flush(s, NULL);
    for (struct upload *u = s->uploads; u < s->uploads + UPLOADS_MAX; u++)
        if (u->store != NULL)
            close_slot(u);
    object_client_close(s->client);
    free(s);
}

const char *object_store_url(const struct object_store *s)
{
    return s->url;
}

bool object_store_is_folder(const struct object_store *s)
{
    return s->client == NULL;
}

int object_store_get(struct object_store *s, const char *name, size_t max, struct buf *out,
                     struct tg_errmsg *msg)
{
    if (wait_uploaded(s, name, msg) != 0)
        return s->failed->err;
    if (uses_cache(s, name) && read_cached(s, name, max, out))
        return 0;
    const int err = s->client != NULL ? object_get_whole(s->client, url_of(s, name), max, out, msg)
                                      : from_errno(read_file(s, name, max, out), msg);

    if (err == 0 && uses_cache(s, name))
        object_cache_put(s->options.cache, key_of(s, name), buf_slice(out),
                         object_last_etag(s->client));
    return explain(s, err, "read", name, msg);
}

int object_store_add(struct object_store *s, const char *name, struct slice bytes,
                     struct tg_errmsg *msg)
{
    const int err = s->client != NULL ? object_put(s->client, url_of(s, name), bytes, msg)
                                      : from_errno(write_file(s, name, NULL, false, bytes), msg);

    if (err == 0 && uses_cache(s, name))
        cache_added(s, name, bytes);
    return explain(s, err, "write", name, msg);
}

int object_store_replace(struct object_store *s, const char *name, const char *scratch,
                         struct slice bytes, struct tg_errmsg *msg)
{
    if (object_store_flush(s, msg) != 0)
        return s->failed->err;
    const int err = s->client != NULL ? object_put(s->client, url_of(s, name), bytes, msg)
                                      : from_errno(write_file(s, scratch, name, true, bytes), msg);

    return explain(s, err, "write", name, msg);
}

int object_store_create(struct object_store *s, const char *name, const char *scratch,
                        struct slice bytes, struct tg_errmsg *msg)
{
    if (object_store_flush(s, msg) != 0)
        return s->failed->err;
    const int err = s->client != NULL ? object_create(s->client, url_of(s, name), bytes, msg)
                                      : from_errno(write_file(s, scratch, name, false, bytes), msg);

    if (err == 0 && uses_cache(s, name))
        object_cache_put(s->options.cache, key_of(s, name), bytes, object_last_etag(s->client));
    return explain(s, err, "create", name, msg);
}

int object_store_check_create(struct object_store *s, const char *scratch, struct tg_errmsg *msg)
{
    if (s->client == NULL)
        return 0;
    int err = object_store_add(s, scratch, slice_str("1"), msg);
    if (err != 0)
        return err;
    err = object_store_create(s, scratch, scratch, slice_str("2"), msg);
    (void)object_store_delete(s, scratch, NULL);
    if (err == 0)
        return tg_fail(msg, TG_UNSUPPORTED,
                       "the server of \"%s\" ignores If-None-Match, so it could lose a commit; use "
                       "one that supports conditional writes",
                       s->url);
    return err == TG_CONFLICT ? 0 : err;
}

int object_store_delete(struct object_store *s, const char *name, struct tg_errmsg *msg)
{
    (void)wait_uploaded(s, name, NULL);
    const int err = s->client != NULL ? object_delete(s->client, url_of(s, name), msg)
                                      : from_errno(delete_file(s, name), msg);

    if (uses_cache(s, name))
        object_cache_remove(s->options.cache, key_of(s, name));
    return explain(s, err, "delete", name, msg);
}

struct listing {
    struct slice prefix; /* of the keys that were asked for */
    size_t name_at;
    object_store_visit *visit;
    void *data;
};

static int visit_key(void *ctx, const char *key, const struct object_info *info,
                     struct tg_errmsg *msg)
{
    const struct listing *l = ctx;

    (void)info, (void)msg;
    if (strncmp(key, (const char *)l->prefix.data, l->prefix.len) != 0 ||
        strchr(key + l->prefix.len, '/') != NULL)
        return 0;
    return l->visit(l->data, key + l->name_at);
}

int object_store_list(struct object_store *s, const char *prefix, object_store_visit *visit,
                      void *data, struct tg_errmsg *msg)
{
    if (object_store_flush(s, msg) != 0)
        return s->failed->err;
    struct object_url url;
    int err = s->client != NULL ? object_url_parse(url_of(s, prefix), &url, msg)
                                : list_files(s, prefix, visit, data, msg);

    if (s->client != NULL && err == 0)
        err = object_list(s->client, s->object, false, visit_key,
                          &(struct listing){url.path, url.path.len - strlen(prefix), visit, data},
                          msg);
    return explain(s, err, "list", prefix, msg);
}
