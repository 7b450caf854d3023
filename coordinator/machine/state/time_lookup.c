/* SPDX-License-Identifier: Apache-2.0 */
/* Looks up times in the state or in the cache. */
#include "coordinator/machine/state/time_lookup.h"

#include <sys/param.h>

/* NULL if the segment of the version is not needed, or missing. */
static const struct cached_times *find(struct time_lookup *lookup, const struct table *table,
                                       version_t version)
{
    const uint64_t key[2] = {table->id, version > 0 ? (version - 1) / TIME_SEGMENT_TIMES : 0};
    const version_t first = MAX(key[1] * TIME_SEGMENT_TIMES + 1, table->retention.horizon);
    const version_t last = MIN((key[1] + 1) * TIME_SEGMENT_TIMES, table->times_archived);
    struct cached_times *found;

    if (version == 0 || version > last || first > last)
        return NULL;
    HASH_FIND(hh, lookup->cache, key, sizeof key, found);
    if (found != NULL && found->first + found->times.count > last) {
        found->is_used = true;
        return found;
    }
    if (lookup->missed == NULL)
        *lookup = (struct time_lookup){lookup->cache, table, first, last, lookup->is_optional};
    return NULL;
}

version_t lookup_version(struct time_lookup *lookup, const struct table *table, uint64_t us)
{
    const version_t version = table_version_at(table, us);
    const struct cached_times *found = find(lookup, table, version);

    return found != NULL ? found->first - 1 + time_index_rank(&found->times, us) : version;
}

uint64_t lookup_time(struct time_lookup *lookup, const struct table *table, version_t version)
{
    const bool is_known =
        version > table->times_archived || savepoint_of_version(&table->retention, version) != NULL;
    const struct cached_times *found = is_known ? NULL : find(lookup, table, version);

    return found != NULL ? time_index_get(&found->times, version - found->first)
                         : table_version_time(table, version);
}

/* The archive and purged tables have no timeline. */
uint64_t table_evictable_times(const struct table *table, uint32_t kept, uint64_t lost_us)
{
    const version_t units =
        (table_published(table) - MAX(table->times_archived, table->times_dropped)) / kept;
    const version_t oldest = MAX(table->retention.horizon, table->times_archived + 1);

    if (units <= 1 || table->purged || table->db == SYSTEM_DB_ID ||
        table_version_time(table, oldest) <= lost_us)
        return 0;
    return (units - 1) * kept;
}
