/* SPDX-License-Identifier: Apache-2.0 */
/* Exits when a sync or directory listing fails, counts syncs, and marks where writes begin. */
#include "coordinator/consensus/libraft_compat/raft_sync.h"

#include <errno.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/log.h"
#include "coordinator/consensus/libraft_compat/raft_segment.h"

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
void __real_uvEncodeBatchHeader(const struct raft_entry *entries, unsigned count, void *header)
    __attribute__((weak));

static atomic_uint_fast64_t syncs;

/* Whether this thread has encoded a batch since it last submitted a write. libraft encodes the batches of
 * a write and submits it within one call. It also encodes batches for closed segments, which can only hide
 * the beginning of the next write, and never invents one. */
static _Thread_local bool is_within_write;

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
    is_within_write = false;
    return __real_UvWriterSubmit(writer, request, bufs, count, offset, cb);
}

void __wrap_uvEncodeBatchHeader(const struct raft_entry *entries, unsigned count, void *header)
{
    uint8_t *first_entry = (uint8_t *)header + sizeof(uint64_t);

    __real_uvEncodeBatchHeader(entries, count, header);
    if (count > 0)
        first_entry[RAFT_ENTRY_MARK_AT] =
            is_within_write ? RAFT_WRITE_CONTINUES : RAFT_WRITE_BEGINS;
    is_within_write = true;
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
