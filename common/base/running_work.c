/* SPDX-License-Identifier: Apache-2.0 */
/* The file is a struct as it is in memory. It is written and not mapped, because a page fault on a
 * stalled disk would stop every thread that does work. A write stops one, and the others do not wait long for it. */
#include "common/base/running_work.h"

#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/activity.h"
#include "common/base/checksum.h"
#include "common/base/clock.h"
#include "common/base/crash.h"
#include "common/base/log.h"
#include "common/base/thread_pool.h"

enum {
    PERIOD_MS = 100,
    BOOT_ID_BYTES = 40,
    LOCK_WAIT_MS = 100,
    REQUESTS_NOTED_MS =
        600 * 1000 /* after a kill; requests are too frequent to pay for a write for longer */
};

struct content {
    uint64_t checksum; /* of FORMAT and the rest, up to the last entry in use */
    char boot_id[BOOT_ID_BYTES];
    uint64_t kills;
    uint32_t running_count, count; /* as from activity_list_work */
    struct activity_suspect list[ACTIVITY_SUSPECTS_MAX];
};

/* Change the name whenever the layout changes. */
static const char FORMAT[] = "running 2";

static char path[PATH_MAX];
static _Atomic pid_t owner; /* 0 unless the thread runs */

static struct {
    struct thread_pool *thread;
    bool (*is_stalled)(void *data);
    void *data;
    uint64_t started_ms;
    uint32_t kills;
    pthread_mutex_t lock; /* protects the fields below */
    int fd;
    struct content content;
    uint64_t written_checksum;
} writer = {.lock = PTHREAD_MUTEX_INITIALIZER};

static size_t size_of(const struct content *content)
{
    return offsetof(struct content, list) + content->count * sizeof content->list[0];
}

static uint64_t checksum_of(const struct content *content)
{
    return checksum64_named(FORMAT, sizeof FORMAT, content->boot_id,
                            size_of(content) - offsetof(struct content, boot_id));
}

/* Leaves `id` unchanged if the system has none. */
static void read_boot_id(char id[BOOT_ID_BYTES])
{
    const int fd = open("/proc/sys/kernel/random/boot_id", O_RDONLY | O_CLOEXEC);

    if (fd < 0)
        return;
    if (read(fd, id, BOOT_ID_BYTES) < 0)
        log_debug("crash", "boot_id_unknown");
    close(fd);
}

static bool is_usable(const struct content *found, ssize_t bytes, const char *boot_id)
{
    if (bytes < 0 || found->count > ACTIVITY_SUSPECTS_MAX || (size_t)bytes < size_of(found) ||
        found->checksum != checksum_of(found) ||
        memcmp(found->boot_id, boot_id, BOOT_ID_BYTES) != 0)
        return false;
    for (uint64_t i = 0; i < found->count; i++)
        if (!activity_is_valid(&found->list[i].work))
            return false;
    return true;
}

static void take_suspects(int fd, const char *boot_id)
{
    struct content found = {0};
    char work[ACTIVITY_TEXT_BYTES];

    if (!is_usable(&found, pread(fd, &found, sizeof found, 0), boot_id))
        return;
    writer.kills = (uint32_t)found.kills + 1;
    for (uint32_t i = 0; i < found.count && i < found.running_count; i++) {
        activity_describe(&found.list[i].work, work);
        log_info("crash", "was_running work=\"%s\" deaths=%u", work, ++found.list[i].deaths);
    }
    activity_set_suspects(found.list, found.count);
}

/* Requires the lock. */
static void write_if_changed(void)
{
    struct content *content = &writer.content;

    content->kills = writer.kills;
    content->count = activity_list_work(content->list, &content->running_count);
    if (writer.is_stalled(writer.data))
        content->count = content->running_count = 0;
    content->checksum = checksum_of(content);
    if (writer.fd < 0 || content->checksum == writer.written_checksum)
        return;
    /* After a failure, the old content must not blame work that has finished since. */
    if (pwrite(writer.fd, content, size_of(content), 0) == (ssize_t)size_of(content))
        writer.written_checksum = content->checksum;
    else if (ftruncate(writer.fd, 0) == 0)
        writer.written_checksum = 0;
}

static uint64_t sample(void *data)
{
    (void)data;
    pthread_mutex_lock(&writer.lock);
    write_if_changed();
    pthread_mutex_unlock(&writer.lock);
    return PERIOD_MS;
}

static void note_work(const struct activity *work)
{
    const bool is_late = clock_monotonic_ms(clock_system()) - writer.started_ms > REQUESTS_NOTED_MS;
    const uint64_t deadline_us = clock_wall_us(clock_system()) + LOCK_WAIT_MS * 1000;
    const struct timespec deadline = {(time_t)(deadline_us / 1000000),
                                      (long)(deadline_us % 1000000) * 1000};

    if ((is_late && activity_is_request(work)) || writer.is_stalled(writer.data) ||
        pthread_mutex_timedlock(&writer.lock, &deadline) != 0)
        return;
    write_if_changed();
    pthread_mutex_unlock(&writer.lock);
}

uint32_t running_work_kills(void)
{
    return writer.kills;
}

void running_work_discard(void)
{
    if (atomic_load(&owner) == getpid())
        unlink(path); /* the thread keeps writing, but to a file without a name */
}

static void on_crash(const struct crash *crash)
{
    (void)crash;
    running_work_discard();
}

void running_work_start(const char *data_dir, bool (*is_stalled)(void *data), void *data)
{
    const struct thread_pool_options options = {
        .threads_min = 1, .threads_max = 1, .on_idle = sample};

    snprintf(path, sizeof path, "%s/" RUNNING_WORK_FILE, data_dir);
    writer.fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (writer.fd < 0) {
        log_warn("crash", "cannot_open file=%s", log_quote(path));
        return;
    }
    writer.is_stalled = is_stalled;
    writer.data = data;
    read_boot_id(writer.content.boot_id);
    take_suspects(writer.fd, writer.content.boot_id);
    atomic_store(&owner, getpid());
    crash_add_check(on_crash);
    writer.started_ms = clock_monotonic_ms(clock_system());
    (void)sample(NULL);
    if (writer.kills > 0)
        activity_observe(note_work);
    writer.thread = thread_pool_open(&options, THREAD_POOL_BACKGROUND);
}

void running_work_stop(void)
{
    if (writer.thread == NULL)
        return;
    activity_observe(NULL);
    thread_pool_close(writer.thread);
    writer.thread = NULL;
    running_work_discard();
    atomic_store(&owner, 0);
    pthread_mutex_lock(&writer.lock);
    close(writer.fd);
    writer.fd = -1;
    pthread_mutex_unlock(&writer.lock);
}
