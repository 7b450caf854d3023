/* SPDX-License-Identifier: Apache-2.0 */
/* Preloaded into a node to offset or stop its clocks, fail its syncs or throttle its writes. */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

enum {
    SLICE_MS = 20,
    SYNC_BYTES = 4096, /* a sync takes as long as writing this much */
};

/* Shared memory; FaultPage in tests/lib/faults.py has the same layout. */
struct faults {
    int64_t clock_ns;     /* added to the wall clock */
    int32_t sync_errors;  /* number of upcoming syncs that fail with EIO */
    int32_t syncs_failed; /* number that have failed */
    char file[240];       /* path of the last failed sync */
    int64_t write_rate;   /* bytes per second; 0 for no limit */
    int64_t slowed;       /* number of delayed writes */
    int64_t stopped_ns;   /* if not 0, the monotonic time at which the clocks stop */
    int64_t skipped_ns;   /* added to the monotonic clock */
};

static struct faults *faults;
static int (*real_clock_gettime)(clockid_t, struct timespec *);

__attribute__((constructor)) static void open_page(void)
{
    const char *path = getenv("TIDEGATE_CHAOS_FAULTS");
    void *symbol = dlsym(RTLD_NEXT, "clock_gettime");
    int fd = path != NULL ? open(path, O_RDWR | O_CLOEXEC) : -1;

    /* The POSIX idiom for converting the result of dlsym to a function pointer. */
    *(void **)&real_clock_gettime = symbol;
    if (fd < 0)
        return;
    void *page = mmap(NULL, sizeof *faults, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    close(fd);
    if (page != MAP_FAILED)
        faults = page;
}

static int64_t clock_offset(void)
{
    return faults != NULL ? __atomic_load_n(&faults->clock_ns, __ATOMIC_RELAXED) : 0;
}

static int real_clock(clockid_t id, struct timespec *time)
{
    return real_clock_gettime != NULL ? real_clock_gettime(id, time)
                                      : (int)syscall(SYS_clock_gettime, id, time);
}

static int64_t nanoseconds(const struct timespec *time)
{
    return (int64_t)time->tv_sec * 1000000000 + time->tv_nsec;
}

static int faulty_clock(clockid_t id, struct timespec *time)
{
    int result = real_clock(id, time);
    int64_t stopped = faults != NULL ? __atomic_load_n(&faults->stopped_ns, __ATOMIC_RELAXED) : 0;
    struct timespec now;

    if (result != 0)
        return result;
    int64_t ns = nanoseconds(time);
    if (id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE) {
        ns += clock_offset();
        if (stopped != 0 && real_clock(CLOCK_MONOTONIC, &now) == 0 && nanoseconds(&now) > stopped)
            ns -= nanoseconds(&now) - stopped;
    } else if ((id == CLOCK_MONOTONIC || id == CLOCK_MONOTONIC_COARSE) && stopped != 0 &&
               ns > stopped) {
        ns = stopped;
    } else if ((id == CLOCK_MONOTONIC || id == CLOCK_MONOTONIC_COARSE) && faults != NULL) {
        ns += __atomic_load_n(&faults->skipped_ns, __ATOMIC_RELAXED);
    }
    time->tv_sec = ns / 1000000000;
    time->tv_nsec = ns % 1000000000;
    return 0;
}

int clock_gettime(clockid_t id, struct timespec *time)
{
    return faulty_clock(id, time);
}

int gettimeofday(struct timeval *restrict out, void *restrict zone)
{
    struct timespec now;

    (void)zone;
    if (faulty_clock(CLOCK_REALTIME, &now) != 0)
        return -1;
    out->tv_sec = now.tv_sec;
    out->tv_usec = now.tv_nsec / 1000;
    return 0;
}

time_t time(time_t *out)
{
    struct timespec now = {0};

    (void)faulty_clock(CLOCK_REALTIME, &now);
    if (out != NULL)
        *out = now.tv_sec;
    return now.tv_sec;
}

/* Sleeps for the time `bytes` take at the current rate, or until the limit is removed. */
static void throttle(size_t bytes)
{
    int64_t rate = faults != NULL ? __atomic_load_n(&faults->write_rate, __ATOMIC_RELAXED) : 0;
    int64_t left_ms = rate > 0 ? (int64_t)bytes * 1000 / rate : 0;

    if (left_ms == 0)
        return;
    __atomic_fetch_add(&faults->slowed, 1, __ATOMIC_RELAXED);
    for (; left_ms > 0 && __atomic_load_n(&faults->write_rate, __ATOMIC_RELAXED) > 0;
         left_ms -= SLICE_MS) {
        struct timespec slice = {.tv_nsec = SLICE_MS * 1000000};
        (void)nanosleep(&slice, NULL);
    }
}

static bool is_file(int fd)
{
    struct stat stat;

    return fd > STDERR_FILENO && fstat(fd, &stat) == 0 && S_ISREG(stat.st_mode);
}

ssize_t pwrite(int fd, const void *data, size_t len, off_t at)
{
    throttle(len);
    return syscall(SYS_pwrite64, fd, data, len, at);
}

ssize_t write(int fd, const void *data, size_t len)
{
    if (faults != NULL && faults->write_rate > 0 && is_file(fd))
        throttle(len);
    return syscall(SYS_write, fd, data, len);
}

ssize_t writev(int fd, const struct iovec *parts, int count)
{
    size_t len = 0;

    for (int i = 0; i < count; i++)
        len += parts[i].iov_len;
    if (faults != NULL && faults->write_rate > 0 && is_file(fd))
        throttle(len);
    return syscall(SYS_writev, fd, parts, count);
}

static int sync_fails(int fd)
{
    char link[64];

    if (faults == NULL || __atomic_load_n(&faults->sync_errors, __ATOMIC_RELAXED) <= 0)
        return 0;
    if (__atomic_fetch_sub(&faults->sync_errors, 1, __ATOMIC_RELAXED) <= 0)
        return 0;
    (void)snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    ssize_t len = readlink(link, faults->file, sizeof faults->file - 1);
    faults->file[len > 0 ? len : 0] = 0;
    __atomic_fetch_add(&faults->syncs_failed, 1, __ATOMIC_RELAXED);
    errno = EIO;
    return 1;
}

int fsync(int fd)
{
    throttle(SYNC_BYTES);
    return sync_fails(fd) ? -1 : (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fd)
{
    throttle(SYNC_BYTES);
    return sync_fails(fd) ? -1 : (int)syscall(SYS_fdatasync, fd);
}
