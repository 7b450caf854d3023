/* SPDX-License-Identifier: Apache-2.0 */
/* Preloaded into a program to count its allocations and file operations, and to fail the n-th one
 * or kill the process there.
 * | The test controls it through the shared file named by TIDEGATE_SHIM; tests/lib/shim.py has the
 * same layout. Only regular files other than standard error are affected. A call site is a hash of
 * the return addresses, which is stable when address randomization is off. */
#include <dirent.h>
#include <dlfcn.h>
#include <errno.h>
#include <execinfo.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#define EXPORT   __attribute__((visibility("default")))
#define NOINLINE __attribute__((noinline))

enum kind { KIND_ALLOC, KIND_WRITE, KIND_SYNC, KIND_TRUNCATE, KIND_NAME, KIND_READ, KINDS };
/* TORN: write half, then KILL. NOSYNC: skip all syncs. CUT: shut the file system down without a
 * flush, then KILL. */
enum action { ACTION_COUNT, ACTION_FAIL, ACTION_KILL, ACTION_TORN, ACTION_NOSYNC, ACTION_CUT };
enum { FRAMES_MAX = 14, FRAMES_OWN = 3, SITES_MAX = 8192, FOREVER_ALL = 2, SHUTDOWN_NO_FLUSH = 2 };
#define EXT4_SHUTDOWN _IOR('X', 125, uint32_t)

struct site {
    _Atomic uint64_t hash; /* 0: free */
    _Atomic uint32_t count;
    uint32_t kind;
    uint64_t caller; /* the innermost return address */
};

struct control {
    uint32_t action;
    uint32_t kinds;          /* bit mask of the kinds to match */
    uint32_t forever;        /* 1: keep failing at this site; 2: at all sites */
    uint32_t error;          /* errno for file operations */
    uint64_t n;              /* the n-th call of these kinds at this site, from 1 */
    uint64_t site;           /* 0: everywhere */
    uint64_t caller;         /* the site's innermost return address; 0: unknown. Saves backtraces */
    _Atomic uint32_t record; /* record call sites */
    _Atomic uint32_t hits;   /* faults injected so far */
    _Atomic uint64_t seen;   /* calls of these kinds at this site */
    _Atomic uint64_t counts[KINDS];
    struct site sites[SITES_MAX];
};

extern void *__libc_malloc(size_t size);
extern void *__libc_calloc(size_t count, size_t size);
extern void *__libc_realloc(void *old, size_t size);
extern void *__libc_memalign(size_t alignment, size_t size);

static struct control *control;
static pid_t owner; /* forked children are not affected */
static __thread bool inside __attribute__((tls_model("initial-exec")));

/* Skips FRAMES_OWN frames: this function, inject() and the interposed function. */
static NOINLINE uint64_t site_of_caller(uint64_t *caller)
{
    void *frames[FRAMES_MAX];
    int count = backtrace(frames, FRAMES_MAX);
    uint64_t hash = 14695981039346656037U;
    *caller = count > FRAMES_OWN ? (uint64_t)(uintptr_t)frames[FRAMES_OWN] : 0;
    for (int i = FRAMES_OWN; i < count; i++) {
        hash ^= (uint64_t)(uintptr_t)frames[i];
        hash *= 1099511628211U;
        hash ^= hash >> 29;
    }
    return hash == 0 ? 1 : hash;
}

static void record_site(uint64_t hash, enum kind kind, uint64_t caller)
{
    for (uint64_t i = 0; i < SITES_MAX; i++) {
        struct site *site = &control->sites[(hash + i) % SITES_MAX];
        uint64_t there = 0;
        if (atomic_compare_exchange_strong(&site->hash, &there, hash)) {
            site->kind = (uint32_t)kind;
            site->caller = caller;
        } else if (there != hash) {
            continue;
        }
        atomic_fetch_add(&site->count, 1);
        return;
    }
}

