/* SPDX-License-Identifier: Apache-2.0 */
/* The watchdog must not block on the stalled disk, so a second thread writes its log lines. It
 * exits without cleanup, and the next start recovers as after a crash. */
#include "common/net/watchdog.h"

#include <dirent.h>
#include <inttypes.h>
#include <netinet/in.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sysexits.h>
#include <unistd.h>

#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/loop_progress.h"
#include "common/base/machine.h"
#include "common/base/thread_pool.h"

enum { SLOW_DISK_BYTES_PER_MS = 2048, REFUSALS_PER_TICK_MAX = 4096, CRASH_REPORT_MS = 10000 };

enum watchdog_action watchdog_step(struct watchdog_stall *stall,
                                   const struct watchdog_sample *sample, uint64_t turn_ms_max)
{
    const uint64_t writing_ms = MIN(sample->sync_ms, sample->sync_bytes / SLOW_DISK_BYTES_PER_MS);

    stall->loop_ms = sample->has_turned ? 0 : stall->loop_ms + WATCHDOG_TICK_MS;
    stall->loop_ms -= MIN(stall->loop_ms, sample->busy_ms);
    stall->disk_ms = MIN(stall->disk_ms + WATCHDOG_TICK_MS, sample->sync_ms - writing_ms);
    stall->turn_ms =
        sample->has_turned || sample->has_progressed ? 0 : stall->turn_ms + WATCHDOG_TICK_MS;
    if (stall->turn_ms >= turn_ms_max) {
        const bool was_mostly_blocked = stall->loop_ms >= WATCHDOG_EXIT_MS / 2;

        return was_mostly_blocked ? WATCHDOG_EXIT : WATCHDOG_ABORT;
    }
    const uint64_t ms = MAX(stall->loop_ms, stall->disk_ms);
    return ms >= WATCHDOG_EXIT_MS                     ? WATCHDOG_EXIT
           : stall->loop_ms >= WATCHDOG_DISCONNECT_MS ? WATCHDOG_DISCONNECT
           : ms >= WATCHDOG_UNREADY_MS                ? WATCHDOG_UNREADY
           : ms >= WATCHDOG_LOG_MS                    ? WATCHDOG_LOG
                                                      : WATCHDOG_NONE;
}

struct watchdog {
    struct sync_times (*syncs)(void *data);
    void *data;
    struct loop_timer *timer;
    pthread_t loop_thread;
    atomic_bool *has_progressed; /* of that thread */
    uint64_t turn_ms_max;
    struct thread_pool *thread, *logger;
    atomic_bool has_turned, is_unready, is_logging;
    atomic_uint_fast64_t sync_ms, sync_bytes;
    /* For the watchdog's thread. */
    struct watchdog_stall stall;
    uint64_t busy_ms, due_ms;
    /* Read by the logger while is_logging. */
    struct thread_pool_item log_item;
    enum watchdog_action logged;
    struct watchdog_stall logged_stall;
};

static void write_log(void *data)
{
    static const char *const actions[] = {"", "waiting", "unready", "disconnecting", "exiting"};
    struct watchdog *w = data;

    if (w->logged == WATCHDOG_NONE)
        log_info("watchdog", "resumed");
    else if (w->logged == WATCHDOG_ABORT)
        log_error("watchdog",
                  "spinning turn_ms=%" PRIu64
                  " action=aborting hint=\"report the stack that follows\"",
                  w->logged_stall.turn_ms);
    else
        log_write(w->logged >= WATCHDOG_DISCONNECT ? LOG_ERROR : LOG_WARN, "watchdog",
                  "stalled sync_ms=%" PRIu64 " loop_ms=%" PRIu64
                  " action=%s hint=\"check the disk\"",
                  w->logged_stall.disk_ms, w->logged_stall.loop_ms, actions[w->logged]);
    atomic_store(&w->is_logging, false);
}

static int socket_option(int fd, int name)
{
    int value = 0;
    socklen_t len = sizeof value;

    return getsockopt(fd, SOL_SOCKET, name, &value, &len) == 0 ? value : 0;
}

/* Ends all TCP connections, including those that wait to be accepted. The descriptors stay open, so their
 * owners later see an ordinary disconnection. */
