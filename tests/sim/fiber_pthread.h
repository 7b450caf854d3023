/* SPDX-License-Identifier: Apache-2.0 */
/* Linking this file replaces libc's threads, mutexes, condition variables, clocks and sleeps with
 * fiber-based versions. The program can no longer create real threads. */
#ifndef TG_TESTS_SIM_FIBER_PTHREAD_H
#define TG_TESTS_SIM_FIBER_PTHREAD_H

/* A no-op that forces the linker to include the replacements. */
void fiber_pthread_use(void);

#endif
