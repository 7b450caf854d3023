/* SPDX-License-Identifier: Apache-2.0 */
/* Reads libraft's on-disk format. */
#include "coordinator/consensus/libraft_compat/raft_dir.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <raft.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/endian.h"
#include "common/base/log.h"
#include "coordinator/consensus/libraft_compat/raft_segment.h"

enum {
    RAFT_DIR_PATH_BYTES = 4096,
    RAFT_DIR_METADATA_BYTES = 32,
    RAFT_DIR_SEGMENT_BYTES = 32 /* start of an open segment: format, checksums, entry count */
};

static const char *const raft_dir_metadata[2] = {"metadata1", "metadata2"};

static int raft_dir_sync_file(int dir, const char *name)
{
    int fd = openat(dir, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return errno;
    int code = fsync(fd) == 0 ? 0 : errno;
    close(fd);
    return code;
}

/* Sets *entry to NULL at the end. Returns 0 or an errno, so that an unreadable directory is not
 * mistaken for an empty one. */
static int raft_dir_next(DIR *open_dir, struct dirent **entry)
{
    errno = 0;
    *entry = readdir(open_dir);
    return *entry == NULL ? errno : 0;
}

/* Unsynced writes of a killed process are still in the page cache. libraft would read and
 * acknowledge them as durable, so sync them first. */
static int raft_dir_sync(const char *path, struct tg_errmsg *msg)
{
    DIR *open_dir = opendir(path);
    if (open_dir == NULL)
        return tg_fail(msg, TG_IO, "could not read directory \"%s\": %s", path, strerror(errno));
    struct dirent *entry;
    int code = 0;
    while (code == 0 && (code = raft_dir_next(open_dir, &entry)) == 0 && entry != NULL)
        if (entry->d_type == DT_REG || entry->d_type == DT_UNKNOWN)
            code = raft_dir_sync_file(dirfd(open_dir), entry->d_name);
    if (code == 0 && fsync(dirfd(open_dir)) != 0)
        code = errno;
    closedir(open_dir);
    return code == 0
               ? 0
               : tg_fail(msg, TG_IO, "could not sync directory \"%s\": %s", path, strerror(code));
}

int raft_dir_prepare(const char *path, struct tg_errmsg *msg)
{
    if (strlen(path) + 64 > RAFT_DIR_PATH_BYTES)
        return tg_fail(msg, TG_TOO_LARGE, "Raft directory path is too long; shorten data_dir");
    if (mkdir(path, 0700) != 0 && errno != EEXIST)
        return tg_fail(msg, TG_IO, "could not create directory \"%s\": %s", path, strerror(errno));
    return raft_dir_sync(path, msg);
}

static bool raft_dir_is_digits(const char *text, size_t len)
{
    return len > 0 && strspn(text, "0123456789") >= len;
}

/* Matches closed segments ("FIRST-LAST") and snapshot metadata ("snapshot-*.meta"). */
static bool raft_dir_is_log(const char *name)
{
    size_t len = strlen(name);
    const char *dash = strchr(name, '-');
    if (dash == NULL)
        return false;
    if (strncmp(name, "snapshot-", 9) == 0)
        return len > 5 && strcmp(name + len - 5, ".meta") == 0;
    return raft_dir_is_digits(name, (size_t)(dash - name)) &&
           raft_dir_is_digits(dash + 1, strlen(dash + 1));
}

/* Reads up to size bytes from the start of a file. Returns 0 or an errno. */
static int raft_dir_read(int dir, const char *name, uint8_t *bytes, size_t size, ssize_t *n)
{
    int fd = openat(dir, name, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return errno;
    *n = read(fd, bytes, size);
    int code = *n < 0 ? errno : 0;
    close(fd);
    return code;
}

/* Open segments ("open-N") are preallocated with zeros, so check for entries. A server that joined
 * an existing cluster has no other log files until its first segment is closed. */
static int raft_dir_is_open_log(int dir, const char *name, bool *is)
{
    uint8_t bytes[RAFT_DIR_SEGMENT_BYTES];
    ssize_t n = 0;

    *is = false;
    if (strncmp(name, "open-", 5) != 0 || !raft_dir_is_digits(name + 5, strlen(name + 5)))
        return 0;
    int code = raft_dir_read(dir, name, bytes, sizeof bytes, &n);
    if (code == 0 && n == (ssize_t)sizeof bytes && load_u64le(bytes) == RAFT_SEGMENT_FORMAT)
        *is = load_u64le(bytes + 8) != 0 || load_u64le(bytes + 16) != 0;
    return code;
}

/* A metadata file holds four u64s: format, version, term, vote. The higher version wins. */
static int raft_dir_read_metadata(int open_dir, struct raft_dir *dir, uint64_t *vote)
{
    uint64_t newest = 0;
    for (int i = 0; i < 2; i++) {
        uint8_t bytes[RAFT_DIR_METADATA_BYTES];
        ssize_t n = 0;
        int code = raft_dir_read(open_dir, raft_dir_metadata[i], bytes, sizeof bytes, &n);
        if (code != 0 && code != ENOENT)
            return code;
        if (n != (ssize_t)sizeof bytes || load_u64le(bytes + 8) < newest)
            continue;
        newest = load_u64le(bytes + 8);
        dir->term = load_u64le(bytes + 16);
        *vote = load_u64le(bytes + 24);
    }
    return 0;
}

int raft_dir_inspect(const char *path, struct raft_dir *dir, struct tg_errmsg *msg)
{
    memset(dir, 0, sizeof *dir);
    DIR *open_dir = opendir(path);
    if (open_dir == NULL)
        return tg_fail(msg, TG_IO, "could not read directory \"%s\": %s", path, strerror(errno));
    struct dirent *entry;
    bool has_log = false;
    bool has_metadata = false;
    uint64_t vote = 0;
    int code = 0;
    while (code == 0 && (code = raft_dir_next(open_dir, &entry)) == 0 && entry != NULL) {
        bool is_open_log;
        code = raft_dir_is_open_log(dirfd(open_dir), entry->d_name, &is_open_log);
        has_log = has_log || is_open_log || raft_dir_is_log(entry->d_name);
        has_metadata = has_metadata || strncmp(entry->d_name, "metadata", 8) == 0;
    }
    if (code == 0 && has_metadata)
        code = raft_dir_read_metadata(dirfd(open_dir), dir, &vote);
    closedir(open_dir);
    if (code != 0)
        return tg_fail(msg, TG_IO, "could not read directory \"%s\": %s", path, strerror(code));
    if (has_log)
        dir->kind = RAFT_DIR_COMPLETE;
    else if (!has_metadata)
        dir->kind = RAFT_DIR_EMPTY;
    else
        dir->kind = dir->term <= 1 && vote == 0 ? RAFT_DIR_PARTIAL : RAFT_DIR_LOST;
    return 0;
}

/* raft_segment.h describes the format. Returns 0 or an errno. */
static int raft_dir_visit_segment(int dir, const char *name, raft_dir_visitor *visit, void *data)
{
    struct stat file;
    struct cursor in;
    ssize_t n = 0;
    uint8_t *bytes = fstatat(dir, name, &file, 0) == 0 ? malloc((size_t)file.st_size + 1) : NULL;
    int code = bytes != NULL ? raft_dir_read(dir, name, bytes, (size_t)file.st_size, &n) : errno;

    cursor_init(&in, bytes, code == 0 ? (size_t)n : 0);
    for (uint64_t count = cursor_u64le(&in) == RAFT_SEGMENT_FORMAT; count > 0;) {
        cursor_u64le(&in);
        count = cursor_u64le(&in);
        const struct slice headers = cursor_bytes(&in, count * RAFT_ENTRY_HEADER_BYTES);
        for (size_t at = 0; at < headers.len; at += RAFT_ENTRY_HEADER_BYTES) {
            const size_t size = load_u32le(headers.data + at + RAFT_ENTRY_SIZE_AT);
            const struct slice entry = cursor_bytes(&in, (size + 7) / 8 * 8);
            if (headers.data[at + RAFT_ENTRY_TYPE_AT] == RAFT_COMMAND)
                visit(data, entry);
        }
    }
    free(bytes);
    return code;
}

int raft_dir_visit_log(const char *path, raft_dir_visitor *visit, void *data, struct tg_errmsg *msg)
{
    DIR *open_dir = opendir(path);
    struct dirent *entry;
    int code = 0;

    if (open_dir == NULL)
        return tg_fail(msg, TG_IO, "%s", strerror(errno));
    while (code == 0 && (code = raft_dir_next(open_dir, &entry)) == 0 && entry != NULL)
        if (raft_dir_is_digits(entry->d_name, 1) || strncmp(entry->d_name, "open-", 5) == 0)
            code = raft_dir_visit_segment(dirfd(open_dir), entry->d_name, visit, data);
    closedir(open_dir);
    return code == 0 ? 0 : tg_fail(msg, TG_IO, "%s", strerror(code));
}

static int raft_dir_remove_metadata(const char *path, struct tg_errmsg *msg)
{
    for (int i = 0; i < 2; i++) {
        char file[RAFT_DIR_PATH_BYTES];
        snprintf(file, sizeof file, "%s/%s", path, raft_dir_metadata[i]);
        if (unlink(file) != 0 && errno != ENOENT)
            return tg_fail(msg, TG_IO, "could not remove \"%s\": %s", file, strerror(errno));
    }
    return 0;
}

int raft_dir_admit(const char *path, bool may_bootstrap, bool *bootstrap, struct tg_errmsg *msg)
{
    struct raft_dir dir;
    int err = raft_dir_inspect(path, &dir, msg);
    *bootstrap = false;
    if (err != 0)
        return err;
    switch (dir.kind) {
    case RAFT_DIR_COMPLETE:
        return 0;
    case RAFT_DIR_LOST:
        return tg_fail(
            msg, TG_REFUSED,
            "Raft log is lost: \"%s\" has a vote or term (%lu) but no log; keep the directory; if "
            "the other coordinators have a leader, drop this coordinator and add it under a new "
            "id; a single coordinator needs a backup; see docs/operate/runbook.md",
            path, (unsigned long)dir.term);
    case RAFT_DIR_PARTIAL:
    case RAFT_DIR_EMPTY:
        break;
    }
    if (!may_bootstrap)
        return tg_fail(msg, TG_REFUSED,
                       "\"%s\" holds no log; check its mount; if the log was lost, drop this "
                       "coordinator and add it under a new id, or if a majority lost theirs, use "
                       "--recover-alone on a survivor, which can lose acknowledged commits; only "
                       "to form a new, empty cluster, start all coordinators with `bootstrap`",
                       path);
    if (dir.kind == RAFT_DIR_PARTIAL) {
        log_warn("raft", "restarting interrupted bootstrap dir=%s", path);
        err = raft_dir_remove_metadata(path, msg);
    }
    *bootstrap = err == 0;
    return err;
}