static NOINLINE void log_backtrace(enum kind kind, uint64_t at)
{
    void *frames[FRAMES_MAX];
    char line[512];
    int count = backtrace(frames, FRAMES_MAX);
    int len =
        snprintf(line, sizeof line, "shim: kind=%d call=%lu at", (int)kind, (unsigned long)at);
    for (int i = FRAMES_OWN; i < count && len < (int)sizeof line - 20; i++)
        len += snprintf(line + len, sizeof line - (size_t)len, " %p", frames[i]);
    line[len++] = '\n';
    syscall(SYS_write, STDERR_FILENO, line, (size_t)len);
}

/* Names the file of a call that fails, because not every file must be durable. */
static void log_file(int fd)
{
    char link[32], path[PATH_MAX], line[PATH_MAX + 32];

    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    int len = (int)readlink(link, path, sizeof path);
    len = snprintf(line, sizeof line, "shim_file: %.*s\n", len > 0 ? len : 0, path);
    syscall(SYS_write, STDERR_FILENO, line, (size_t)len);
}

_Noreturn static void die(void)
{
    for (;;)
        kill(getpid(), SIGKILL);
}

static void cut(int fd)
{
    uint32_t flags = SHUTDOWN_NO_FLUSH;
    ioctl(fd, EXT4_SHUTDOWN, &flags);
}

/* A cheap filter that avoids most backtraces. `from` is the return address, or NULL. */
static bool may_match_site(const void *from)
{
    return control->site != 0 &&
           (control->caller == 0 || from == NULL || control->caller == (uint64_t)(uintptr_t)from);
}

/* Returns whether the call must fail. fd is its file, or -1. */
static NOINLINE bool inject(enum kind kind, int fd, const void *from)
{
    if (control == NULL || inside || getpid() != owner)
        return false;
    bool hit = false;
    inside = true;
    int saved = errno;
    atomic_fetch_add_explicit(&control->counts[kind], 1, memory_order_relaxed);
    bool selected = (control->kinds & 1U << kind) != 0;
    bool record = selected && atomic_load_explicit(&control->record, memory_order_relaxed) != 0;
    uint64_t caller;
    uint64_t site = record || (selected && may_match_site(from)) ? site_of_caller(&caller) : 0;
    if (record)
        record_site(site, kind, caller);
    if (selected && control->forever == FOREVER_ALL && atomic_load(&control->hits) != 0) {
        atomic_fetch_add(&control->hits, 1);
        hit = true;
    } else if (selected && (control->site == 0 || control->site == site)) {
        uint64_t at = atomic_fetch_add(&control->seen, 1) + 1;
        hit = control->n != 0 && (at == control->n || (control->forever != 0 && at > control->n));
        if (hit && atomic_fetch_add(&control->hits, 1) == 0)
            log_backtrace(kind, at);
    }
    if (hit && control->action == ACTION_FAIL && fd >= 0)
        log_file(fd);
    if (hit && control->action == ACTION_CUT && fd >= 0) {
        cut(fd);
        die();
    }
    if (hit && control->action == ACTION_KILL)
        die();
    inside = false;
    errno = saved;
    return hit && (control->action == ACTION_FAIL || control->action == ACTION_TORN);
}

__attribute__((constructor)) static void shim_start(void)
{
    const char *path = getenv("TIDEGATE_SHIM");
    void *frame = NULL;
    backtrace(&frame, 1); /* the first call loads libgcc, which allocates */
    if (path == NULL)
        return;
    int fd = open(path, O_RDWR | O_CLOEXEC);
    if (fd < 0)
        return;
    void *page = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    close(fd);
    if (page == MAP_FAILED)
        return;
    owner = getpid();
    control = page;
}

/* ---- memory ---- */

EXPORT void *malloc(size_t size)
{
    if (inject(KIND_ALLOC, -1, __builtin_return_address(0))) {
        errno = ENOMEM;
        return NULL;
    }
    return __libc_malloc(size);
}

