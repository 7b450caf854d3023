/* SPDX-License-Identifier: Apache-2.0 */
/* Each copy is a file with the object's bytes and a trailer. The name of the file is a hash of the
 * key, and its modification time is that of its last use, so the directory is the only index.
 * Nothing is synced: a crash may leave a damaged file, which the checksum turns into a miss.
 *
 * A full cache refuses new copies instead of evicting the least recently used one. An export reads
 * the same files in the same order in every round. If they did not all fit, each would be evicted
 * just before its next use. */
#include "common/s3/object_cache.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <openssl/sha.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/checksum.h"
#include "common/base/disk_space.h"
#include "common/base/whole_file.h"

enum { NAME_LENGTH = 2 * SHA256_DIGEST_LENGTH, FULL_PERCENT = 90 };

struct trailer {
    char etag[OBJECT_VERSION_BYTES];
    uint64_t checksum; /* of the ETag and the object */
};

struct object_cache {
    char *dir;
    uint64_t bytes_max, free_bytes_min;
    struct clock *clock;
    pthread_mutex_t lock; /* held to create or delete a file, and to change `bytes` */
    _Atomic uint64_t bytes;
};

/* Sets the path of a copy. The hash is cryptographic because users choose the keys, and one user's
 * server must not be able to supply another user's object. */
static void path_of(const struct object_cache *cache, struct object_cache_key key,
                    char path[PATH_MAX])
{
    const struct slice endpoint = slice_str(key.endpoint != NULL ? key.endpoint : "");
    uint8_t parts[2][SHA256_DIGEST_LENGTH], hash[SHA256_DIGEST_LENGTH];
    char name[NAME_LENGTH + 1];

    TG_CHECK_MEMORY(SHA256(endpoint.data, endpoint.len, parts[0]) != NULL &&
                    SHA256((const uint8_t *)key.url, strlen(key.url), parts[1]) != NULL &&
                    SHA256((const uint8_t *)parts, sizeof parts, hash) != NULL);
    for (size_t i = 0; i < sizeof hash; i++)
        snprintf(name + 2 * i, 3, "%02x", hash[i]);
    TG_CHECK(snprintf(path, PATH_MAX, "%s/%s", cache->dir, name) < PATH_MAX);
}

static uint64_t charge_of(uint64_t file_bytes)
{
    return MAX(file_bytes, OBJECT_CACHE_CHARGE_MIN);
}

static uint64_t checksum_of(const struct trailer *trailer, struct slice bytes)
{
    return checksum64_named(trailer->etag, sizeof trailer->etag, bytes.data, bytes.len);
}

static time_t now_s(const struct object_cache *cache)
{
    return (time_t)(clock_wall_us(cache->clock) / 1000000);
}

static void mark_used(const struct object_cache *cache, const char *path)
{
    const struct timespec now = {.tv_sec = now_s(cache)};

    (void)utimensat(AT_FDCWD, path, (const struct timespec[]){now, now}, 0);
}

/* ---- Reading ---- */

/* Moves the trailer out of the contents of a file. Returns whether the file is intact. */
static bool take_trailer(struct buf *file, struct trailer *trailer)
{
    if (file->len < sizeof *trailer)
        return false;
    file->len -= sizeof *trailer;
    memcpy(trailer, file->data + file->len, sizeof *trailer);
    return trailer->etag[sizeof trailer->etag - 1] == '\0' &&
           trailer->checksum == checksum_of(trailer, buf_slice(file));
}

bool object_cache_get(struct object_cache *cache, struct object_cache_key key, size_t max,
                      struct buf *out, char etag[OBJECT_VERSION_BYTES])
{
    struct trailer trailer;
    char path[PATH_MAX];

    path_of(cache, key, path);
    buf_clear(out);
    if (whole_file_read(open(path, O_RDONLY | O_CLOEXEC), max + sizeof trailer, out) != 0 ||
        !take_trailer(out, &trailer)) {
        buf_clear(out);
        return false;
    }
    memcpy(etag, trailer.etag, sizeof trailer.etag);
    mark_used(cache, path);
    return true;
}

/* ---- Writing. The static functions need the lock. ---- */

static void remove_file(struct object_cache *cache, const char *path)
{
    struct stat status;

    if (stat(path, &status) == 0 && unlink(path) == 0)
        cache->bytes -= MIN(cache->bytes, charge_of((uint64_t)status.st_size));
}

