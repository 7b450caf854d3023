/* SPDX-License-Identifier: Apache-2.0 */
/* Reads a tablet's changelog: one entry per bound version, the same on all replicas.
 *
 *           changelog_start          map.checkpoint.version
 *   trimmed        │   in packs, on disk       │   in the version map, in memory
 *
 * Everything above changelog_start stays readable for as long as the tablet_state is open, even if
 * it is packed or expires meanwhile. Open an entry's rowsets with rowset_reader_open_version.
 * Functions block on I/O only below the checkpoint. */
#ifndef TG_PARTICIPANT_STORAGE_TABLET_CHANGELOG_H
#define TG_PARTICIPANT_STORAGE_TABLET_CHANGELOG_H

#include "participant/storage/store/pack.h"
#include "participant/storage/store/shared_store.h"
#include "participant/storage/tablet/tablet_set.h"

/* The changelog has all entries above this version. Runs can be rebuilt only if it is 0. */
version_t changelog_start(const struct tablet_state *state);

/* The changes of all later versions can be read. It is below changelog_start only if the manifest has a
 * trim mark: the versions in between are then resident, or else only in the runs (run_changes.h). */
version_t changelog_expired(const struct tablet_state *state);

/* The stored size of the entries up to `until`, bulk versions included. Interpolates within the packs.
 * No I/O. */
uint64_t changelog_bytes(const struct tablet_state *state, version_t until);

/* The digest of all versions up to `version` (version_chain.h). Errors: TG_EXPIRED (trimmed),
 * TG_CORRUPT, TG_NOMEM, TG_IO. */
int changelog_chain(const struct tablet_state *state, version_t version, struct digest *chain);
/* Like changelog_chain, and also finds the last of those versions. */
int changelog_find(const struct tablet_state *state, version_t version, version_t *last,
                   struct digest *chain);

/* Whether `version` is in one of the manifest's bulk spans. */
bool changelog_is_referenced(const struct manifest *manifest, version_t version);

/* Whether a resident version outlives a trim, because a scan or the change feed reads it. */
bool changelog_is_kept(const struct manifest *manifest, version_t version);

struct changelog_cursor {
    struct publish_bind entry; /* with table 0; valid until the next call */
    int err;
    version_t after;        /* the last entry's version */
    version_t corrupt_last; /* with TG_CORRUPT: versions (after, corrupt_last] are unreadable */
    /* Private. */
    const struct tablet_state *state;
    version_t start, until;
    struct pack pack;
    const struct pack_entry *packed;
    struct publish_rowset *owned;
    struct shared_cursor shared;
    version_t shared_until; /* the map's next entries up to this start with a shared rowset */
};

/* Iterates over the entries in (after, until]. The state must outlive the cursor. Entries up to changelog_start may be trimmed at any time, unless an older state is open. */
void changelog_open(struct changelog_cursor *cursor, const struct tablet_state *state,
                    version_t after, version_t until);
/* Like changelog_open, but for verification: below changelog_start it yields the bulk versions
 * that reads still use. Their `prev` is only an upper bound. */
void changelog_open_stored(struct changelog_cursor *cursor, const struct tablet_state *state,
                           version_t after, version_t until);
/* Returns false at the end or on an error. */
bool changelog_next(struct changelog_cursor *cursor);
/* Returns cursor->err: 0, TG_EXPIRED (trimmed), TG_CORRUPT, TG_NOMEM or
 * TG_IO. Accepts a zeroed cursor. */
int changelog_close(struct changelog_cursor *cursor);

/* Checks the stored bytes of the current entry's index-th rowset against its digest. `progress` and
 * errors are those of rowset_reader_verify_progress. */
int changelog_verify(struct changelog_cursor *cursor, uint32_t index,
                     bool (*progress)(void *data, uint64_t bytes), void *data);

/* Whether part of the tail is missing from the map, as while runs are being rebuilt. */
static inline bool changelog_tail_is_packed(const struct tablet_state *state)
{
    return state->manifest->flushed < state->map.checkpoint.version;
}
/* If so, replaces state->map with one that has the tail up to `until`, but ends after at most `max`
 * versions of it. Returns TG_CORRUPT if the tail was trimmed, or an error of the cursor. */
int changelog_load_tail(struct tablet_state *state, version_t until, uint32_t max);

/* Encodes the first entries that changelog_open_stored yields as one pack (at most PACK_BYTES_MAX),
 * wherever they are stored. Leaves `out` empty if there are none. */
int changelog_export(const struct tablet_state *state, version_t after, version_t until,
                     struct buf *out);

/* Moves a cursor's next entries into a pack, and estimates its uncompressed size. The pack is empty at
 * the end. Close it even after an error. */
int changelog_next_pack(struct changelog_cursor *cursor, struct pack *pack, uint64_t *bytes);

/* Adds to `record` (see retention_add) the parents of the restores that it needs and that are not copied:
 * those in runs up to runs_until, and those in the tail up to tail_until. */
int changelog_keep_parents(const struct tablet_state *state, version_t runs_until,
                           version_t tail_until, struct retention *record);

#endif
