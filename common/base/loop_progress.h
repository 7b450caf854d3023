/* SPDX-License-Identifier: Apache-2.0 */
/* Lets work that may hold the event loop for minutes show that it advances, so that the watchdog does not
 * take it for an endless loop. See net/watchdog.h. */
#ifndef TG_COMMON_BASE_LOOP_PROGRESS_H
#define TG_COMMON_BASE_LOOP_PROGRESS_H

#include <stdatomic.h>

/* Call it after each of a finite number of steps. It costs one store, and has no effect on a thread that is
 * not watched. */
void loop_progress_report(void);

/* The flag that the calling thread's reports set. Any thread may read and clear it while this one lives. */
atomic_bool *loop_progress_flag(void);

#endif
