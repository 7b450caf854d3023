/* SPDX-License-Identifier: Apache-2.0 */
/* Named points at which a test can kill, delay or fail a process. The macros compile to nothing
 * unless FAILPOINTS=ON.
 *
 * TIDEGATE_FAILPOINTS names a file with lines of the form
 *
 *     NAME ACTION N [PID]
 *
 * It is reread at every hit, so a running process can be armed. The action fires once, at the Nth
 * hit after the process first saw the line: `kill` raises SIGKILL, `later:MS` does so after MS
 * milliseconds, `hold:MS` sleeps, and `error` makes FAILPOINT_ERROR return its error. PID restricts
 * the line to one process. */
#ifndef TG_COMMON_BASE_FAILPOINT_H
#define TG_COMMON_BASE_FAILPOINT_H

#ifdef TG_FAILPOINTS
#include <stdbool.h>

/* Returns true if an `error` action fires. Thread-safe. */
bool failpoint_hit(const char *name);
/* Returns how many actions have fired at this failpoint. Thread-safe. */
unsigned failpoint_fired(const char *name);
#define FAILPOINT(name)              ((void)failpoint_hit(name))
#define FAILPOINT_ERROR(name, error) (failpoint_hit(name) ? (error) : 0)
#else
#define FAILPOINT(name)              ((void)0)
#define FAILPOINT_ERROR(name, error) 0
#endif

#endif
