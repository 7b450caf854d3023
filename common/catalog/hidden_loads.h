/* SPDX-License-Identifier: Apache-2.0 */
/* The loads of a DUPLICATE table that reverts have removed. Their rows stay on the replicas, and reads leave
 * them out; see "Revert" in docs/internals/maintenance.md. No I/O and no locking. */
#ifndef TG_COMMON_CATALOG_HIDDEN_LOADS_H
#define TG_COMMON_CATALOG_HIDDEN_LOADS_H

#include "common/base/search.h"
#include "common/catalog/retention.h"

enum { HIDDEN_LOADS_MAX = 2048 };

/* The versions in [from, until) do not have the rows that version `load` added. */
#define HIDDEN_LOAD_FIELDS(F) \
    F(UINT(version_t), load)  \
    F(UINT(version_t), from)  \
    F(UINT(version_t), until) /* 0 while the latest version lacks them */
RECORD_DECLARE(hidden_load, HIDDEN_LOAD_FIELDS);

/* Ordered by `load`, then by `from`. The ranges of one load are disjoint. */
#define HIDDEN_LOADS_FIELDS(F) F(LIST(RECORD(hidden_load), count, HIDDEN_LOADS_MAX), list)
RECORD_DECLARE(hidden_loads, HIDDEN_LOADS_FIELDS);

/* Whether any version in [first, last] is in the entry's range. */
static inline bool hidden_load_overlaps(const struct hidden_load *entry, version_t first,
                                        version_t last)
{
    return entry->from <= last && (entry->until == 0 || first < entry->until);
}

/* Ascending. Borrows its list. */
struct version_list {
    const version_t *list;
    size_t count;
};

/* Whether the list has any version in [first, last]. */
static inline bool version_list_overlaps(struct version_list versions, version_t first,
                                         version_t last)
{
    uint32_t low;

    BINARY_SEARCH(low, (uint32_t)versions.count, versions.list[low] < first);
    return low < versions.count && versions.list[low] <= last;
}

bool hidden_loads_has(const struct hidden_loads *hidden, version_t load, version_t at);
/* The newest load that the latest version lacks, or 0. */
version_t hidden_loads_last(const struct hidden_loads *hidden);
/* Appends the loads that version `at` lacks, as ascending version_t. */
void hidden_loads_at(const struct hidden_loads *hidden, version_t at, struct buf *loads);
/* Whether `a` and `b`, where a <= b, lack the same loads among those up to `a`. */
bool hidden_loads_agree(const struct hidden_loads *hidden, version_t a, version_t b);
/* Fills an empty copy with the entries that overlap [first, last]. */
void hidden_loads_copy(const struct hidden_loads *hidden, version_t first, version_t last,
                       struct hidden_loads *copy);

/* ---- Changes. `version` is the one being committed, and the caller has checked that there is room. ---- */

/* Hides the load if it is visible, and otherwise shows it again. */
void hidden_loads_toggle(struct hidden_loads *hidden, version_t load, version_t version);
/* Makes `version` lack the same loads as `parent`, which is 0 for an empty table. Hidden loads after `parent`
 * and up to `recoverable` stay so: `version` does not have them, but RECOVER PARTITION may return their rows. */
void hidden_loads_restore(struct hidden_loads *hidden, version_t parent, version_t version,
                          version_t recoverable);
/* How many entries that adds. */
uint32_t hidden_loads_restored(const struct hidden_loads *hidden, version_t parent);
/* Removes the entries that no stored version needs, and those of loads before `first_load`. */
void hidden_loads_forget(struct hidden_loads *hidden, const struct retention *stored,
                         version_t first_load);

#endif
