/* SPDX-License-Identifier: Apache-2.0 */
/* Named points at which a test can hold, delay, fail or kill a process. Every build has them. A
 * point costs one branch unless TIDEGATE_FAILPOINTS names a file, whose lines have the form
 *
 *     NAME[@WORK] ACTION N [PID]
 *
 * The file is read at every hit, so a test can arm a running process by replacing it atomically.
 * A line fires once, at the Nth hit after the process first saw that line. PID restricts the line
 * to one process, and WORK to the threads whose activity has that table id, or that name of a table,
 * job or daemon. The thread prints "failpoint NAME ACTION" to stderr and then acts:
 *
 *     hold:ID   waits until the line is removed, while other threads pass; ID makes the line unique
 *     sleep:MS  waits for MS milliseconds
 *     error     makes FAILPOINT_ERROR return its error
 *     kill      raises SIGKILL
 *     crash     calls abort(), as a failed check does, but leaves no core file
 *     later:MS  continues, and raises SIGKILL after MS milliseconds
 *
 * A waiting thread keeps its locks, and a waiting event loop serves no request. Python tests use
 * Node.hold in tests/lib/tide.py. */
#ifndef TG_COMMON_BASE_FAILPOINT_H
#define TG_COMMON_BASE_FAILPOINT_H

#include <stdbool.h>
#include <stddef.h>

/* The path of the file, or NULL while failpoints are inactive. A unit test may set the path while
 * no other thread can reach a failpoint. */
extern const char *failpoint_file;

/* Activates failpoints, and logs a warning, if TIDEGATE_FAILPOINTS is set. Call this before
 * starting threads. */
void failpoints_enable_from_environment(void);

/* For the macros below. Returns true if an `error` action fires. Thread-safe. */
__attribute__((cold)) bool failpoint_hit(const char *name);
/* Returns how many lines have fired at this failpoint. Thread-safe. */
unsigned failpoint_fired(const char *name);

#define FAILPOINT(name)              ((void)(failpoint_file != NULL && failpoint_hit(name)))
#define FAILPOINT_ERROR(name, error) (failpoint_file != NULL && failpoint_hit(name) ? (error) : 0)

#endif
