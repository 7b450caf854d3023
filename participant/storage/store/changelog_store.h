/* SPDX-License-Identifier: Apache-2.0 */
/* The transaction that packs, trims, truncates or replaces a tablet's changelog. These functions
 * block. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_CHANGELOG_STORE_H
#define TG_PARTICIPANT_STORAGE_STORE_CHANGELOG_STORE_H

#include "participant/storage/store/pack_store.h"

enum change_kind {
    CHANGE_MAINTAIN, /* changes no retained version; TG_BUSY while a clone holds the tablet */
    CHANGE_REPAIR,   /* like CHANGE_MAINTAIN, but made by the clone that holds the tablet */
    CHANGE_TRUNCATE, /* truncates the changelog and replaces the manifest */
    CHANGE_REPLACE   /* switches to a staged series and a new manifest, whatever is stored */
};

struct changelog_change {
    enum change_kind kind;
    tablet_id tablet;
    table_id table;           /* for CHANGE_REPLACE; also a result */
    struct checkpoint before; /* TG_STALE if the stored one differs */
    /* Packs outside its range are deleted. `bytes` starts as the size of the series, and is
     * updated. */
    struct checkpoint checkpoint;
    /* The version records in (after, until] are deleted with their rowsets. The ascending list
     * `kept` of struct pack_entry, none of them embedded, takes their place. */
    version_t after, until;
    struct buf kept;
    version_t last_kept; /* the last version up to `after`, if that is above the checkpoint */
    struct buf packs;    /* struct encoded_pack; each replaces those that end in its range */
    struct buf manifest; /* encoded; empty for none */

    /* Results. */
    uint64_t freed_bytes;
    struct buf marked; /* struct dropped_rowset */
    bool may_leak;     /* a corrupt record hid its rowsets */
};

/* Appends a copy of an entry to change->kept. Returns 0 or TG_NOMEM. */
int changelog_change_keep(struct changelog_change *change, const struct publish_bind *bind,
                          enum entry_kind kind);
void changelog_change_close(struct changelog_change *change);

/* Applies a change durably, or not at all. Only a change with packs needs free space. */
int changelog_store_apply(struct store *store, struct changelog_change *change);
/* Deletes the extents and shared blocks that an applied change has left. If that fails or is
 * interrupted, the extents are garbage-collected as staged rowsets, and the blocks by the next
 * sweep. */
void changelog_store_finish(struct store *store, struct changelog_change *change);

#endif
