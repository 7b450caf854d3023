/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the work that was running when a participant died without a crash report, as by the OOM killer.
 *
 * A thread copies the running activities to the file `running` of the data directory, ten times a
 * second if they have changed. Every end that work did not cause deletes the file, or leaves no work in it.
 * So the activities that the next start finds there are suspects (activity.h). The file also has the
 * number of deaths at which each was running, and that of the node's kills.
 *
 * Such samples miss work that kills the node within a tenth of a second, and blame what ran before it. So after a
 * kill, each thread updates the file itself before it begins its work. Only the first death can go unexplained.
 *
 * The file is not synced, because the page cache outlives the process. One from before a reboot is
 * ignored, and so is one that is damaged. It may be deleted. */
#ifndef TG_COMMON_BASE_RUNNING_WORK_H
#define TG_COMMON_BASE_RUNNING_WORK_H

#include <stdbool.h>
#include <stdint.h>

#define RUNNING_WORK_FILE "running"

/* Sets the process's suspects from the file, and starts the thread. Call this once the data directory is locked, and
 * before any work starts. No work is blamed while `is_stalled` returns true, because a stalled disk keeps any
 * work from finishing. Any thread may call it. */
void running_work_start(const char *data_dir, bool (*is_stalled)(void *data), void *data);
/* How many processes before this one were killed, since the last that ended otherwise. */
uint32_t running_work_kills(void);
/* Ends the thread, and deletes the file. */
void running_work_stop(void);
/* Deletes the file for good. Call this before the process exits for a known reason, such as a fault of
 * the disk. A signal handler may call this. It does nothing unless this process has started the thread. */
void running_work_discard(void);

#endif