EXPORT void *calloc(size_t count, size_t size)
{
    if (inject(KIND_ALLOC, -1, __builtin_return_address(0))) {
        errno = ENOMEM;
        return NULL;
    }
    return __libc_calloc(count, size);
}

EXPORT void *realloc(void *old, size_t size)
{
    if (inject(KIND_ALLOC, -1, __builtin_return_address(0))) {
        errno = ENOMEM;
        return NULL;
    }
    return __libc_realloc(old, size);
}

EXPORT void *aligned_alloc(size_t alignment, size_t size)
{
    if (inject(KIND_ALLOC, -1, __builtin_return_address(0))) {
        errno = ENOMEM;
        return NULL;
    }
    return __libc_memalign(alignment, size);
}

EXPORT int posix_memalign(void **memory, size_t alignment, size_t size)
{
    if (inject(KIND_ALLOC, -1, __builtin_return_address(0)))
        return ENOMEM;
    *memory = __libc_memalign(alignment, size);
    return *memory == NULL ? ENOMEM : 0;
}

/* ---- files ---- */

static bool is_file(int fd)
{
    struct stat status;
    return fd > STDERR_FILENO && control != NULL && fstat(fd, &status) == 0 &&
           S_ISREG(status.st_mode);
}

static bool inject_file(enum kind kind, int fd)
{
    if (!is_file(fd) || !inject(kind, fd, NULL))
        return false;
    errno = (int)control->error;
    return true;
}

/* For ACTION_TORN: writes half of the data and kills the process. */
static void tear_write(int fd, const void *bytes, size_t len, off_t offset)
{
    if (control->action != ACTION_TORN)
        return;
    if (offset >= 0)
        syscall(SYS_pwrite64, fd, bytes, len / 2, offset);
    else
        syscall(SYS_write, fd, bytes, len / 2);
    die();
}

EXPORT ssize_t write(int fd, const void *bytes, size_t len)
{
    if (inject_file(KIND_WRITE, fd)) {
        tear_write(fd, bytes, len, -1);
        return -1;
    }
    return syscall(SYS_write, fd, bytes, len);
}

EXPORT ssize_t pwrite(int fd, const void *bytes, size_t len, off_t offset)
{
    if (inject_file(KIND_WRITE, fd)) {
        tear_write(fd, bytes, len, offset);
        return -1;
    }
    ssize_t written = syscall(SYS_pwrite64, fd, bytes, len, offset);
    /* With O_DSYNC the write is also a sync, which can fail after the bytes have been written. */
    bool syncs = written > 0 && (fcntl(fd, F_GETFL) & O_DSYNC) != 0;
    return syncs && inject_file(KIND_SYNC, fd) ? -1 : written;
}

EXPORT ssize_t pwrite64(int fd, const void *bytes, size_t len, off_t offset)
{
    return pwrite(fd, bytes, len, offset);
}

EXPORT ssize_t writev(int fd, const struct iovec *parts, int count)
{
    if (inject_file(KIND_WRITE, fd)) {
        tear_write(fd, parts[0].iov_base, parts[0].iov_len, -1);
        return -1;
    }
    return syscall(SYS_writev, fd, parts, count);
}

EXPORT ssize_t pwritev(int fd, const struct iovec *parts, int count, off_t offset)
{
    if (inject_file(KIND_WRITE, fd)) {
        tear_write(fd, parts[0].iov_base, parts[0].iov_len, offset);
        return -1;
    }
    return syscall(SYS_pwritev, fd, parts, count, offset, 0);
}

EXPORT ssize_t pwritev64(int fd, const struct iovec *parts, int count, off_t offset)
{
    return pwritev(fd, parts, count, offset);
}

