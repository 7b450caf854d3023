/* SPDX-License-Identifier: Apache-2.0 */
/* A simulated disk: a directory of real files whose unsynced writes can be undone by a crash.
 * sim_disk_calls.c intercepts libc's file calls.
 *
 * For each file it keeps the last synced size and the old contents of every dirty sector. A
 * directory entry is durable once its directory has been synced. */
#ifndef TG_TESTS_SIM_SIM_DISK_H
#define TG_TESTS_SIM_SIM_DISK_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "tests/lib/sim_world.h"

enum { SIM_DISK_SECTOR_BYTES = 512, SIM_DISK_PAGE_BYTES = 4096 };

enum sim_disk_loss {
    SIM_LOSS_NONE,    /* process kill: the page cache survives */
    SIM_LOSS_ALL,     /* everything that was not synced */
    SIM_LOSS_PAGES,   /* a random subset of dirty pages */
    SIM_LOSS_SECTORS, /* a random subset of dirty sectors (torn pages) */
    SIM_LOSSES
};

enum sim_disk_fault {
    SIM_FAULT_NONE,
    SIM_FAULT_WRITE_EIO,
    SIM_FAULT_WRITE_SHORT, /* writes half the bytes */
    SIM_FAULT_SYNC_EIO,
    SIM_FAULTS
};

struct sim_disk_stats {
    uint64_t writes, syncs, bytes;
    uint64_t sectors_lost, sectors_torn; /* torn: kept under SIM_LOSS_SECTORS */
    uint64_t names_lost;
    uint64_t faults, full; /* injected failures */
    uint64_t corruptions;
};

struct sim_disk;

/* `root` is an existing, empty directory; `number` identifies the owning fiber process. */
struct sim_disk *sim_disk_open(struct sim_world *world, unsigned number, const char *root);
/* Deletes `root` and its contents. */
void sim_disk_close(struct sim_disk *disk);
/* Call after the process dies. Closes its files and mappings and applies `loss`. */
void sim_disk_crash(struct sim_disk *disk, enum sim_disk_loss loss);
/* Deletes all files. The process must not be running. */
void sim_disk_wipe(struct sim_disk *disk);
/* Sets the sync latency. Writes take no time. */
void sim_disk_set_speed(struct sim_disk *disk, uint64_t us_min, uint64_t us_max);
/* Adds what delay_us(data) returns to each sync. */
void sim_disk_set_delay(struct sim_disk *disk, uint64_t (*delay_us)(void *data), void *data);
/* Fails one matching call, after letting `after` of them succeed. */
void sim_disk_set_fault(struct sim_disk *disk, enum sim_disk_fault fault, unsigned after);
/* A full disk reports no free space, and growing a file fails with ENOSPC. */
void sim_disk_set_full(struct sim_disk *disk, bool full);
/* Flips a bit in every synced occurrence of `bytes`. Returns the number of occurrences. */
unsigned sim_disk_rot(struct sim_disk *disk, const void *bytes, size_t len, size_t bit);
/* Makes syncs succeed without persisting anything, to test the checker. */
void sim_disk_set_ignore_sync(struct sim_disk *disk, bool ignore_sync);
const char *sim_disk_root(const struct sim_disk *disk);
const struct sim_disk_stats *sim_disk_stats(const struct sim_disk *disk);

/* ---- for sim_disk_calls.c ---- */
struct sim_file;
/* These return NULL for files outside the simulated disks. */
struct sim_file *sim_disk_file(int fd);
struct sim_disk *sim_disk_of(const char *path);
/* Registers a descriptor. `sync` is set for O_DSYNC. */
void sim_disk_opened(struct sim_disk *disk, const char *path, int fd, bool created, bool sync);
void sim_disk_created_dir(struct sim_disk *disk, const char *path);
void sim_disk_closed(int fd);
void sim_disk_mapped(struct sim_file *file, void *address, size_t bytes);
void sim_disk_unmapped(void *address);
/* Returns the number of bytes to write, or -1 with errno set. */
ssize_t sim_disk_before_write(struct sim_file *file, size_t bytes, off_t offset);
/* Syncs the write if `fd` has O_DSYNC. Returns 0, or -1 with errno set. */
int sim_disk_after_write(struct sim_file *file, int fd, size_t bytes, off_t offset);
/* Whether the file may grow. Counts a failure if not. */
bool sim_disk_has_space(struct sim_file *file);
/* Call before resizing a file. */
void sim_disk_before_resize(struct sim_file *file, off_t size);
/* Blocks for the sync latency. Returns 0, or -1 with errno set. */
int sim_disk_sync(struct sim_file *file);
bool sim_disk_is_full(const struct sim_disk *disk);

#endif