static void add_file(struct object_cache *cache, const char *path, struct slice bytes,
                     struct trailer *trailer)
{
    const struct iovec parts[] = {{(void *)bytes.data, bytes.len}, {trailer, sizeof *trailer}};
    const size_t size = bytes.len + sizeof *trailer;

    if (cache->bytes + charge_of(size) > cache->bytes_max)
        return;
    (void)mkdir(cache->dir, 0700);
    if (disk_free_bytes(cache->dir) < cache->free_bytes_min + size)
        return;
    const int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return;
    if (writev(fd, parts, 2) == (ssize_t)size) {
        cache->bytes += charge_of(size);
        mark_used(cache, path);
    } else {
        (void)unlink(path);
    }
    close(fd);
}

void object_cache_put(struct object_cache *cache, struct object_cache_key key, struct slice bytes,
                      const char *etag)
{
    struct trailer trailer = {0};
    const bool has_strong_etag = etag[0] == '"' && strlen(etag) < sizeof trailer.etag;
    char path[PATH_MAX];

    path_of(cache, key, path);
    snprintf(trailer.etag, sizeof trailer.etag, "%s", etag);
    trailer.checksum = checksum_of(&trailer, bytes);
    pthread_mutex_lock(&cache->lock);
    remove_file(cache, path);
    if (has_strong_etag && bytes.len >= OBJECT_CACHE_BYTES_MIN)
        add_file(cache, path, bytes, &trailer);
    pthread_mutex_unlock(&cache->lock);
}

void object_cache_remove(struct object_cache *cache, struct object_cache_key key)
{
    char path[PATH_MAX];

    path_of(cache, key, path);
    pthread_mutex_lock(&cache->lock);
    remove_file(cache, path);
    pthread_mutex_unlock(&cache->lock);
}

/* Deletes what object_cache_trim describes, and returns the charge of the remaining files. */
static uint64_t trim_files(const struct object_cache *cache, DIR *dir)
{
    const bool is_full = cache->bytes > cache->bytes_max / 100 * FULL_PERCENT;
    const time_t keep_s = is_full ? OBJECT_CACHE_FULL_KEEP_S : OBJECT_CACHE_KEEP_S;
    const time_t now = now_s(cache);
    uint64_t free_bytes = disk_free_bytes(cache->dir), kept = 0;
    struct stat status;

    for (const struct dirent *entry; (entry = readdir(dir)) != NULL;) {
        if (strlen(entry->d_name) != NAME_LENGTH ||
            fstatat(dirfd(dir), entry->d_name, &status, 0) != 0)
            continue;
        const uint64_t size = (uint64_t)status.st_size;
        /* A time in the future is from a wrong clock, and must not keep the copy for years. */
        const bool is_unused = status.st_mtime < now - keep_s || status.st_mtime > now + keep_s;
        const bool is_excess =
            kept + charge_of(size) > cache->bytes_max || free_bytes < cache->free_bytes_min;

        if ((is_unused || is_excess) && unlinkat(dirfd(dir), entry->d_name, 0) == 0)
            free_bytes += MIN(size, UINT64_MAX - free_bytes);
        else
            kept += charge_of(size);
    }
    return kept;
}

void object_cache_trim(struct object_cache *cache)
{
    pthread_mutex_lock(&cache->lock);
    DIR *dir = opendir(cache->dir);
    if (dir != NULL) {
        cache->bytes = trim_files(cache, dir);
        closedir(dir);
    } else if (errno == ENOENT) {
        cache->bytes = 0;
    }
    pthread_mutex_unlock(&cache->lock);
}

/* ---- The cache ---- */

struct object_cache *object_cache_open(const struct object_cache_options *options)
{
    struct object_cache *cache = tg_must_calloc(1, sizeof *cache);

    cache->dir = tg_must_strdup(options->dir);
    cache->bytes_max = options->bytes_max;
    cache->free_bytes_min = options->free_bytes_min;
    cache->clock = options->clock;
    pthread_mutex_init(&cache->lock, NULL);
    object_cache_trim(cache);
    return cache;
}

void object_cache_close(struct object_cache *cache)
{
    if (cache == NULL)
        return;
    pthread_mutex_destroy(&cache->lock);
    free(cache->dir);
    free(cache);
}

uint64_t object_cache_bytes(const struct object_cache *cache)
{
    return cache->bytes;
}
