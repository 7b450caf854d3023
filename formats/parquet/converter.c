/* SPDX-License-Identifier: Apache-2.0 */
/* The process is not trusted: it may send anything, stop responding or exit at any time. Every wait is
 * therefore a short poll, and only exit status 0 after the end of its output is a success. */
#include "formats/parquet/converter.h"

#include <endian.h>
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <spawn.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utlist.h>

#include "common/base/bundle.h"
#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/crash.h"
#include "common/base/fair_share.h"
#include "common/base/log.h"
#include "common/base/memory_account.h"
#include "formats/parquet/protocol.h"

enum { POLL_MS = 20, STALL_MS = 120000, UNREAD_BYTES = 1 << 20, OUTPUT_BYTES = 256 * 1024 };
enum { REASON_BYTES = 300 /* in an error message */, CRASH_REPORT_BYTES = 3072 /* in the log */ };

/* After this much input, the converter of an export gets a tenth of a load's share of a busy CPU. A
 * small file costs loads little, and would only be delayed. */
enum { LOW_PRIORITY_BYTES = 1 << 20, LOW_PRIORITY_NICE = 10, LOW_PRIORITY_SLICE_NS = 100000000 };

static pthread_mutex_t slots_lock = PTHREAD_MUTEX_INITIALIZER;
static struct converter *slots; /* all converters of this process */

struct converter {
    struct converter_options options;
    pid_t pid;    /* 0 once it is reaped */
    int data;     /* its standard output, and its input unless that is a file; -1 after their end */
    int control;  /* its standard error; likewise */
    size_t limit; /* of its memory, in bytes */
    struct memory_charge memory; /* the same, if there is an account */
    size_t reason_len;
    char reason[CRASH_REPORT_BYTES]; /* its standard error, as one line of printable ASCII */
    uint64_t input_bytes;
    bool is_reading; /* converter_read() was called */
    uint64_t user;
    struct converter *prev, *next; /* in `slots` */
};

int converter_check(struct tg_errmsg *msg)
{
    if (bundle_converter() != NULL && access(bundle_converter(), X_OK) == 0)
        return 0;
    return tg_fail(msg, TG_UNSUPPORTED,
                   "Parquet is not available, because the program tidegate-parquet is not beside "
                   "%s; install it (see \"Parquet\" in docs/operate/building.md), or use Arrow",
                   program_invocation_short_name);
}

static int check_stop(const struct converter_options *options, struct tg_errmsg *msg)
{
    for (size_t i = 0; i < 2; i++)
        if (options->stop[i] != NULL && atomic_load(options->stop[i]))
            return tg_fail(msg, TG_CANCELED, "the Parquet converter was stopped");
    return 0;
}

/* A client decides how long its read keeps a converter, so users share them like threads. */
static bool try_slot(struct converter *c)
{
    uint64_t total = 0, held = 0;

    pthread_mutex_lock(&slots_lock);
    for (const struct converter *other = slots; other != NULL; other = other->next)
        if (other->options.mode == c->options.mode &&
            other->options.is_export == c->options.is_export) {
            total++;
            held += other->user == c->user;
        }
    const bool fits =
        c->options.is_early ? total == 0 : fair_share_available(CONVERTERS_MAX, total, held) > 0;
    if (fits)
        DL_APPEND(slots, c);
    pthread_mutex_unlock(&slots_lock);
    return fits;
}

static int take_slot(struct converter *c, struct tg_errmsg *msg)
{
    for (unsigned waited_ms = 0; waited_ms < CONVERTER_WAIT_MS; waited_ms += POLL_MS) {
        if (check_stop(&c->options, msg) != 0)
            return TG_CANCELED;
        if (try_slot(c))
            return 0;
        if (c->options.is_early)
            return tg_fail(msg, TG_BUSY, "another Parquet converter is running");
        (void)poll(NULL, 0, POLL_MS);
    }
    return tg_fail(msg, TG_BUSY, "all %d Parquet converters are busy; retry later", CONVERTERS_MAX);
}

static int charge(struct converter *c, size_t bytes, struct tg_errmsg *msg)
{
    c->limit = bytes;
    return memory_charge_set(&c->memory, bytes)
               ? 0
               : tg_fail(msg, TG_NOMEM, "not enough memory for the Parquet converter");
}

static void close_socket(int *fd)
{
    if (*fd >= 0)
        close(*fd);
    *fd = -1;
}

/* A signal to the whole service starts a drain, in which loads finish. If the converter ignored it itself,
 * it could still be ended while it loads its libraries. */
