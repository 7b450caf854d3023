/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the work that was running when a participant died without a crash report, as by the OOM killer.
 *
 * A thread copies the running activities to the file `running` of the data directory, ten times a
 * second if they have changed. Every end that work did not cause deletes the file, or leaves it empty.
 * So the activities that the next start finds there are suspects (activity.h). The file also has the
 * number of deaths in a row at which each was running.
 *
 * The file is not synced, because the page cache outlives the process. One from before a reboot is
 * ignored, and so is one that is damaged. It may be deleted. */
#ifndef TG_COMMON_BASE_RUNNING_WORK_H
#define TG_COMMON_BASE_RUNNING_WORK_H

#include <stdbool.h>

#define RUNNING_WORK_FILE "running"

/* Sets the process's suspects from the file, and starts the thread. That thread calls `is_stalled`, and
 * blames no work while it returns true, because a stalled disk keeps any work from finishing. */
void running_work_start(const char *data_dir, bool (*is_stalled)(void *data), void *data);
/* Ends the thread, and deletes the file. */
void running_work_stop(void);
/* Deletes the file for good. Call this before the process exits for a known reason, such as a fault of
 * the disk. A signal handler may call this. It does nothing unless this process has started the thread. */
void running_work_discard(void);

#endif
