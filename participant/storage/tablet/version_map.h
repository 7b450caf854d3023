/* SPDX-License-Identifier: Apache-2.0 */
/* The part of a tablet's changelog that is in memory, which is all that reads need besides runs: the
 * versions above the checkpoint, preceded by the resident (bulk) ones up to it. changelog.h has the
 * others. Does no I/O and no locking. */
#ifndef TG_PARTICIPANT_STORAGE_TABLET_VERSION_MAP_H
#define TG_PARTICIPANT_STORAGE_TABLET_VERSION_MAP_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/memory_account.h"
#include "participant/storage/store/pack_store.h"

enum { VERSION_MAP_VERSIONS_MAX = 1 << 26, VERSION_MAP_ROWSETS_MAX = 1 << 26 };

/* A rowset and the version that binds it. */
struct version_rowset {
    version_t version;
    rowset_id rowset;
    struct digest digest;
};

struct version_log; /* append-only; shared by a map and its snapshots */

struct version_map {
    struct checkpoint checkpoint; /* set before the first append */
    struct version_log *log;
    uint32_t version_count; /* the prefix of the log that this map sees */
    uint32_t rowset_count;
    bool is_snapshot;
    bool unusable; /* could not be loaded; stays empty until the tablet is replaced */
};

void version_map_init(struct version_map *map);
void version_map_close(struct version_map *map);
/* Takes a read-only snapshot in constant time, unaffected by later appends. The caller closes
 * it. */
void version_map_snapshot(const struct version_map *map, struct version_map *snapshot);
/* Makes a snapshot a map of its own, with room for as many more versions and rowsets. Sets the charge to
 * its size. Returns 0 or TG_NOMEM. */
int version_map_detach(struct version_map *map, uint32_t room, struct memory_charge *charge);

version_t version_map_last(const struct version_map *map); /* 0 if none */
/* The last version up to `version`, which must not be below the checkpoint. */
version_t version_map_floor(const struct version_map *map, version_t version);
/* Whether the map has an entry for `version`. */
bool version_map_has(const struct version_map *map, version_t version);

/* Returns PUBLISH_BOUND if the bind extends the chain, or is identical to a bound version or within the checkpoint (which
 * sets *already). Otherwise returns PUBLISH_LAGGING. */
enum publish_status version_map_bind_check(const struct version_map *map,
                                           const struct publish_bind *bind, bool *already);

/* How many versions are at or below `version`. */
uint32_t version_map_count(const struct version_map *map, version_t version);
/* The last replacing version in the map at or below `version`, or 0. */
version_t version_map_era(const struct version_map *map, version_t version);
/* The version that `version` restores; 0 if it is no restore or not in the map. */
version_t version_map_parent(const struct version_map *map, version_t version);
/* The size of the rowsets of the entries in (after, until]. */
uint64_t version_map_bytes(const struct version_map *map, version_t after, version_t until);
/* Returns the index-th version as a bind, with tablet and table 0. The caller frees bind->rowsets.
 * Returns 0 or TG_NOMEM. */
int version_map_entry(const struct version_map *map, uint32_t index, struct publish_bind *bind);
/* Computes the digest of all versions up to `version` (version_chain.h), for comparison with other
 * replicas and the Raft log. Takes logarithmic time. Returns TG_EXPIRED below the checkpoint. */
int version_map_chain(const struct version_map *map, version_t version, struct digest *chain);

/* See base/invariant.h. It holds once the resident versions are appended, because version_map_append
 * refuses a version that would violate it. Takes linear time. */
const char *version_map_check(const struct version_map *map);

/* Errors: TG_INVALID (the bind does not extend the chain), TG_LIMIT, TG_NOMEM. */
int version_map_append(struct version_map *map, const struct publish_bind *bind);
/* Appends the entries of `from` in (after, until]. Errors as above. */
int version_map_copy(struct version_map *map, const struct version_map *from, version_t after,
                     version_t until);

/* A range of the map's rowsets, ordered by (version, rowset). Valid while the map is open. */
struct version_view {
    const struct version_rowset *rowsets;
    uint32_t count;
};

/* Narrows a view to the versions in (after, version]. */
struct version_view version_view_between(struct version_view view, version_t after,
                                         version_t version);

/* Returns the rowsets visible at `version`, starting at the latest replacing version. If the last
 * bound version is below `required`, the result is TG_BEHIND and never stale data
 * (docs/internals/transactions.md, rule 1: version gaps are detected). */
int version_map_at(const struct version_map *map, version_t version, version_t required,
                   struct version_view *view);

/* Returns the rowsets of the versions in (after, version], including replaced ones. */
int version_map_between(const struct version_map *map, version_t after, version_t version,
                        version_t required, struct version_view *view);

#endif
