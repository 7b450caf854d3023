/* SPDX-License-Identifier: Apache-2.0 */
/* Disk space held back for work that must succeed on a full disk: binding committed versions,
 * garbage collection and startup. There are two mechanisms:
 *
 * The floor: writes of new data stop when less than half of `disk_reserve_bytes` is free. Small
 * ones continue down to an eighth: files do not shrink, so a load that reuses the free pages of one
 * file must still be able to add its records to another.
 *
 * The reserve file: DATA/reserve holds a few MiB that no other process can take. It is deleted when
 * essential work runs out of space, and recreated once space is available.
 *
 * Thread-safe. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_DISK_RESERVE_H
#define TG_PARTICIPANT_STORAGE_STORE_DISK_RESERVE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/err.h"

enum {
    DISK_RESERVE_FILE_BYTES_MAX = 8 * 1024 * 1024, /* smaller if the reserve is small */
    DISK_RESERVE_ESTIMATE_MS = 100,                /* the longest use of a measurement */
    DISK_RESERVE_RETRY_MS = 1000                   /* between attempts to recreate the file */
};

struct disk_reserve;

/* `dir` is the store's directory; reserve_bytes 0 disables the reserve. Succeeds without a reserve
 * file if there is no space for one. */
struct disk_reserve *disk_reserve_open(const char *dir, uint64_t reserve_bytes);
/* Frees the struct, but keeps the reserve file for the next start. Accepts NULL. */
void disk_reserve_close(struct disk_reserve *reserve);

/* Bytes available to this process, or UINT64_MAX if unknown. */
uint64_t disk_reserve_free_bytes(const struct disk_reserve *reserve);
/* Bytes by which new data may still grow the files. Also recreates the reserve file if possible. */
uint64_t disk_reserve_growth(struct disk_reserve *reserve);

/* One writer's last measurement. Zero it to have the next call measure. */
struct disk_estimate {
    uint64_t growth;
    uint64_t written_bytes; /* since the measurement */
    uint64_t until_ms;
};
/* Like disk_reserve_growth, before a write of write_bytes at the monotonic time at_ms. While space
 * is ample, it measures only after DISK_RESERVE_ESTIMATE_MS or writes of 1/32 of the floor. That
 * bounds what the writer can take from the floor if something else suddenly fills the disk. */
uint64_t disk_reserve_estimate_growth(struct disk_reserve *reserve, struct disk_estimate *estimate,
                                      uint64_t write_bytes, uint64_t at_ms);

/* Deletes the reserve file. Returns false if there was none. */
bool disk_reserve_release(struct disk_reserve *reserve);

#endif
