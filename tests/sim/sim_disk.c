/* SPDX-License-Identifier: Apache-2.0 */
/* Tracks unsynced writes and undoes them on a crash. */
#include "tests/sim/sim_disk.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/base/check.h"
#include "tests/sim/fiber.h"

enum {
    FILES_MAX = 32,
    MAPS_MAX = 32,
    FDS_MAX = 4096,
    PATH_BYTES = 256,
    DISKS_MAX = 16,
    READ_SECTORS = 128 /* batch size for reading old contents */
};

/* A sector that was written since the last sync. */
struct sector {
    uint64_t number;
    unsigned char before[SIM_DISK_SECTOR_BYTES];
};

struct sim_file {
    struct sim_disk *disk;
    char path[PATH_BYTES];
    int fd; /* private descriptor, opened lazily; -1 if closed */
    bool is_dir;
    bool entry_synced; /* its directory entry is synced */
    off_t synced_bytes;
    struct sector *sectors;
    uint32_t count, capacity;
    uint32_t *positions; /* per sector number: 1 + index in `sectors`, or 0 if clean */
    uint64_t positions_capacity;
};

struct sim_disk {
    struct sim_world *world;
    unsigned number;
    char root[PATH_BYTES];
    struct sim_file *files[FILES_MAX];
    unsigned file_count;
    struct {
        void *address;
        size_t bytes;
    } maps[MAPS_MAX];
    uint64_t sync_us_min, sync_us_max;
    uint64_t (*delay_us)(void *data);
    void *delay_data;
    enum sim_disk_fault fault;
    unsigned fault_after;
    bool full;
    bool ignore_sync;
    struct sim_disk_stats stats;
};

static struct sim_disk *disks[DISKS_MAX];
static struct {
    struct sim_file *file;
    bool sync;
} descriptors[FDS_MAX];

/* ---- lifecycle ---- */

struct sim_disk *sim_disk_open(struct sim_world *world, unsigned number, const char *root)
{
    struct sim_disk *disk = calloc(1, sizeof *disk);
    TG_CHECK(disk != NULL && number < DISKS_MAX && disks[number] == NULL);
    disk->world = world;
    disk->number = number;
    TG_CHECK((size_t)snprintf(disk->root, sizeof disk->root, "%s", root) < sizeof disk->root);
    disks[number] = disk;
    return disk;
}

/* Also called on reopen, since the path may now refer to another file. */
static void close_private_fd(struct sim_file *file)
{
    if (file->fd >= 0)
        syscall(SYS_close, file->fd);
    file->fd = -1;
}

static void file_free(struct sim_file *file)
{
    close_private_fd(file);
    free(file->sectors);
    free(file->positions);
    free(file);
}

void sim_disk_wipe(struct sim_disk *disk)
{
    /* Newest first, so that directories are empty when removed. */
    for (unsigned i = disk->file_count; i-- > 0;) {
        struct sim_file *file = disk->files[i];
        if (file->is_dir)
            rmdir(file->path);
        else
            unlink(file->path);
        file_free(file);
    }
    disk->file_count = 0;
}

void sim_disk_close(struct sim_disk *disk)
{
    sim_disk_crash(disk, SIM_LOSS_NONE);
    disks[disk->number] = NULL;
    sim_disk_wipe(disk);
    rmdir(disk->root);
    free(disk);
}

const char *sim_disk_root(const struct sim_disk *disk)
{
    return disk->root;
}

const struct sim_disk_stats *sim_disk_stats(const struct sim_disk *disk)
{
    return &disk->stats;
}

void sim_disk_set_speed(struct sim_disk *disk, uint64_t us_min, uint64_t us_max)
{
    disk->sync_us_min = us_min;
    disk->sync_us_max = us_max;
}

void sim_disk_set_delay(struct sim_disk *disk, uint64_t (*delay_us)(void *data), void *data)
{
    disk->delay_us = delay_us;
    disk->delay_data = data;
}

void sim_disk_set_fault(struct sim_disk *disk, enum sim_disk_fault fault, unsigned after)
{
    disk->fault = fault;
    disk->fault_after = after;
}