static void block_service_signals(posix_spawnattr_t *attributes)
{
    sigset_t blocked;

    sigemptyset(&blocked);
    sigaddset(&blocked, SIGHUP);
    sigaddset(&blocked, SIGINT);
    sigaddset(&blocked, SIGTERM);
    posix_spawnattr_setsigmask(attributes, &blocked);
    posix_spawnattr_setflags(attributes, POSIX_SPAWN_SETSIGMASK);
}

/* Returns 0 or an errno. */
static int spawn(struct converter *c, int data, int control)
{
    static char *const modes[] = {"read", "write", "merge", "read-many", "write-many"};
    /* None of ours, which may hold secrets. A thread of jemalloc would be outside the sandbox. */
    static char *const environment[] = {"JE_ARROW_MALLOC_CONF=background_thread:false", NULL};
    const int from[] = {c->options.mode == CONVERTER_READ ? c->options.file : data, data, control};
    char *const mode = c->options.is_early ? "read-later" : modes[c->options.mode];
    char limit[24];
    char *const arguments[] = {"tidegate-parquet", mode, limit, NULL};
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t attributes;
    pid_t pid;
    int error = posix_spawn_file_actions_init(&actions);

    if (error != 0)
        return error;
    snprintf(limit, sizeof limit, "%zu", c->limit);
    for (int fd = 0; fd < 3 && error == 0; fd++)
        error = posix_spawn_file_actions_adddup2(&actions, from[fd], fd);
    if (error == 0 && (error = posix_spawnattr_init(&attributes)) == 0) {
        block_service_signals(&attributes);
        error =
            posix_spawn(&pid, bundle_converter(), &actions, &attributes, arguments, environment);
        posix_spawnattr_destroy(&attributes);
    }
    if (error == 0)
        c->pid = pid;
    posix_spawn_file_actions_destroy(&actions);
    return error;
}

static int start(struct converter *c, struct tg_errmsg *msg)
{
    int data[2] = {-1, -1}, control[2] = {-1, -1};
    const int error = socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, data) != 0 ||
                              socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, control) != 0
                          ? errno
                          : spawn(c, data[1], control[1]);

    /* Lets each side continue while the other is busy. The kernel may grant less. */
    for (int i = 0; i < 2 && error == 0; i++)
        (void)setsockopt(data[i], SOL_SOCKET, SO_SNDBUF, &(int){UNREAD_BYTES}, sizeof(int));
    c->data = data[0];
    c->control = control[0];
    close_socket(&data[1]);
    close_socket(&control[1]);
    return error == 0
               ? 0
               : tg_fail(msg, TG_IO, "could not start %s: %s", bundle_converter(), strerror(error));
}

int converter_open(const struct converter_options *options, struct converter **converter,
                   struct tg_errmsg *msg)
{
    int err = converter_check(msg);

    *converter = NULL;
    if (err != 0)
        return err;
    struct converter *c = tg_must_malloc(sizeof *c);

    *c = (struct converter){.options = *options, .data = -1, .control = -1};
    c->user = memory_account_user(memory_account_current());
    if ((err = take_slot(c, msg)) != 0) {
        free(c);
        return err;
    }
    c->limit = CONVERTER_MEMORY_MIN;
    /* An early one is charged once it has input, so that an upload neither waits for memory nor holds it. */
    if ((!options->is_early && (err = charge(c, c->limit, msg)) != 0) || (err = start(c, msg)) != 0)
        converter_close(c);
    else
        *converter = c;
    return err;
}

void converter_close(struct converter *c)
{
    if (c == NULL)
        return;
    if (c->pid > 0) {
        kill(c->pid, SIGKILL);
        while (waitpid(c->pid, NULL, 0) < 0 && errno == EINTR)
            continue;
    }
    close_socket(&c->data);
    close_socket(&c->control);
    (void)memory_charge_set(&c->memory, 0);
    pthread_mutex_lock(&slots_lock);
    DL_DELETE(slots, c);
    pthread_mutex_unlock(&slots_lock);
    free(c);
}

