/* SPDX-License-Identifier: Apache-2.0 */
/* Exits when a sync or directory listing fails, and counts syncs. */
#include "coordinator/consensus/libraft_compat/raft_sync.h"

#include <errno.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/log.h"

/* Weak, because the linker defines these only with --wrap. */
int __real_fsync(int fd) __attribute__((weak));
int __real_fdatasync(int fd) __attribute__((weak));
int __real_uv_fs_fsync(uv_loop_t *loop, uv_fs_t *request, uv_file file, uv_fs_cb cb)
    __attribute__((weak));
int __real_uv_fs_fdatasync(uv_loop_t *loop, uv_fs_t *request, uv_file file, uv_fs_cb cb)
    __attribute__((weak));
int __real_uv_fs_scandir(uv_loop_t *loop, uv_fs_t *request, const char *path, int flags,
                         uv_fs_cb cb) __attribute__((weak));
int __real_UvWriterSubmit(void *writer, void *request, const uv_buf_t bufs[], unsigned count,
                          size_t offset, raft_sync_written cb) __attribute__((weak));

static atomic_uint_fast64_t syncs;

static void exit_on_sync_error(int fd)
{
    char link[64];
    char path[256];

    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t len = readlink(link, path, sizeof path - 1);
    path[len > 0 ? len : 0] = '\0';
    log_error("raft", "exiting: fsync failed; check the disk file=%s", path);
    _exit(RAFT_SYNC_EXIT_STATUS);
}

int __wrap_fsync(int fd)
{
    syncs++;
    int result = __real_fsync(fd);
    if (result != 0 && errno == EIO)
        exit_on_sync_error(fd);
    return result;
}

int __wrap_fdatasync(int fd)
{
    syncs++;
    int result = __real_fdatasync(fd);
    if (result != 0 && errno == EIO)
        exit_on_sync_error(fd);
    return result;
}

int __wrap_uv_fs_fsync(uv_loop_t *loop, uv_fs_t *request, uv_file file, uv_fs_cb cb)
{
    syncs++;
    int result = __real_uv_fs_fsync(loop, request, file, cb);
    if (result == UV_EIO)
        exit_on_sync_error(file);
    return result;
}

int __wrap_uv_fs_fdatasync(uv_loop_t *loop, uv_fs_t *request, uv_file file, uv_fs_cb cb)
{
    syncs++;
    int result = __real_uv_fs_fdatasync(loop, request, file, cb);
    if (result == UV_EIO)
        exit_on_sync_error(file);
    return result;
}

int __wrap_uv_fs_scandir(uv_loop_t *loop, uv_fs_t *request, const char *path, int flags,
                         uv_fs_cb cb)
{
    int result = __real_uv_fs_scandir(loop, request, path, flags, cb);
    TG_CHECK_MEMORY(result != UV_ENOMEM);
    if (result < 0) {
        log_error("raft", "exiting: could not list directory=%s reason=\"%s\"", path,
                  uv_strerror(result));
        _exit(RAFT_SYNC_EXIT_STATUS);
    }
    return result;
}

int __wrap_UvWriterSubmit(void *writer, void *request, const uv_buf_t bufs[], unsigned count,
                          size_t offset, raft_sync_written cb)
{
    syncs++;
    return __real_UvWriterSubmit(writer, request, bufs, count, offset, cb);
}

uint64_t raft_sync_count(void)
{
    return syncs;
}

int raft_sync_is_linked(void)
{
    return __real_fsync != NULL && __real_fdatasync != NULL && __real_uv_fs_fsync != NULL &&
           __real_uv_fs_fdatasync != NULL && __real_uv_fs_scandir != NULL;
}
