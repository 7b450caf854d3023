/* SPDX-License-Identifier: Apache-2.0 */
/* Objects as the files of one directory. */
#include "client/backup/storage.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/whole_file.h"

#define TEMPORARY ".writing"

struct directory {
    struct storage storage; /* must be first */
    const char *path;
    DIR *dir;
    bool is_new;
};

static int put(struct storage *storage, const char *name, struct slice bytes, struct tg_errmsg *msg)
{
    const struct directory *d = (struct directory *)storage;
    const int at = dirfd(d->dir);
    int error = whole_file_write(
        openat(at, TEMPORARY, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600), bytes);

    if (error == 0 && (renameat(at, TEMPORARY, at, name) != 0 || fsync(at) != 0))
        error = errno;
    return error == 0 ? 0
                      : tg_fail(msg, TG_IO, "could not write \"%s/%s\": %s", d->path, name,
                                strerror(error));
}

static int get(struct storage *storage, const char *name, struct buf *out, struct tg_errmsg *msg)
{
    const struct directory *d = (struct directory *)storage;

    buf_clear(out);
    const int error = whole_file_read(openat(dirfd(d->dir), name, O_RDONLY | O_CLOEXEC),
                                      STORAGE_OBJECT_BYTES_MAX, out);
    return error == 0 ? 0
                      : tg_fail(msg, error == ENOENT ? TG_NOT_FOUND : TG_IO,
                                "could not read \"%s/%s\": %s", d->path, name, strerror(error));
}

static void close_directory(struct storage *storage)
{
    const struct directory *d = (struct directory *)storage;

    if (d->is_new)
        (void)rmdir(d->path); /* succeeds only if nothing was written */
    closedir(d->dir);
    free(storage);
}

static int claim(DIR *dir, const char *path, struct tg_errmsg *msg)
{
    /* Not every file system can lock a directory. */
    if (flock(dirfd(dir), LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
        return tg_fail(msg, TG_EXISTS, "another backup is being written to \"%s\"", path);
    for (const struct dirent *e; (e = readdir(dir)) != NULL;)
        if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0 &&
            strcmp(e->d_name, "lost+found") != 0)
            return tg_fail(msg, TG_EXISTS, "\"%s\" is not empty; give each backup a new directory",
                           path);
    return 0;
}

int storage_open_directory(const char *path, bool for_writing, struct storage **storage,
                           struct tg_errmsg *msg)
{
    const bool is_new = for_writing && mkdir(path, 0700) == 0;

    if (for_writing && !is_new && errno != EEXIST)
        return tg_fail(msg, TG_IO, "could not create \"%s\": %s", path, strerror(errno));
    DIR *dir = opendir(path);
    if (dir == NULL)
        return tg_fail(msg, TG_IO, "could not open \"%s\": %s", path, strerror(errno));
    const int error =
        is_new ? whole_file_write(openat(dirfd(dir), "..", O_RDONLY | O_CLOEXEC), slice_of(NULL, 0))
               : 0;
    int err = for_writing ? claim(dir, path, msg) : 0;
    if (error != 0)
        err = tg_fail(msg, TG_IO, "could not sync the parent of \"%s\": %s", path, strerror(error));
    if (err != 0) {
        closedir(dir);
        return err;
    }
    struct directory *d = tg_must_malloc(sizeof *d);
    *d = (struct directory){{put, get, close_directory}, path, dir, is_new};
    *storage = &d->storage;
    return 0;
}
