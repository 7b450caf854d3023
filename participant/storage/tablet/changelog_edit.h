/* SPDX-License-Identifier: Apache-2.0 */
/* Packs, trims, truncates and replaces a tablet's changelog. Each change is one transaction. These
 * functions block, and return TG_STALE if another change came first. */
#ifndef TG_PARTICIPANT_STORAGE_TABLET_CHANGELOG_EDIT_H
#define TG_PARTICIPANT_STORAGE_TABLET_CHANGELOG_EDIT_H

#include "participant/storage/tablet/changelog.h"

/* ---- maintenance: returns TG_BUSY while a clone holds the tablet (rowset_store_hold) ---- */

/* The number of flushed versions that are not yet packed. No I/O. */
uint32_t changelog_unpacked(const struct tablet_state *state);

struct pack_stats {
    uint64_t versions, read_bytes, written_bytes;
};
/* Logcompaction: packs the oldest of those versions, a few megabytes at most, and adds to *stats. */
int changelog_pack(struct tablet_set *set, const struct tablet_state *state,
                   struct pack_stats *stats);

/* Whether changelog_trim has anything to do. No I/O. */
bool changelog_trim_is_due(const struct tablet_state *state);
/* Deletes the flushed entries up to the manifest's horizon or trim mark, or up to `through` if that is higher,
 * except for bulk versions that are kept (changelog_is_kept; up to `through`, only those in spans). Adds the bytes deleted to *freed. One call does a
 * bounded amount of work, and needs no free space. Returns TG_BUSY until every tablet_state that was
 * open at the first attempt is closed, including the caller's. A nonzero `through` is for repair, and waits for neither readers nor holds. */
int changelog_trim(struct tablet_set *set, tablet_id tablet, version_t through, uint64_t *freed);

/* ---- repair: the caller holds the tablet ---- */

/* Removes the versions above `keep`, and installs `manifest`, which must not cover any of them. NULL
 * discards the runs. Returns TG_EXPIRED if that needs trimmed entries, unless `keep` is 0. */
int changelog_truncate(struct tablet_set *set, tablet_id tablet, version_t keep,
                       struct manifest *manifest);

/* Replaces the start of a corrupt range (see changelog_cursor) with the export of that range by a
 * replica with the same chain. Repeat until the range is readable. */
int changelog_repair(struct tablet_set *set, tablet_id tablet, struct slice exported);

/* Receives another replica's changelog for a snapshot clone. Nothing changes before the commit. */
struct changelog_import {
    /* Optional: called with each pack and the data of `stage`, before `stage` is. */
    int (*prefetch)(void *data, const struct pack *pack);
    version_t after; /* add changelog_export(after, until) until it is empty... */
    version_t until; /* ...where this is at least the new manifest's flushed version */
    /* Private. */
    struct tablet_set *set;
    struct store *store;
    struct buf spans; /* of the manifest that it was opened with */
    struct changelog_change change;
};
/* `manifest` is the source's; its parts are not used.
 * Close the import even after an error. */
int changelog_import_open(struct changelog_import *import, struct tablet_set *set, tablet_id tablet,
                          table_id table, const struct manifest *manifest);
/* Whether the trimmed part of the import has every bulk version that a later manifest of the source
 * refers to. It may not, if the source has itself been cloned meanwhile. */
bool changelog_import_covers(const struct changelog_import *import,
                             const struct manifest *manifest);
/* Calls `stage` for each entry whose rowsets are not inside the pack. They must be sealed or bound
 * here, and intact, by the time of the commit. After an error of `stage`, the call can be repeated. */
int changelog_import_add(struct changelog_import *import, struct slice exported,
                         int (*stage)(void *data, const struct publish_bind *entry), void *data);
/* Atomically replaces the changelog and the manifest, whose parts must be local, durable and pinned.
 * Keeps staged rowsets, and later versions unless the chains differ. The tablet need not exist.
 * Errors: TG_BEHIND (the import ends too early), TG_NOT_FOUND (a rowset is missing). */
int changelog_import_commit(struct changelog_import *import, struct manifest *manifest);
/* Deletes the packs of an uncommitted import. Accepts a zeroed one. */
void changelog_import_close(struct changelog_import *import);

#endif
