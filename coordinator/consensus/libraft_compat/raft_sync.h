/* SPDX-License-Identifier: Apache-2.0 */
/* Linker wrappers (--wrap, see CMakeLists.txt) that exit when a sync or directory listing fails
 * anywhere in the process (README.md, D4 and D5). After a failed sync the kernel may have dropped
 * the dirty pages, so continuing is unsafe. */
#ifndef TG_COORDINATOR_CONSENSUS_LIBRAFT_COMPAT_RAFT_SYNC_H
#define TG_COORDINATOR_CONSENSUS_LIBRAFT_COMPAT_RAFT_SYNC_H

#include <raft.h>
#include <uv.h>

enum { RAFT_SYNC_EXIT_STATUS = 70 };

/* These log an error and exit on EIO. Only synchronous libuv calls are checked; there are no
 * asynchronous ones. */
int __wrap_fsync(int fd);
int __wrap_fdatasync(int fd);
int __wrap_uv_fs_fsync(uv_loop_t *loop, uv_fs_t *request, uv_file file, uv_fs_cb cb);
int __wrap_uv_fs_fdatasync(uv_loop_t *loop, uv_fs_t *request, uv_file file, uv_fs_cb cb);

/* Exits on any error. */
int __wrap_uv_fs_scandir(uv_loop_t *loop, uv_fs_t *request, const char *path, int flags,
                         uv_fs_cb cb);

/* libraft's private function that starts one synchronous write of any number of entries. */
typedef void (*raft_sync_written)(void *request, int status);
int __wrap_UvWriterSubmit(void *writer, void *request, const uv_buf_t bufs[], unsigned count,
                          size_t offset, raft_sync_written cb);
/* libraft's private function that encodes the header of a batch for a segment. The wrapper marks whether
 * the batch begins a write; see raft_segment.h. */
void __wrap_uvEncodeBatchHeader(const struct raft_entry *entries, unsigned count, void *header);

/* The syncs and writes of entries so far. Thread-safe. */
uint64_t raft_sync_count(void);

/* True if this program is linked with the wrappers. */
int raft_sync_is_linked(void);

#endif
