/* SPDX-License-Identifier: Apache-2.0 */
/* Exact times of versions, including those that have left the state. See "Times of old versions" in
 * docs/internals/timeline.md.
 *
 * A lookup that needs times which are not cached notes a miss and returns a lower bound. The caller
 * discards what it has computed, waits for them (time_fetcher.h) and starts again. Apply has no
 * cache. */
#ifndef TG_COORDINATOR_MACHINE_STATE_TIME_LOOKUP_H
#define TG_COORDINATOR_MACHINE_STATE_TIME_LOOKUP_H

#include "coordinator/machine/state/catalog.h"

/* Consecutive times of one segment. Its versions before `first` have expired. */
struct cached_times {
    uint64_t key[2]; /* the table and the number of the segment */
    version_t first;
    struct time_index times;
    bool is_used; /* set by lookups */
    UT_hash_handle hh;
};

/* Valid until the state or the cache changes. */
struct time_lookup {
    struct cached_times *cache; /* may be NULL */
    const struct table *missed; /* the first miss, or NULL */
    version_t first, last;      /* the versions to fetch for `missed` */
    bool is_optional;           /* the result is valid, but lacks the time of its version */
};

/* Like table_version_at and table_version_time, but exact unless they note a miss in `lookup`. */
version_t lookup_version(struct time_lookup *lookup, const struct table *table, uint64_t us);
uint64_t lookup_time(struct time_lookup *lookup, const struct table *table, version_t version);
/* How many times of the table TIMELINE_EVICT could evict, given its times_kept. None if a retained
 * version from `lost_us` or before has its time in the state, which may be the only copy. */
uint64_t table_evictable_times(const struct table *table, uint32_t kept, uint64_t lost_us);

#endif