void sim_disk_set_full(struct sim_disk *disk, bool full)
{
    disk->full = full;
}

void sim_disk_set_ignore_sync(struct sim_disk *disk, bool ignore_sync)
{
    disk->ignore_sync = ignore_sync;
}

static int raw_open(const struct sim_file *file)
{
    int fd = (int)syscall(SYS_openat, AT_FDCWD, file->path, O_RDWR | O_CLOEXEC);
    TG_CHECK(fd >= 0);
    return fd;
}

static int private_fd(struct sim_file *file)
{
    if (file->fd < 0)
        file->fd = raw_open(file);
    return file->fd;
}

/* Only zeros follow. Most of a file is preallocated, and searching that part is slow. */
static size_t used_bytes(int fd, const unsigned char *map)
{
    static const unsigned char zeros[SIM_DISK_PAGE_BYTES];
    size_t used = 0;
    for (off_t data; (data = lseek(fd, (off_t)used, SEEK_DATA)) >= 0;)
        used = (size_t)lseek(fd, data, SEEK_HOLE);
    while (used >= sizeof zeros && memcmp(map + used - sizeof zeros, zeros, sizeof zeros) == 0)
        used -= sizeof zeros;
    return used;
}

static unsigned file_rot(struct sim_file *file, const void *bytes, size_t len, size_t bit)
{
    unsigned positions = 0;
    struct stat stat_;
    int fd = raw_open(file);
    TG_CHECK(fstat(fd, &stat_) == 0);
    unsigned char *map = (unsigned char *)syscall(SYS_mmap, NULL, stat_.st_size + 1,
                                                  PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    TG_CHECK(map != MAP_FAILED);
    unsigned char *end = map + MIN((size_t)stat_.st_size, used_bytes(fd, map) + len);
    for (unsigned char *at = map; (at = memmem(at, (size_t)(end - at), bytes, len)) != NULL;
         at += len) {
        uint64_t sector = (uint64_t)(at + bit / 8 - map) / SIM_DISK_SECTOR_BYTES;
        if (sector < file->positions_capacity && file->positions[sector] != 0)
            continue;
        at[bit / 8] ^= (unsigned char)(1u << bit % 8);
        positions++;
    }
    syscall(SYS_munmap, map, stat_.st_size + 1);
    syscall(SYS_close, fd);
    return positions;
}

unsigned sim_disk_rot(struct sim_disk *disk, const void *bytes, size_t len, size_t bit)
{
    unsigned positions = 0;
    for (unsigned i = 0; i < disk->file_count; i++) {
        struct stat stat_;
        if (!disk->files[i]->is_dir && stat(disk->files[i]->path, &stat_) == 0 && stat_.st_size > 0)
            positions += file_rot(disk->files[i], bytes, len, bit);
    }
    disk->stats.corruptions += positions;
    return positions;
}

bool sim_disk_is_full(const struct sim_disk *disk)
{
    return disk->full;
}

/* ---- files ---- */

struct sim_disk *sim_disk_of(const char *path)
{
    for (unsigned i = 0; i < DISKS_MAX; i++) {
        size_t len = disks[i] == NULL ? 0 : strlen(disks[i]->root);
        if (len > 0 && strncmp(path, disks[i]->root, len) == 0 &&
            (path[len] == '/' || path[len] == '\0'))
            return disks[i];
    }
    return NULL;
}

struct sim_file *sim_disk_file(int fd)
{
    return fd >= 0 && fd < FDS_MAX ? descriptors[fd].file : NULL;
}

static struct sim_file *find_file(struct sim_disk *disk, const char *path)
{
    for (unsigned i = 0; i < disk->file_count; i++)
        if (strcmp(disk->files[i]->path, path) == 0)
            return disk->files[i];
    return NULL;
}

static struct sim_file *add_file(struct sim_disk *disk, const char *path)
{
    struct sim_file *file = calloc(1, sizeof *file);
    TG_CHECK(file != NULL && disk->file_count < FILES_MAX);
    TG_CHECK((size_t)snprintf(file->path, sizeof file->path, "%s", path) < sizeof file->path);
    file->disk = disk;
    file->fd = -1;
    disk->files[disk->file_count++] = file;
    return file;
}

void sim_disk_opened(struct sim_disk *disk, const char *path, int fd, bool created, bool sync)
{
    struct sim_file *file = find_file(disk, path);
    if (file == NULL) {
        struct stat stat;
        file = add_file(disk, path);
        TG_CHECK(fstat(fd, &stat) == 0);
        file->is_dir = S_ISDIR(stat.st_mode);
        file->entry_synced = !created;
        file->synced_bytes = file->is_dir ? 0 : stat.st_size;
    }
    close_private_fd(file);
    TG_CHECK(fd >= 0 && fd < FDS_MAX);
    descriptors[fd].file = file;
    descriptors[fd].sync = sync;
}

void sim_disk_created_dir(struct sim_disk *disk, const char *path)
{
    if (find_file(disk, path) == NULL)
        add_file(disk, path)->is_dir = true;
}

void sim_disk_closed(int fd)
{
    if (fd >= 0 && fd < FDS_MAX)
        descriptors[fd].file = NULL;
}

void sim_disk_mapped(struct sim_file *file, void *address, size_t bytes)
{
    struct sim_disk *disk = file->disk;
    for (unsigned i = 0; i < MAPS_MAX; i++)
        if (disk->maps[i].address == NULL) {
            disk->maps[i].address = address;
            disk->maps[i].bytes = bytes;
            return;
        }
    TG_NOT_REACHED();
}

void sim_disk_unmapped(void *address)
{
    for (unsigned k = 0; k < DISKS_MAX; k++)
        for (unsigned i = 0; i < MAPS_MAX && disks[k] != NULL; i++)
            if (disks[k]->maps[i].address == address)
                disks[k]->maps[i].address = NULL;
}

/* ---- dirty sectors ---- */

static struct sector *mark_sector_dirty(struct sim_file *file, uint64_t number)
{
    if (number >= file->positions_capacity) {
        uint64_t capacity = 2 * number + 256;
        file->positions = realloc(file->positions, capacity * sizeof *file->positions);
        TG_CHECK(file->positions != NULL);
        memset(file->positions + file->positions_capacity, 0,
               (capacity - file->positions_capacity) * sizeof *file->positions);
        file->positions_capacity = capacity;
    }
    if (file->positions[number] != 0)
        return NULL;
    if (file->count == file->capacity) {
        file->capacity = file->capacity == 0 ? 64 : 2 * file->capacity;
        file->sectors = realloc(file->sectors, file->capacity * sizeof *file->sectors);
        TG_CHECK(file->sectors != NULL);
    }
    struct sector *sector = &file->sectors[file->count++];
    file->positions[number] = file->count;
    sector->number = number;
    return sector;
}

static void mark_range_dirty(struct sim_file *file, off_t from, off_t to)
{
    static unsigned char read[READ_SECTORS][SIM_DISK_SECTOR_BYTES];
    uint64_t end = ((uint64_t)to + SIM_DISK_SECTOR_BYTES - 1) / SIM_DISK_SECTOR_BYTES;
    uint64_t first = 0, limit = 0; /* the buffered range */
    for (uint64_t number = (uint64_t)from / SIM_DISK_SECTOR_BYTES; number < end; number++) {
        struct sector *sector = mark_sector_dirty(file, number);
        if (sector == NULL)
            continue;
        if (number >= limit) {
            first = number;
            limit = number + READ_SECTORS < end ? number + READ_SECTORS : end;
            size_t bytes = (limit - first) * SIM_DISK_SECTOR_BYTES;
            ssize_t got =
                pread(private_fd(file), read, bytes, (off_t)(first * SIM_DISK_SECTOR_BYTES));
            TG_CHECK(got >= 0);
            memset((unsigned char *)read + got, 0, bytes - (size_t)got);
        }
        memcpy(sector->before, read[number - first], sizeof sector->before);
    }
}

/* Marks the whole file as synced. */
static void file_clean(struct sim_file *file)
{
    struct stat stat_;
    for (uint32_t i = 0; i < file->count; i++)
        file->positions[file->sectors[i].number] = 0;
    file->count = 0;
    if (!file->is_dir && stat(file->path, &stat_) == 0)
        file->synced_bytes = stat_.st_size;
}

/* ---- calls ---- */

static bool should_inject(struct sim_disk *disk, enum sim_disk_fault fault)
{
    if (disk->fault != fault || disk->fault_after-- > 0)
        return false;
    disk->fault = SIM_FAULT_NONE;
    disk->stats.faults++;
    return true;
}

ssize_t sim_disk_before_write(struct sim_file *file, size_t bytes, off_t offset)
{
    struct sim_disk *disk = file->disk;
    struct stat stat_;
    if (should_inject(disk, SIM_FAULT_WRITE_EIO)) {
        errno = EIO;
        return -1;
    }
    if (bytes > 1 && should_inject(disk, SIM_FAULT_WRITE_SHORT))
        bytes /= 2;
    TG_CHECK(fstat(private_fd(file), &stat_) == 0);
    if (disk->full && offset + (off_t)bytes > stat_.st_size) {
        disk->stats.full++;
        if (offset >= stat_.st_size) {
            errno = ENOSPC;
            return -1;
        }
        bytes = (size_t)(stat_.st_size - offset);
    }
    mark_range_dirty(file, offset, offset + (off_t)bytes);
    return (ssize_t)bytes;
}

static int wait_for_sync(struct sim_disk *disk)
{
    disk->stats.syncs++;
    if (fiber_current() != NULL && disk->sync_us_max > 0)
        fiber_sleep(sim_world_between(disk->world, disk->sync_us_min, disk->sync_us_max) +
                    (disk->delay_us != NULL ? disk->delay_us(disk->delay_data) : 0));
    if (!should_inject(disk, SIM_FAULT_SYNC_EIO))
        return 0;
    errno = EIO;
    return -1;
}

/* Marks a range as synced. */
static void range_clean(struct sim_file *file, off_t from, off_t to)
{
    for (uint32_t i = file->count; i-- > 0;) {
        off_t at = (off_t)(file->sectors[i].number * SIM_DISK_SECTOR_BYTES);
        if (at + SIM_DISK_SECTOR_BYTES <= from || at >= to)
            continue;
        file->positions[file->sectors[i].number] = 0;
        file->sectors[i] = file->sectors[--file->count];
        if (i < file->count)
            file->positions[file->sectors[i].number] = i + 1;
    }
    if (to > file->synced_bytes)
        file->synced_bytes = to;
}

int sim_disk_after_write(struct sim_file *file, int fd, size_t bytes, off_t offset)
{
    struct sim_disk *disk = file->disk;
    disk->stats.writes++;
    disk->stats.bytes += bytes;
    if (!descriptors[fd].sync)
        return 0;
    if (wait_for_sync(disk) != 0)
        return -1;
    if (!disk->ignore_sync)
        range_clean(file, offset, offset + (off_t)bytes);
    return 0;
}

bool sim_disk_has_space(struct sim_file *file)
{
    file->disk->stats.full += file->disk->full;
    return !file->disk->full;
}

void sim_disk_before_resize(struct sim_file *file, off_t size)
{
    struct stat stat_;
    TG_CHECK(stat(file->path, &stat_) == 0);
    if (size < stat_.st_size)
        mark_range_dirty(file, size, stat_.st_size);
}

static void sync_dir(struct sim_file *dir)
{
    size_t len = strlen(dir->path);
    for (unsigned i = 0; i < dir->disk->file_count; i++) {
        struct sim_file *file = dir->disk->files[i];
        if (strncmp(file->path, dir->path, len) == 0 && file->path[len] == '/' &&
            strchr(file->path + len + 1, '/') == NULL)
            file->entry_synced = true;
    }
}

int sim_disk_sync(struct sim_file *file)
{
    struct sim_disk *disk = file->disk;
    if (wait_for_sync(disk) != 0)
        return -1;
    if (disk->ignore_sync)
        return 0;
    if (file->is_dir)
        sync_dir(file);
    else
        file_clean(file);
    return 0;
}

/* ---- crashes ---- */

static void release_process_resources(struct sim_disk *disk)
{
    for (int fd = 0; fd < FDS_MAX; fd++)
        if (descriptors[fd].file != NULL && descriptors[fd].file->disk == disk) {
            descriptors[fd].file = NULL;
            syscall(SYS_close, fd);
        }
    for (unsigned i = 0; i < MAPS_MAX; i++)
        if (disk->maps[i].address != NULL) {
            syscall(SYS_munmap, disk->maps[i].address, disk->maps[i].bytes);
            disk->maps[i].address = NULL;
        }
    disk->fault = SIM_FAULT_NONE;
}

static bool page_is_kept(enum sim_disk_loss loss, uint64_t page, uint64_t salt)
{
    if (loss == SIM_LOSS_ALL)
        return false;
    uint64_t mix = (page + 1) * UINT64_C(0x9E3779B97F4A7C15) ^ salt;
    mix ^= mix >> 29;
    mix *= UINT64_C(0xBF58476D1CE4E5B9);
    return (mix >> 40 & 1) != 0;
}

static void lose_unsynced_writes(struct sim_file *file, enum sim_disk_loss loss)
{
    struct sim_disk *disk = file->disk;
    uint64_t salt = sim_world_below(disk->world, UINT64_MAX);
    uint64_t unit = loss == SIM_LOSS_SECTORS ? 1 : SIM_DISK_PAGE_BYTES / SIM_DISK_SECTOR_BYTES;
    off_t size = file->synced_bytes;
    int fd = raw_open(file);
    for (uint32_t i = 0; i < file->count; i++) {
        const struct sector *sector = &file->sectors[i];
        off_t at = (off_t)(sector->number * SIM_DISK_SECTOR_BYTES);
        if (page_is_kept(loss, sector->number / unit, salt)) {
            if (at + SIM_DISK_SECTOR_BYTES > size)
                size = at + SIM_DISK_SECTOR_BYTES;
            disk->stats.sectors_torn += loss == SIM_LOSS_SECTORS;
            continue;
        }
        disk->stats.sectors_lost++;
        TG_CHECK(syscall(SYS_pwrite64, fd, sector->before, sizeof sector->before, at) ==
                 (long)sizeof sector->before);
    }
    struct stat stat_;
    TG_CHECK(fstat(fd, &stat_) == 0);
    if (size < stat_.st_size)
        TG_CHECK(syscall(SYS_ftruncate, fd, size) == 0);
    syscall(SYS_close, fd);
}

static void lose_entry(struct sim_disk *disk, unsigned i)
{
    struct sim_file *file = disk->files[i];
    size_t len = strlen(file->path);
    /* Remove a directory's children too; they come later in the list. */
    for (unsigned k = disk->file_count; k-- > i + 1;)
        if (strncmp(disk->files[k]->path, file->path, len) == 0 && disk->files[k]->path[len] == '/')
            lose_entry(disk, k);
    if (file->is_dir)
        syscall(SYS_rmdir, file->path);
    else
        syscall(SYS_unlink, file->path);
    file_free(file);
    memmove(&disk->files[i], &disk->files[i + 1],
            (disk->file_count - i - 1) * sizeof(struct sim_file *));
    disk->file_count--;
    disk->stats.names_lost++;
}

void sim_disk_crash(struct sim_disk *disk, enum sim_disk_loss loss)
{
    release_process_resources(disk);
    for (unsigned i = disk->file_count; i-- > 0;) {
        struct sim_file *file = disk->files[i];
        if (loss != SIM_LOSS_NONE && !file->entry_synced &&
            (loss == SIM_LOSS_ALL || sim_world_chance(disk->world, 500))) {
            lose_entry(disk, i);
            continue;
        }
        /* Data that survives in the page cache is still dirty. */
        if (loss == SIM_LOSS_NONE)
            continue;
        if (!file->is_dir && (file->count > 0))
            lose_unsynced_writes(file, loss);
        file->entry_synced = true;
        file_clean(file);
    }
}