static int grant_memory(struct converter *c, struct tg_errmsg *msg)
{
    const size_t held = c->limit;
    const char more = CONVERTER_MORE;
    struct rlimit limit;

    if (prlimit(c->pid, RLIMIT_DATA, NULL, &limit) != 0)
        return tg_fail(msg, TG_IO, "could not get the converter's limit: %s", strerror(errno));
    const size_t most = MIN(limit.rlim_max, CONVERTER_MEMORY_MAX);
    if (held >= most)
        return tg_fail(msg, TG_TOO_LARGE,
                       "the Parquet converter needs more than %zu MiB of memory; use fewer "
                       "columns, or smaller pages and values",
                       most >> 20);
    limit.rlim_cur = MIN(held + MAX(held / 4, CONVERTER_MEMORY_MIN), most);
    if (charge(c, limit.rlim_cur, msg) != 0)
        return TG_NOMEM;
    if (prlimit(c->pid, RLIMIT_DATA, &limit, NULL) != 0)
        return tg_fail(msg, TG_IO, "could not raise the converter's limit: %s", strerror(errno));
    (void)send(c->control, &more, 1, MSG_DONTWAIT | MSG_NOSIGNAL); /* it may have exited */
    return 0;
}

/* Returns the number of bytes, which may be 0. Closes the socket at its end. */
static size_t receive(int *fd, void *out, size_t cap)
{
    const ssize_t n = recv(*fd, out, cap, MSG_DONTWAIT);

    if (n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR))
        close_socket(fd);
    return n > 0 ? (size_t)n : 0;
}

static int serve_control(struct converter *c, struct tg_errmsg *msg)
{
    char text[256];
    int err = 0;

    for (size_t i = 0, n = receive(&c->control, text, sizeof text); i < n && err == 0; i++)
        if (text[i] == CONVERTER_MORE)
            err = grant_memory(c, msg);
        else if (c->reason_len + 1 < sizeof c->reason)
            c->reason[c->reason_len++] = text[i] >= ' ' && text[i] <= '~' ? text[i] : ' ';
    return err;
}

/* Returns the signal that ended the process, or 0. In the sandbox, the crash handler cannot raise a
 * signal again, and puts it in the exit status. */
static int ending_signal(int status)
{
    return WIFSIGNALED(status) ? WTERMSIG(status) : MAX(WEXITSTATUS(status) - CRASH_EXIT_BASE, 0);
}

/* The error for a crash or a stall. A load's file is the likely cause. But an export would take that for
 * proof that its stored files are damaged, and remove their snapshots. */
static int breakdown(const struct converter *c)
{
    return c->options.mode == CONVERTER_READ ? TG_CORRUPT : TG_IO;
}

/* Clears c->pid if the process has ended. */
static int reap(struct converter *c, struct tg_errmsg *msg)
{
    int status = 0;
    const pid_t ended = waitpid(c->pid, &status, WNOHANG);

    if (ended == 0)
        return 0;
    c->pid = 0;
    if (ended < 0)
        return tg_fail(msg, TG_IO, "could not wait for the Parquet converter: %s", strerror(errno));
    while (c->reason_len > 0 && c->reason[c->reason_len - 1] == ' ')
        c->reason[--c->reason_len] = '\0';
    const int number = ending_signal(status);
    if (number != 0) {
        if (c->reason_len > 0)
            log_error("parquet", "converter_crashed output: %s", c->reason);
        return tg_fail(msg, number == SIGKILL ? TG_IO : breakdown(c),
                       "the Parquet converter ended with signal %d", number);
    }
    c->reason[REASON_BYTES - 1] = '\0';
    if (WEXITSTATUS(status) == CONVERTER_EXIT_REFUSED)
        return tg_fail(msg, TG_CORRUPT, "could not %s the Parquet file: %s",
                       c->options.mode == CONVERTER_READ ? "read" : "write", c->reason);
    return status == 0 ? 0 : tg_fail(msg, TG_IO, "the Parquet converter failed: %s", c->reason);
}

/* Waits until it has sent some of *input, has received output, or the process has ended. */
static int exchange(struct converter *c, struct slice *input, uint8_t *out, size_t cap, size_t *n,
                    struct tg_errmsg *msg)
{
    const uint64_t deadline_ms = clock_monotonic_ms(clock_system()) + STALL_MS;
    ssize_t sent = 0;
    int err = 0;

    for (*n = 0; err == 0 && *n == 0 && sent <= 0 && c->pid > 0;) {
        struct pollfd fds[] = {
            {.fd = c->data, .events = input->len > 0 ? POLLIN | POLLOUT : POLLIN},
            {.fd = c->control, .events = POLLIN}};
        const bool is_exiting = c->data < 0 && c->control < 0;

        if (check_stop(&c->options, msg) != 0)
            return TG_CANCELED;
        if (clock_monotonic_ms(clock_system()) >= deadline_ms)
            return tg_fail(msg, breakdown(c), "the Parquet converter made no progress for %d s",
                           STALL_MS / 1000);
        (void)poll(fds, 2, is_exiting ? 1 : POLL_MS);
        if ((fds[0].revents & POLLOUT) != 0 &&
            (sent = send(c->data, input->data, input->len, MSG_DONTWAIT | MSG_NOSIGNAL)) > 0)
            *input = slice_of(input->data + sent, input->len - (size_t)sent);
        if ((fds[0].revents & ~POLLOUT) != 0)
            *n = receive(&c->data, out, cap);
        if (fds[1].revents != 0)
            err = serve_control(c, msg);
        if (is_exiting)
            err = reap(c, msg);
    }
    return err;
}