/* libraft writes through kernel AIO, one control block per call. */
static bool inject_submit(void **blocks)
{
    struct {
        uint64_t data;
        uint32_t key, flags;
        uint16_t opcode;
        int16_t priority;
        uint32_t fd;
        uint64_t buffer, bytes;
        int64_t offset;
    } head;
    memcpy(&head, blocks[0], sizeof head);
    if (!inject_file(KIND_WRITE, (int)head.fd))
        return false;
    if (head.opcode == 7 || head.opcode == 8) { /* preadv, pwritev */
        const struct iovec *part = (const struct iovec *)(uintptr_t)head.buffer;
        tear_write((int)head.fd, part->iov_base, part->iov_len, head.offset);
    }
    tear_write((int)head.fd, (const void *)(uintptr_t)head.buffer, head.bytes, head.offset);
    return true;
}

EXPORT long syscall(long number, ...)
{
    static long (*next)(long, ...);
    long args[6];
    va_list list;
    va_start(list, number);
    for (int i = 0; i < 6; i++)
        args[i] = va_arg(list, long);
    va_end(list);
    if (next == NULL)
        next = (long (*)(long, ...))(uintptr_t)dlsym(RTLD_NEXT, "syscall");
    if (number == SYS_io_submit && control != NULL && args[1] > 0 &&
        inject_submit((void **)args[2])) {
        errno = (int)control->error;
        return -1;
    }
    return next(number, args[0], args[1], args[2], args[3], args[4], args[5]);
}

static bool skips_syncs(void)
{
    return control != NULL && control->action == ACTION_NOSYNC;
}

EXPORT int fsync(int fd)
{
    struct stat status;
    /* Directories count too. */
    bool counts = control != NULL && fstat(fd, &status) == 0;
    if (counts && inject(KIND_SYNC, fd, NULL)) {
        errno = (int)control->error;
        return -1;
    }
    return skips_syncs() ? 0 : (int)syscall(SYS_fsync, fd);
}

EXPORT int fdatasync(int fd)
{
    if (inject_file(KIND_SYNC, fd))
        return -1;
    return skips_syncs() ? 0 : (int)syscall(SYS_fdatasync, fd);
}

EXPORT int msync(void *memory, size_t len, int flags)
{
    if (inject(KIND_SYNC, -1, NULL)) {
        errno = (int)control->error;
        return -1;
    }
    return skips_syncs() ? 0 : (int)syscall(SYS_msync, memory, len, flags);
}

EXPORT int ftruncate(int fd, off_t len)
{
    return inject_file(KIND_TRUNCATE, fd) ? -1 : (int)syscall(SYS_ftruncate, fd, len);
}

EXPORT int ftruncate64(int fd, off_t len)
{
    return ftruncate(fd, len);
}

EXPORT int posix_fallocate(int fd, off_t offset, off_t len)
{
    if (inject_file(KIND_TRUNCATE, fd))
        return (int)control->error;
    return syscall(SYS_fallocate, fd, 0, offset, len) == 0 ? 0 : errno;
}

EXPORT int posix_fallocate64(int fd, off_t offset, off_t len)
{
    return posix_fallocate(fd, offset, len);
}

/* ---- reads ---- */

static bool inject_read(void)
{
    if (!inject(KIND_READ, -1, NULL))
        return false;
    errno = (int)control->error;
    return true;
}

EXPORT ssize_t read(int fd, void *bytes, size_t len)
{
    return inject_file(KIND_READ, fd) ? -1 : syscall(SYS_read, fd, bytes, len);
}

EXPORT ssize_t pread(int fd, void *bytes, size_t len, off_t offset)
{
    return inject_file(KIND_READ, fd) ? -1 : syscall(SYS_pread64, fd, bytes, len, offset);
}

EXPORT ssize_t pread64(int fd, void *bytes, size_t len, off_t offset)
{
    return pread(fd, bytes, len, offset);
}

/* What read and pread become under _FORTIFY_SOURCE. */
EXPORT ssize_t __read_chk(int fd, void *bytes, size_t len, size_t capacity)
{
    if (len > capacity)
        abort();
    return read(fd, bytes, len);
}

