/* SPDX-License-Identifier: Apache-2.0 */
/* Fails the n-th allocation, once and persistently, for every n that a run reaches. Each run is a
 * child process that must succeed, return TG_NOMEM or, if the allocation is small, exit with
 * TG_EXIT_NO_MEMORY (see check.h). Linking this file replaces malloc, calloc, realloc and _exit. */
#ifndef TG_TESTS_SWEEP_MEMORY_SWEEP_H
#define TG_TESTS_SWEEP_MEMORY_SWEEP_H

#include <stdbool.h>

struct memory_sweep {
    int (*run)(void *data);     /* returns 0 or TG_NOMEM; frees what it allocated */
    void (*before)(void *data); /* in the parent; may be NULL */
    void (*after)(void *data);  /* in the parent: checks for corruption; may be NULL */
    void *data;
};

/* Fails the test on any other outcome. */
void memory_sweep(const struct memory_sweep *sweep, const char *what);

/* Suspend and resume failures, around the test's own allocations. */
long memory_sweep_pause(void);
void memory_sweep_go_on(long paused);

#endif
