/* SPDX-License-Identifier: Apache-2.0 */
/* The file is a struct as it is in memory. It is written and not mapped, because a page fault on a
 * stalled disk would stop the thread that does the work. */
#include "common/base/running_work.h"

#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "common/base/activity.h"
#include "common/base/checksum.h"
#include "common/base/crash.h"
#include "common/base/log.h"
#include "common/base/thread_pool.h"

enum { PERIOD_MS = 100, BOOT_ID_BYTES = 40 };

struct content {
    uint64_t checksum; /* of FORMAT and the rest, up to the last entry in use */
    char boot_id[BOOT_ID_BYTES];
    uint64_t count;
    struct activity_suspect running[ACTIVITY_SUSPECTS_MAX];
};

/* Change the name whenever the layout changes. */
static const char FORMAT[] = "running 1";

static char path[PATH_MAX];
static _Atomic pid_t owner; /* 0 unless the thread runs */

/* The thread's. */
static struct {
    struct thread_pool *thread;
    bool (*is_stalled)(void *data);
    void *data;
    int fd;
    struct content content;
    uint64_t written_checksum;
} writer;

static size_t size_of(const struct content *content)
{
    return offsetof(struct content, running) + content->count * sizeof content->running[0];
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
        if (!activity_is_valid(&found->running[i].work))
            return false;
    return true;
}

static void take_suspects(int fd, const char *boot_id)
{
    struct content found = {0};
    char work[ACTIVITY_TEXT_BYTES];

    if (!is_usable(&found, pread(fd, &found, sizeof found, 0), boot_id))
        found.count = 0;
    for (uint64_t i = 0; i < found.count; i++) {
        activity_describe(&found.running[i].work, work);
        log_info("crash", "was_running work=\"%s\" deaths=%u", work, ++found.running[i].deaths);
    }
    activity_set_suspects(found.running, (uint32_t)found.count);
}

static uint64_t write_if_changed(void *data)
{
    struct content *content = &writer.content;

    (void)data;
    content->count = writer.is_stalled(writer.data) ? 0 : activity_list_running(content->running);
    content->checksum = checksum_of(content);
    if (content->checksum == writer.written_checksum)
        return PERIOD_MS;
    /* After a failure, the old content must not blame work that has finished since. */
    if (pwrite(writer.fd, content, size_of(content), 0) == (ssize_t)size_of(content))
        writer.written_checksum = content->checksum;
    else if (ftruncate(writer.fd, 0) == 0)
        writer.written_checksum = 0;
    return PERIOD_MS;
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
        .threads_min = 1, .threads_max = 1, .on_idle = write_if_changed};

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
    writer.thread = thread_pool_open(&options, THREAD_POOL_BACKGROUND);
}

void running_work_stop(void)
{
    if (writer.thread == NULL)
        return;
    thread_pool_close(writer.thread);
    writer.thread = NULL;
    running_work_discard();
    atomic_store(&owner, 0);
    close(writer.fd);
}
