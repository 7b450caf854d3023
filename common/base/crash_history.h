/* SPDX-License-Identifier: Apache-2.0 */
/* The latest crashes of a node, in the file `crashes` of its data directory. The crash handler adds
 * a record, and the next start reads the file, so that the node can report its crashes.
 *
 * The file may be deleted, and a record that is damaged or has another format
 * is ignored. It is not synced, because the page cache outlives the process. A process that is
 * killed, as by the OOM killer, runs no handler and leaves no record. */
#ifndef TG_COMMON_BASE_CRASH_HISTORY_H
#define TG_COMMON_BASE_CRASH_HISTORY_H

#include <limits.h>

#include "common/base/activity.h"

#define CRASH_HISTORY_FILE "crashes"

enum {
    CRASH_HISTORY_MAX = 8,
    CRASH_RECENT_S = 6 * 3600 /* as long as an alarm reports other signs of a defect */
};

struct crash_record {
    uint64_t wall_us;
    uint64_t sequence; /* orders the records even if the clock was set back */
    uint32_t signal;
    uint16_t was_sent;        /* 1 if another process sent the signal */
    uint16_t is_dismissed;    /* 1 if the node has been stopped in good order since */
    struct activity activity; /* of the thread that crashed; zeroed if the signal was sent */
};

struct crash_history {
    char path[PATH_MAX];
    uint64_t read_us; /* the wall clock when the process started and read the file */
    uint64_t next_sequence;
    uint32_t count;
    struct crash_record records[CRASH_HISTORY_MAX]; /* the newest first */
};

/* Reads the node's history, and makes the crash handler log the activity of the thread and add the
 * crash to the file. A child process adds nothing. The result never changes.
 *
 * Call this once, and before adding a crash_check that recognizes faults of the disk. Such a check
 * then runs first and ends the process, so that no work is blamed. */
const struct crash_history *crash_history_keep(const char *data_dir, uint64_t wall_us);

/* Reads the history. It is empty if the directory or the file does not exist or cannot be read. */
void crash_history_read(struct crash_history *history, const char *data_dir, uint64_t wall_us);

/* Returns whether the crash is younger than CRASH_RECENT_S, and sets its age. */
bool crash_is_recent(const struct crash_record *crash, uint64_t wall_us, uint32_t *age_ms);

/* Sets the metrics of recent crashes and of the process's start. */
void crash_history_refresh_metrics(const struct crash_history *history, uint64_t wall_us);

/* Writes the record over the oldest one in the file, and sets its sequence. `history` stays as it
 * was read. A signal handler may call this. Returns 0 or an errno value. */
int crash_history_append(const struct crash_history *history, struct crash_record record);

/* Marks all records in the file as dismissed, so that they no longer cause a quarantine. Call this when the
 * node stops in good order, which is how an operator ends one. */
void crash_history_dismiss(const struct crash_history *history);

#endif