int converter_read(struct converter *c, uint8_t *out, size_t cap, size_t *n, struct tg_errmsg *msg)
{
    TG_CHECK(c->options.mode == CONVERTER_READ && cap > 0);
    if (c->options.is_early && !c->is_reading) {
        if (charge(c, c->limit, msg) != 0)
            return TG_NOMEM;
        (void)send(c->control, "", 1, MSG_DONTWAIT | MSG_NOSIGNAL); /* it may have exited */
    }
    c->is_reading = true;
    return exchange(c, &(struct slice){0}, out, cap, n, msg);
}

static int pump(struct converter *c, struct slice *input, struct tg_errmsg *msg)
{
    struct buf *out = c->options.out;
    size_t n;

    if (buf_reserve(out, OUTPUT_BYTES) != 0)
        return tg_fail(msg, TG_NOMEM, "not enough memory for the Parquet file");
    int err = exchange(c, input, out->data + out->len, OUTPUT_BYTES, &n, msg);

    out->len += n;
    return err == 0 && n > 0 && c->options.flush != NULL ? c->options.flush(c->options.data, out)
                                                         : err;
}

/* Makes a process yield the CPU to loads. The nice value lowers only its share, so a thread that
 * wakes would still wait for the end of the process's time slice. From Linux 6.12, a thread preempts
 * one that has asked for a longer slice; earlier kernels ignore the request. */
static void lower_priority(pid_t pid)
{
    /* The first version of sched_attr in sched_setattr(2), which glibc declares only from 2.41. */
    struct {
        uint32_t size, policy;
        uint64_t flags;
        int32_t nice;
        uint32_t priority;
        uint64_t runtime_ns, deadline_ns, period_ns;
    } attributes = {.size = sizeof attributes,
                    .policy = SCHED_BATCH,
                    .nice = getpriority(PRIO_PROCESS, 0) + LOW_PRIORITY_NICE,
                    .runtime_ns = LOW_PRIORITY_SLICE_NS};

    (void)syscall(SYS_sched_setattr, pid, &attributes, 0);
}

int converter_write(struct converter *c, struct slice input, struct tg_errmsg *msg)
{
    const bool was_small = c->input_bytes < LOW_PRIORITY_BYTES;
    int err = 0;

    c->input_bytes += input.len;
    if (c->options.is_export && c->pid > 0 && was_small && c->input_bytes >= LOW_PRIORITY_BYTES)
        lower_priority(c->pid);
    while (err == 0 && input.len > 0)
        err = c->pid > 0 ? pump(c, &input, msg)
                         : tg_fail(msg, TG_IO, "the Parquet converter ended before its input");
    return err;
}

int converter_run_one(struct converter *c, struct slice input, struct slice *output,
                      struct tg_errmsg *msg)
{
    struct buf *out = c->options.out;
    uint64_t size = htole64(input.len);

    TG_CHECK(c->options.mode == CONVERTER_READ_MANY || c->options.mode == CONVERTER_WRITE_MANY);
    buf_clear(out);
    int err = converter_write(c, slice_of(&size, sizeof size), msg);
    if (err == 0)
        err = converter_write(c, input, msg);
    while (err == 0) {
        if (out->len >= sizeof size) {
            memcpy(&size, out->data, sizeof size);
            *output = slice_of(out->data + sizeof size, out->len - sizeof size);
            if (output->len == le64toh(size))
                return 0;
        }
        if (c->pid == 0 || out->len > 2 * (size_t)CONVERTER_STREAM_BYTES_MAX)
            return tg_fail(msg, TG_IO, "the Parquet converter did not return one result");
        err = pump(c, &(struct slice){0}, msg);
    }
    return err;
}

int converter_finish(struct converter *c, struct tg_errmsg *msg)
{
    int err = 0;

    if (c->data >= 0)
        (void)shutdown(c->data, SHUT_WR);
    while (err == 0 && c->pid > 0)
        err = pump(c, &(struct slice){0}, msg);
    return err;
}
