/* SPDX-License-Identifier: Apache-2.0 */
/* A node-wide limit on the memory that loads use for memtables and input buffers. A load that would
 * exceed it fails, instead of the kernel killing the process. Thread-safe. */
#ifndef TG_PARTICIPANT_INGEST_LOAD_MEMORY_H
#define TG_PARTICIPANT_INGEST_LOAD_MEMORY_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    LOAD_MEMORY_GUARANTEED = 512 * 1024 /* bytes always granted, so that small loads never starve */
};

struct load_memory {
    uint64_t limit;
    atomic_ullong used;
    atomic_ullong rejected; /* loads rejected since startup */
};

/* Changes a load's charge from *held to want bytes. Returns false, changing nothing, if that would
 * exceed the limit. Always succeeds when shrinking or for up to LOAD_MEMORY_GUARANTEED bytes. */
bool load_memory_change(struct load_memory *memory, size_t *held, size_t want);
/* Returns true if enough memory is free to admit a potentially large load. */
bool load_memory_available(const struct load_memory *memory);

#endif
