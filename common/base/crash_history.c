/* SPDX-License-Identifier: Apache-2.0 */
/* The file is a ring of CRASH_HISTORY_MAX slots, and a record's sequence determines its slot. A
 * slot is a struct as it is in memory, because the crash handler cannot allocate. */
#include "common/base/crash_history.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/checksum.h"
#include "common/base/clock.h"
#include "common/base/crash.h"
#include "common/base/log_line.h"
#include "common/base/metrics.h"

struct slot {
    uint64_t checksum; /* of SLOT_FORMAT and the record */
    struct crash_record record;
};

/* Change the name whenever the layout of a record changes. */
static const char SLOT_FORMAT[] = "crash 1";
_Static_assert(sizeof(struct slot) == 368, "a record with a new layout needs a new SLOT_FORMAT");

static uint64_t checksum_of(const struct crash_record *record)
{
    return checksum64_named(SLOT_FORMAT, sizeof SLOT_FORMAT, record, sizeof *record);
}

static bool is_valid(const struct slot *slot)
{
    return slot->checksum == checksum_of(&slot->record) &&
           activity_is_valid(&slot->record.activity);
}

static int newest_first(const void *a, const void *b)
{
    const struct crash_record *x = a, *y = b;

    return (x->sequence < y->sequence) - (x->sequence > y->sequence);
}

void crash_history_read(struct crash_history *history, const char *data_dir, uint64_t wall_us)
{
    struct slot slot;

    *history = (struct crash_history){.read_us = wall_us};
    snprintf(history->path, sizeof history->path, "%s/" CRASH_HISTORY_FILE, data_dir);
    const int fd = open(history->path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    for (int i = 0; i < CRASH_HISTORY_MAX && read(fd, &slot, sizeof slot) == sizeof slot; i++)
        if (is_valid(&slot))
            history->records[history->count++] = slot.record;
    close(fd);
    qsort(history->records, history->count, sizeof history->records[0], newest_first);
    history->next_sequence = history->count > 0 ? history->records[0].sequence + 1 : 0;
}

bool crash_is_recent(const struct crash_record *crash, uint64_t wall_us, uint32_t *age_ms)
{
    /* A crash lies in the future if the clock was set back. The limit applies there too, or else a
     * clock that was years ahead would leave a report that never ends. */
    const bool is_past = crash->wall_us <= wall_us;
    const uint64_t distance_ms =
        (is_past ? wall_us - crash->wall_us : crash->wall_us - wall_us) / 1000;

    *age_ms = is_past ? (uint32_t)distance_ms : 0;
    return distance_ms / 1000 < CRASH_RECENT_S;
}

void crash_history_refresh_metrics(const struct crash_history *history, uint64_t wall_us)
{
    uint32_t recent = 0, age_ms;

    for (uint32_t i = 0; i < history->count; i++)
        recent += crash_is_recent(&history->records[i], wall_us, &age_ms);
    metrics_set_gauge("tidegate_recent_crashes",
                      "crashes of this node in the last six hours, up to 8", recent);
    metrics_set_gauge("tidegate_start_time_seconds", "when this process started, in Unix time",
                      history->read_us / 1000000);
}

static int write_slot(const struct crash_history *history, struct crash_record record)
{
    const off_t offset = (off_t)(record.sequence % CRASH_HISTORY_MAX * sizeof(struct slot));
    struct slot slot;

    memcpy(&slot.record, &record, sizeof record);
    slot.checksum = checksum_of(&slot.record);

    const int fd = open(history->path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0)
        return errno;
    const ssize_t written = pwrite(fd, &slot, sizeof slot, offset);
    const int error = written < 0 ? errno : written != sizeof slot ? ENOSPC : 0;
    close(fd);
    return error;
}

int crash_history_append(const struct crash_history *history, struct crash_record record)
{
    record.sequence = history->next_sequence;
    record.activity.watch = 0;
    return write_slot(history, record);
}

void crash_history_dismiss(const struct crash_history *history)
{
    for (uint32_t i = 0; i < history->count; i++) {
        struct crash_record record = history->records[i];

        if (record.is_dismissed != 0)
            continue;
        record.is_dismissed = 1;
        const int error = write_slot(history, record);
        if (error != 0)
            log_line_error("crash", "not_dismissed file=%s error=%s", history->path,
                           strerrorname_np(error));
    }
}

/* ---- in the crash handler ---- */

static struct crash_history kept;
static pid_t keeper;

static void on_crash(const struct crash *crash)
{
    struct crash_record record = {.wall_us = clock_wall_us(clock_system()),
                                  .signal = (uint32_t)crash->signal,
                                  .was_sent = crash->was_sent};
    char work[ACTIVITY_TEXT_BYTES];

    if (!crash->was_sent)
        record.activity = activity_current();
    if (record.activity.kind != ACTIVITY_NONE) {
        activity_describe(&record.activity, work);
        log_line_error("crash", "activity work=\"%s\"", work);
    }
    const int error = keeper == getpid() ? crash_history_append(&kept, record) : 0;
    if (error != 0)
        log_line_error("crash", "not_recorded file=%s error=%s", kept.path, strerrorname_np(error));
}

const struct crash_history *crash_history_keep(const char *data_dir, uint64_t wall_us)
{
    crash_history_read(&kept, data_dir, wall_us);
    keeper = getpid();
    crash_add_check(on_crash);
    return &kept;
}