EXPORT ssize_t __pread_chk(int fd, void *bytes, size_t len, off_t offset, size_t capacity)
{
    if (len > capacity)
        abort();
    return pread(fd, bytes, len, offset);
}

EXPORT ssize_t readv(int fd, const struct iovec *parts, int count)
{
    return inject_file(KIND_READ, fd) ? -1 : syscall(SYS_readv, fd, parts, count);
}

/* libuv lists directories with scandir. */
EXPORT int scandir64(const char *path, struct dirent64 ***names,
                     int (*filter)(const struct dirent64 *),
                     int (*compare)(const struct dirent64 **, const struct dirent64 **))
{
    static int (*next)(const char *, struct dirent64 ***, int (*)(const struct dirent64 *),
                       int (*)(const struct dirent64 **, const struct dirent64 **));
    if (next == NULL)
        next = (__typeof__(next))(uintptr_t)dlsym(RTLD_NEXT, "scandir64");
    return inject_read() ? -1 : next(path, names, filter, compare);
}

EXPORT struct dirent *readdir(DIR *dir)
{
    static struct dirent *(*next)(DIR *);
    if (next == NULL)
        next = (__typeof__(next))(uintptr_t)dlsym(RTLD_NEXT, "readdir");
    return inject_read() ? NULL : next(dir);
}

/* ---- directory operations ---- */

static bool inject_name(void)
{
    if (!inject(KIND_NAME, -1, NULL))
        return false;
    errno = (int)control->error;
    return true;
}

static bool is_system(const char *path)
{
    static const char *const OTHERS[] = {"/dev/", "/proc/", "/sys/", "/etc/", "/usr/", "/lib"};
    for (size_t i = 0; i < sizeof OTHERS / sizeof OTHERS[0]; i++)
        if (strncmp(path, OTHERS[i], strlen(OTHERS[i])) == 0)
            return true;
    return false;
}

static int open_at(int dir, const char *path, int flags, mode_t mode)
{
    bool writes = (flags & O_ACCMODE) != O_RDONLY || (flags & O_CREAT) != 0;
    if (!is_system(path) && (writes ? inject_name() : inject_read()))
        return -1;
    if (skips_syncs())
        flags &= ~(O_SYNC | O_DSYNC);
    return (int)syscall(SYS_openat, dir, path, flags, mode);
}

static mode_t mode_of(int flags, va_list list)
{
    return (flags & O_CREAT) != 0 ? (mode_t)va_arg(list, unsigned) : 0;
}

EXPORT int open(const char *path, int flags, ...)
{
    va_list list;
    va_start(list, flags);
    mode_t mode = mode_of(flags, list);
    va_end(list);
    return open_at(AT_FDCWD, path, flags, mode);
}

int __open_2(const char *path, int flags);
EXPORT int __open_2(const char *path, int flags)
{
    return open_at(AT_FDCWD, path, flags, 0);
}

EXPORT int open64(const char *path, int flags, ...)
{
    va_list list;
    va_start(list, flags);
    mode_t mode = mode_of(flags, list);
    va_end(list);
    return open_at(AT_FDCWD, path, flags, mode);
}

EXPORT int openat(int dir, const char *path, int flags, ...)
{
    va_list list;
    va_start(list, flags);
    mode_t mode = mode_of(flags, list);
    va_end(list);
    return open_at(dir, path, flags, mode);
}

EXPORT int rename(const char *from, const char *to)
{
    return inject_name() ? -1 : (int)syscall(SYS_rename, from, to);
}

EXPORT int unlink(const char *path)
{
    return inject_name() ? -1 : (int)syscall(SYS_unlink, path);
}

EXPORT int mkdir(const char *path, mode_t mode)
{
    return inject_name() ? -1 : (int)syscall(SYS_mkdir, path, mode);
}
