/* SPDX-License-Identifier: Apache-2.0 */
/* The version maps and manifests of all tablets on this node. Readers take snapshots, so they do not block
 * publishing. Thread-safe. */
#ifndef TG_PARTICIPANT_STORAGE_TABLET_TABLET_SET_H
#define TG_PARTICIPANT_STORAGE_TABLET_TABLET_SET_H

#include "common/base/activity.h"
#include "participant/storage/store/changelog_store.h"
#include "participant/storage/tablet/manifest.h"
#include "participant/storage/tablet/pending_binds.h"
#include "participant/storage/tablet/version_map.h"
#include "participant/storage/tablet/window_cache.h"

struct tablet_set;

/* Loads all tablets from `store`, or creates an empty set if it is NULL. A tablet with corrupt
 * records is loaded up to the first bad version and marked suspect. Manifests that are corrupt or
 * do not match the bound versions are deleted. Errors: TG_NOMEM, TG_IO, TG_UNSUPPORTED (a manifest
 * has a newer format). */
int tablet_set_open(struct store *store, struct tablet_set **set);
void tablet_set_close(struct tablet_set *set);

/* Takes a snapshot of a tablet's map; close it with version_map_close. An unknown tablet yields an
 * empty map. */
void tablet_set_snapshot(struct tablet_set *set, tablet_id tablet, struct version_map *snapshot);

/* Adds the tablet, without versions, unless it is known. */
void tablet_set_add(struct tablet_set *set, tablet_id tablet);
/* Appends a durably bound version. Errors as for version_map_append. */
int tablet_set_append(struct tablet_set *set, const struct publish_bind *bind);

/* Appends the binds whose status is PUBLISH_BOUND, unless the map has them, and changes the status of
 * those that fail. Notes `visible` for all. */
void tablet_set_expose(struct tablet_set *set, const struct publish_bind *binds, uint32_t count,
                       uint8_t *status);

/* tablet_set_note_loss clears them, because they may include versions that were declared lost. */
struct pending_binds *tablet_set_pending(struct tablet_set *set);

/* Deletes a tablet from the store. The tablet leaves the set before any of its data is deleted, and
 * open states do not delay that; see tablet_set_was_dropped. Blocks. After an error the tablet is still
 * listed, but may be empty; retry. */
int tablet_set_drop(struct tablet_set *set, tablet_id tablet);
/* Removes a tablet from memory only. Snapshots stay valid. */
void tablet_set_remove(struct tablet_set *set, tablet_id tablet);

/* Lists up to `max` tablet ids above `after` in ascending order and returns their count. */
uint32_t tablet_set_list(struct tablet_set *set, tablet_id after, tablet_id *tablets, uint32_t max);

/* Schedules a tablet for verification after a failed read. Ignores unknown tablets. */
void tablet_set_suspect(struct tablet_set *set, tablet_id tablet);
/* Returns a suspect tablet and clears its mark; 0 if there is none. */
tablet_id tablet_set_take_suspect(struct tablet_set *set);

/* Last bound version, 0 if none. */
version_t tablet_set_last(struct tablet_set *set, tablet_id tablet);

/* Describes work on the tablet, with its table if that is known. */
struct activity tablet_set_activity(struct tablet_set *set, enum activity_kind kind,
                                    tablet_id tablet);

/* Records that all versions of the tablet's table up to `version` are VISIBLE, whether or not they
 * are bound here. The mark never decreases. Unknown tablets are ignored and nothing is persisted,
 * because heartbeat responses repeat the mark. */
void tablet_set_note_visible(struct tablet_set *set, tablet_id tablet, version_t version);
/* The highest version noted as visible, 0 if none. May exceed the last bound version. */
version_t tablet_set_visible(struct tablet_set *set, tablet_id tablet);

/* Records that a read has merged the tail, which is then flushed earlier. A flush clears the mark. */
void tablet_set_note_tail_read(struct tablet_set *set, tablet_id tablet, bool read);

/* ---- runs ---- */

/* A consistent snapshot of a tablet, which keeps its runs and its changelog on disk. An unknown tablet is empty. */
struct tablet_state {
    struct store *store;
    struct reader_group *readers; /* NULL if the tablet is unknown */
    tablet_id tablet;
    table_id table; /* 0 if no version has said */
    struct version_map map;
    struct manifest *manifest; /* never NULL */
    version_t visible;
    bool tail_read;
    uint32_t loss_generation;
    uint64_t generation; /* changes when versions are removed or runs are discarded */
};
void tablet_set_state(struct tablet_set *set, tablet_id tablet, struct tablet_state *state);
/* Accepts a zeroed state. */
void tablet_state_close(struct tablet_state *state);
/* Whether the replica that `state` describes is no longer in the set, or never was. Ask after an error:
 * missing data of such a replica is not corruption. `state` may be closed. */
bool tablet_set_was_dropped(struct tablet_set *set, const struct tablet_state *state);

/* Returns the ids of the tablets that have had new visible versions or a first read of their tail, or have lost
 * their runs, since the last call. The caller closes the buffer. */
void tablet_set_take_changed(struct tablet_set *set, struct buf *tablets);

/* Allocates the id of a new part. */
struct part_pin *tablet_set_new_part(struct tablet_set *set, tablet_id tablet);
/* Durably applies an edit that was computed from `state`. Blocks. Returns TG_STALE if the generation
 * has changed. A tablet may have one flush and one merge in progress. */
int tablet_set_commit(struct tablet_set *set, const struct tablet_state *state,
                      const struct manifest_edit *edit);
struct tablet_commit {
    const struct tablet_state *state;
    const struct manifest_edit *edit;
    int err; /* the result */
};
enum { TABLET_COMMITS_MAX = 128 };
/* The same for different tablets, in one transaction. An edit that is refused does not affect the others,
 * nor does a lack of space for new parts affect the edits that have none. */
void tablet_set_commit_all(struct tablet_set *set, struct tablet_commit *commits, uint32_t count);
/* Discards the tablet's runs after one in `state` was found corrupt. They are rebuilt from the
 * changelog. Once it is trimmed that is impossible, and the tablet becomes suspect instead. No I/O. */
void tablet_set_discard_runs(struct tablet_set *set, const struct tablet_state *state);
/* From now on, reads of the tablet with a lower loss generation fail. Call it before removing lost
 * data, and again after replacing the manifest, which stores it. Blocks. */
int tablet_set_note_loss(struct tablet_set *set, tablet_id tablet, uint32_t loss_generation);
/* Deletes discarded manifests and unreferenced parts. Blocks. After an error, retry. */
int tablet_set_collect_garbage(struct tablet_set *set);

struct window_cache *tablet_set_windows(struct tablet_set *set);

struct run_stats {
    uint64_t bytes;           /* of the parts in current manifests */
    uint64_t garbage_parts;   /* awaiting deletion */
    uint64_t discards;        /* caused by corruption */
    uint64_t changed_tablets; /* that tablet_set_take_changed would list */
};
struct run_stats tablet_set_run_stats(struct tablet_set *set);

/* ---- for changelog_edit.c ---- */

/* Like tablet_set_state, but no open state has an older manifest than the one returned. Until there
 * is such a manifest, returns TG_BUSY and no state. */
int tablet_set_oldest_state(struct tablet_set *set, tablet_id tablet, struct tablet_state *state);
/* Applies a change that was computed from `state` to the store and to the version map. `manifest` is
 * NULL unless the kind of change replaces it, which starts a new generation. Blocks. */
int tablet_set_change(struct tablet_set *set, const struct tablet_state *state,
                      struct changelog_change *change, struct manifest *manifest);

#endif