static void disconnect_all(void)
{
    DIR *fds = opendir("/proc/self/fd");

    if (fds == NULL)
        return;
    for (const struct dirent *entry; (entry = readdir(fds)) != NULL;) {
        const int fd = (int)strtol(entry->d_name, NULL, 10);

        if (fd <= STDERR_FILENO || socket_option(fd, SO_PROTOCOL) != IPPROTO_TCP)
            continue;
        if (socket_option(fd, SO_ACCEPTCONN) == 0) {
            shutdown(fd, SHUT_RDWR);
            continue;
        }
        for (int n = 0, waiting;
             n < REFUSALS_PER_TICK_MAX && (waiting = accept4(fd, NULL, NULL, SOCK_CLOEXEC)) >= 0;
             n++)
            close(waiting);
    }
    closedir(fds);
}

_Noreturn static void end_process(const struct watchdog *w, enum watchdog_action action)
{
    (void)thread_pool_sleep(WATCHDOG_TICK_MS); /* for the logger */
    if (action == WATCHDOG_ABORT) {
        /* The crash handler reports the stack of the thread that gets the signal. */
        pthread_kill(w->loop_thread, SIGABRT);
        (void)thread_pool_sleep(CRASH_REPORT_MS);
    }
    _exit(EX_SOFTWARE);
}

static uint64_t tick(void *data)
{
    struct watchdog *w = data;
    const uint64_t now_ms = clock_monotonic_ms(clock_system());

    if (now_ms < w->due_ms)
        return w->due_ms - now_ms;
    w->due_ms = now_ms + WATCHDOG_TICK_MS;
    const uint64_t busy_ms = machine_main_thread_busy_us() / 1000;
    const struct watchdog_sample sample = {.has_turned = atomic_exchange(&w->has_turned, false),
                                           .has_progressed =
                                               atomic_exchange(w->has_progressed, false),
                                           .busy_ms = busy_ms - w->busy_ms,
                                           .sync_ms = atomic_load(&w->sync_ms),
                                           .sync_bytes = atomic_load(&w->sync_bytes)};
    const enum watchdog_action action = watchdog_step(&w->stall, &sample, w->turn_ms_max);

    w->busy_ms = busy_ms;
    atomic_store(&w->is_unready, action >= WATCHDOG_UNREADY);
    if (action != w->logged && !atomic_exchange(&w->is_logging, true)) {
        w->logged = action;
        w->logged_stall = w->stall;
        if (thread_pool_submit(w->logger, &w->log_item) != 0)
            atomic_store(&w->is_logging, false);
    }
    if (action >= WATCHDOG_DISCONNECT)
        disconnect_all();
    if (action >= WATCHDOG_EXIT)
        end_process(w, action);
    return WATCHDOG_TICK_MS;
}

static void on_turn(void *data)
{
    struct watchdog *w = data;
    const struct sync_times times = w->syncs(w->data);

    atomic_store(&w->sync_ms, times.oldest_us / 1000);
    atomic_store(&w->sync_bytes, times.running_bytes);
    atomic_store(&w->has_turned, true);
}

struct watchdog *watchdog_open(struct loop *loop, struct sync_times (*syncs)(void *data),
                               void *data)
{
    struct watchdog *w = tg_must_calloc(1, sizeof *w);
    const char *test_ms = getenv("TIDEGATE_TEST_TURN_MS");

    w->turn_ms_max = test_ms != NULL ? strtoull(test_ms, NULL, 10) : WATCHDOG_EXIT_MS;
    w->loop_thread = pthread_self();
    w->has_progressed = loop_progress_flag();
    w->syncs = syncs;
    w->data = data;
    w->busy_ms = machine_main_thread_busy_us() / 1000;
    w->log_item = (struct thread_pool_item){.run = write_log, .data = w};
    w->timer = loop_timer_open(loop, on_turn, w);
    loop_timer_start(w->timer, 0, WATCHDOG_TICK_MS);
    w->logger = thread_pool_open(&(struct thread_pool_options){.threads_max = 1, .queue_max = 1},
                                 THREAD_POOL_BACKGROUND);
    w->thread = thread_pool_open(
        &(struct thread_pool_options){
            .threads_min = 1, .threads_max = 1, .on_idle = tick, .data = w},
        THREAD_POOL_BACKGROUND);
    return w;
}

const char *watchdog_why_unready(const struct watchdog *w)
{
    return w != NULL && atomic_load(&w->is_unready) ? "its disk is stalled" : NULL;
}

void watchdog_close(struct watchdog *w)
{
    if (w == NULL)
        return;
    thread_pool_close(w->thread);
    thread_pool_close(w->logger);
    loop_timer_close(w->timer);
    free(w);
}
