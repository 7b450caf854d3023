/* SPDX-License-Identifier: Apache-2.0 */
/* Preloaded into a node to offset or stop its clocks, and to make its disk slow, hang or fail. */
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <stdarg.h>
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
    SLICE_NS = 20000000,  /* a sleeping thread notices within this time that a fault has ended */
    CREDIT_NS = 10000000, /* lets the next writes make up for a sleep that took too long */
    SYNC_BYTES = 4096,    /* a sync takes as long as writing this much */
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
    int64_t busy_ns;      /* the real monotonic time at which the writes so far are done */
    int64_t sync_ns;      /* added to each sync */
    int64_t hung;         /* if not 0, no sync returns */
};

#define FAULT(field) (faults != NULL ? __atomic_load_n(&faults->field, __ATOMIC_RELAXED) : 0)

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
    int64_t stopped = FAULT(stopped_ns);
    struct timespec now;

    if (result != 0)
        return result;
    int64_t ns = nanoseconds(time);
    if (id == CLOCK_REALTIME || id == CLOCK_REALTIME_COARSE) {
        ns += FAULT(clock_ns);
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

static int64_t real_now(void)
{
    struct timespec now = {0};

    (void)real_clock(CLOCK_MONOTONIC, &now);
    return nanoseconds(&now);
}

/* Sleeps for one slice at most. Returns false if `end` has passed. */
static bool sleep_towards(int64_t end)
{
    int64_t left = end - real_now();

    if (left <= 0)
        return false;
    struct timespec slice = {.tv_nsec = left < SLICE_NS ? left : SLICE_NS};
    (void)nanosleep(&slice, NULL);
    return true;
}

/* Waits for the earlier writes of all threads and then for `bytes`, or until the rate changes. */
static void throttle(size_t bytes)
{
    int64_t rate = FAULT(write_rate);

    if (rate <= 0)
        return;
    int64_t earliest = real_now() - CREDIT_NS;
    int64_t busy = FAULT(busy_ns);
    int64_t end;
    do {
        end = (busy > earliest ? busy : earliest) + (int64_t)bytes * 1000000000 / rate;
    } while (!__atomic_compare_exchange_n(&faults->busy_ns, &busy, end, false, __ATOMIC_RELAXED,
                                          __ATOMIC_RELAXED));
    __atomic_fetch_add(&faults->slowed, 1, __ATOMIC_RELAXED);
    while (FAULT(write_rate) == rate && sleep_towards(end))
        continue;
}

static void delay_sync(void)
{
    throttle(SYNC_BYTES);
    int64_t begin = real_now();
    while (sleep_towards(FAULT(hung) ? INT64_MAX : begin + FAULT(sync_ns)))
        continue;
}

static bool disk_is_slow(void)
{
    return FAULT(write_rate) > 0 || FAULT(sync_ns) > 0 || FAULT(hung);
}

static bool is_file(int fd)
{
    struct stat stat;

    return fd > STDERR_FILENO && fstat(fd, &stat) == 0 && S_ISREG(stat.st_mode);
}

static void delay_write(int fd, size_t len, bool syncs)
{
    if (FAULT(write_rate) > 0 && is_file(fd))
        throttle(len);
    if (!disk_is_slow())
        return;
    int flags = fcntl(fd, F_GETFL);
    if (syncs || (flags >= 0 && (flags & O_DSYNC) != 0))
        delay_sync();
}

static size_t total_length(const struct iovec *parts, size_t count)
{
    size_t len = 0;

    for (size_t i = 0; i < count; i++)
        len += parts[i].iov_len;
    return len;
}

ssize_t pwrite(int fd, const void *data, size_t len, off_t at)
{
    delay_write(fd, len, false);
    return syscall(SYS_pwrite64, fd, data, len, at);
}

ssize_t pwrite64(int fd, const void *data, size_t len, off64_t at)
{
    return pwrite(fd, data, len, at);
}

ssize_t write(int fd, const void *data, size_t len)
{
    delay_write(fd, len, false);
    return syscall(SYS_write, fd, data, len);
}

ssize_t writev(int fd, const struct iovec *parts, int count)
{
    delay_write(fd, total_length(parts, (size_t)count), false);
    return syscall(SYS_writev, fd, parts, count);
}

/* Delays a write of libraft, which submits one at a time. A slow disk does not block the loop that
 * submits an asynchronous write, so this returns false for such a write: after EAGAIN, libraft
 * submits it again from its thread pool. */
static bool delay_submit(const struct iocb *request)
{
    if (!disk_is_slow() || request->aio_lio_opcode != IOCB_CMD_PWRITEV)
        return true;
    if ((request->aio_flags & IOCB_FLAG_RESFD) != 0)
        return false;
    size_t len = total_length((const struct iovec *)request->aio_buf, request->aio_nbytes);
    delay_write((int)request->aio_fildes, len, (request->aio_rw_flags & RWF_DSYNC) != 0);
    return true;
}

/* The C library has no function for io_submit. */
long syscall(long number, ...)
{
    static long (*real_syscall)(long, ...);
    long arg[6];
    va_list list;

    va_start(list, number);
    for (int i = 0; i < 6; i++)
        arg[i] = va_arg(list, long);
    va_end(list);
    if (real_syscall == NULL) /* other constructors may run before open_page */
        *(void **)&real_syscall = dlsym(RTLD_NEXT, "syscall");
    if (number == SYS_io_submit && arg[1] == 1 && !delay_submit(*(struct iocb **)arg[2])) {
        errno = EAGAIN;
        return -1;
    }
    return real_syscall(number, arg[0], arg[1], arg[2], arg[3], arg[4], arg[5]);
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
    delay_sync();
    return sync_fails(fd) ? -1 : (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fd)
{
    delay_sync();
    return sync_fails(fd) ? -1 : (int)syscall(SYS_fdatasync, fd);
}

int msync(void *memory, size_t len, int flags)
{
    if ((flags & MS_SYNC) != 0)
        delay_sync();
    return (int)syscall(SYS_msync, memory, len, flags);
}
