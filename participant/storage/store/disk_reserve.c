/* SPDX-License-Identifier: Apache-2.0 */
/* Disk space held back so that a node with a full disk can still recover. */
#include "participant/storage/store/disk_reserve.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/disk_space.h"
#include "common/base/log.h"

enum {
    FILE_SHARE = 4, /* the reserve file holds a quarter of the reserve */
    SMALL_WRITE_BYTES = 32 * 1024,
    AMPLE_FLOORS = 4,      /* growth that may be estimated, in multiples of the floor */
    UNMEASURED_SHARE = 32, /* of the floor; what a writer may write on an estimate */
    FILE_MODE = 0600
};

struct disk_reserve {
    char *dir;
    char *path;
    uint64_t floor_bytes;
    uint64_t file_bytes;
    pthread_mutex_t lock;
    atomic_bool held;
    atomic_uint_fast64_t retry_at_ms;
};

static uint64_t now_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC_COARSE, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

uint64_t disk_reserve_free_bytes(const struct disk_reserve *reserve)
{
    return disk_free_bytes(reserve->dir);
}

static bool has_file(const struct disk_reserve *reserve)
{
    struct stat file;
    return stat(reserve->path, &file) == 0 && (uint64_t)file.st_blocks * 512 >= reserve->file_bytes;
}

/* Called with the lock held. */
static bool allocate_file(struct disk_reserve *reserve)
{
    int fd = open(reserve->path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, FILE_MODE);
    if (fd < 0)
        return false;
    int code = posix_fallocate(fd, 0, (off_t)reserve->file_bytes);
    close(fd);
    if (code != 0)
        (void)unlink(reserve->path);
    return code == 0;
}

/* Recreates the reserve file once there is ample free space. */
static void refill(struct disk_reserve *reserve, uint64_t free_bytes)
{
    if (atomic_load(&reserve->held) || reserve->file_bytes == 0 ||
        free_bytes < reserve->floor_bytes + 2 * reserve->file_bytes ||
        now_ms() < atomic_load(&reserve->retry_at_ms))
        return;
    pthread_mutex_lock(&reserve->lock);
    atomic_store(&reserve->retry_at_ms, now_ms() + DISK_RESERVE_RETRY_MS);
    if (!atomic_load(&reserve->held) && allocate_file(reserve)) {
        atomic_store(&reserve->held, true);
        log_info("store", "reserve_allocated path=%s bytes=%lu", reserve->path,
                 reserve->file_bytes);
    }
    pthread_mutex_unlock(&reserve->lock);
}

struct disk_reserve *disk_reserve_open(const char *dir, uint64_t reserve_bytes)
{
    struct disk_reserve *self = tg_must_calloc(1, sizeof *self);
    size_t size = strlen(dir) + sizeof "/reserve";
    self->dir = tg_must_strdup(dir);
    self->path = tg_must_malloc(size);

    (void)snprintf(self->path, size, "%s/reserve", dir);
    self->floor_bytes = reserve_bytes / 2;
    self->file_bytes = reserve_bytes / FILE_SHARE;
    if (self->file_bytes > DISK_RESERVE_FILE_BYTES_MAX)
        self->file_bytes = DISK_RESERVE_FILE_BYTES_MAX;
    pthread_mutex_init(&self->lock, NULL);
    if (self->file_bytes > 0 && has_file(self))
        atomic_store(&self->held, true);
    else
        refill(self, disk_reserve_free_bytes(self));
    return self;
}

void disk_reserve_close(struct disk_reserve *reserve)
{
    if (reserve == NULL)
        return;
    if (reserve->path != NULL)
        pthread_mutex_destroy(&reserve->lock);
    free(reserve->dir);
    free(reserve->path);
    free(reserve);
}

uint64_t disk_reserve_growth(struct disk_reserve *reserve)
{
    uint64_t free_bytes = disk_reserve_free_bytes(reserve);
    refill(reserve, free_bytes);
    if (free_bytes > reserve->floor_bytes + SMALL_WRITE_BYTES)
        return free_bytes - reserve->floor_bytes;
    return free_bytes > reserve->floor_bytes / 4 + SMALL_WRITE_BYTES ? SMALL_WRITE_BYTES : 0;
}

uint64_t disk_reserve_estimate_growth(struct disk_reserve *reserve, struct disk_estimate *estimate,
                                      uint64_t write_bytes, uint64_t at_ms)
{
    uint64_t charge = write_bytes + SMALL_WRITE_BYTES; /* a commit also copies B-tree pages */
    if (at_ms >= estimate->until_ms ||
        estimate->written_bytes + charge > reserve->floor_bytes / UNMEASURED_SHARE) {
        *estimate = (struct disk_estimate){.growth = disk_reserve_growth(reserve)};
        if (estimate->growth / AMPLE_FLOORS > reserve->floor_bytes)
            estimate->until_ms = at_ms + DISK_RESERVE_ESTIMATE_MS;
    }
    uint64_t growth = estimate->growth - estimate->written_bytes;
    estimate->written_bytes += charge;
    return growth;
}

bool disk_reserve_release(struct disk_reserve *reserve)
{
    bool released = false;
    pthread_mutex_lock(&reserve->lock);
    if (atomic_exchange(&reserve->held, false)) {
        released = unlink(reserve->path) == 0;
        atomic_store(&reserve->retry_at_ms, now_ms() + DISK_RESERVE_RETRY_MS);
        log_warn("store", "reserve_released path=%s bytes=%lu reason=\"disk full\"", reserve->path,
                 reserve->file_bytes);
    }
    pthread_mutex_unlock(&reserve->lock);
    return released;
}
