/* SPDX-License-Identifier: Apache-2.0 */
/* The time limits of a C test. They only detect hangs.
 *
 * Every test program links this helper. If TIDEGATE_TEST_CPU_S is set, as it is under ctest, the
 * program gets SIGXCPU after that many seconds of CPU time, and prints what it has used on exit. */
#ifndef TG_TESTS_LIB_TIME_LIMIT_H
#define TG_TESTS_LIB_TIME_LIMIT_H

#include <stdint.h>

/* Returns TIDEGATE_TEST_TIME_FACTOR, or 1. Multiply each deadline in wall time by the result. */
unsigned test_time_factor(void);

/* Returns the CPU time of the calling thread. Use this instead of clock(), which Linux advances only at
 * the scheduler's ticks while a process has a CPU limit. */
int64_t test_thread_cpu_us(void);

#endif
