/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the windows of run_changes.h between the pages of a feed. It holds at most a sixteenth of the
 * node's memory budget, and evicts the least recently used window. Thread-safe; no I/O. */
#ifndef TG_PARTICIPANT_STORAGE_TABLET_WINDOW_CACHE_H
#define TG_PARTICIPANT_STORAGE_TABLET_WINDOW_CACHE_H

#include <stdatomic.h>

#include "common/base/checksum.h"
#include "common/base/memory_account.h"
#include "common/types/ids.h"
#include "common/types/vector.h"

/* Where a row is in the order of changes. */
struct place {
    version_t version;
    uint64_t ordinal;
};

static inline bool place_is_before(struct place a, struct place b)
{
    return a.version != b.version ? a.version < b.version : a.ordinal < b.ordinal;
}

/* The rows that one run has in [from, to), in that order. Immutable once it is cached. */
struct window {
    struct digest key; /* of the tablet, the columns and the key range */
    struct place from, to;
    uint32_t vector_count;
    struct vector *vectors; /* the columns, the versions and the ordinals */
    atomic_bool finished;   /* a reader has reached its end */
    /* Private. */
    atomic_uint refs;
    uint32_t age;
    size_t bytes;
    struct window *prev, *next;
};

struct window_cache;

/* `memory` may be NULL. */
struct window_cache *window_cache_open(struct memory_budget *memory);
void window_cache_close(struct window_cache *cache);

/* The size for a new window. It leaves room for two windows of each feed that is being read. */
size_t window_cache_share(struct window_cache *cache);
/* Returns a reference to a window whose range has the place, or NULL. */
struct window *window_cache_find(struct window_cache *cache, const struct digest *key,
                                 struct place place);
/* Caches the rows order[0..count) of `draft`, and sets a reference to them. Returns 0 or TG_NOMEM. */
int window_cache_add(struct window_cache *cache, const struct window *draft, const uint32_t *order,
                     uint32_t count, struct window **window);
/* Accepts NULL. */
void window_release(struct window *window);
/* Evicts the windows that were not used during the last twelve calls. */
void window_cache_age(struct window_cache *cache);

#endif
