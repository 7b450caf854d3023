/* SPDX-License-Identifier: Apache-2.0 */
/* Returns freed memory to the system. Buffers are reused constantly, and giving them back at once would
 * cost page faults, so malloc keeps them until the process nears its budget or is idle. */
#ifndef TG_COMMON_BASE_MEMORY_TRIM_H
#define TG_COMMON_BASE_MEMORY_TRIM_H

#include "common/base/memory_budget.h"
#include "common/base/thread_pool.h"

/* Starts zeroed, except for the budget, which is a node's root. */
struct memory_trim {
    struct memory_budget *budget;
    uint64_t lowest;       /* resident bytes since the last trim */
    unsigned idle_samples; /* in a row */
    bool trimmed_busy;     /* the last trim could not free what running requests held */
    struct thread_pool *thread;
};

/* Configures malloc, so call it before any other thread exists. */
void memory_trim_configure(uint64_t limit);
/* Starts a thread that samples the process. */
void memory_trim_start(struct memory_trim *trim);
void memory_trim_stop(struct memory_trim *trim);

/* Takes a sample of the anonymous resident bytes, and decides whether to trim. Does no I/O. */
bool memory_trim_is_due(struct memory_trim *trim, uint64_t resident);

#endif
