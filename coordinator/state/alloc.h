/* SPDX-License-Identifier: Apache-2.0 */
/* Allocation for the replicated state. Running out of memory exits the process: the other
 * coordinators apply the command, so failing it here would make this one diverge. */
#ifndef TG_COORDINATOR_STATE_ALLOC_H
#define TG_COORDINATOR_STATE_ALLOC_H

#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"

static inline void *state_alloc(size_t count, size_t size)
{
    void *memory = calloc(count > 0 ? count : 1, size);
    TG_CHECK_MEMORY(memory != NULL);
    return memory;
}

static inline void *state_realloc(void *old, size_t count, size_t size)
{
    TG_CHECK(size == 0 || count <= SIZE_MAX / size);
    void *memory = realloc(old, count > 0 ? count * size : 1);
    TG_CHECK_MEMORY(memory != NULL);
    return memory;
}

static inline char *state_strdup(const char *text)
{
    char *copy = strdup(text);
    TG_CHECK_MEMORY(copy != NULL);
    return copy;
}

#endif
