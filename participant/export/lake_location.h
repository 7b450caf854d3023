/* SPDX-License-Identifier: Apache-2.0 */
/* The files of one Iceberg table: finds its newest state, commits the next one, and deletes garbage.
 * Blocking; one thread for each struct. Errors are those of lake_round.h. */
#ifndef TG_PARTICIPANT_EXPORT_LAKE_LOCATION_H
#define TG_PARTICIPANT_EXPORT_LAKE_LOCATION_H

#include "common/base/memory_account.h"
#include "common/s3/object_store.h"
#include "formats/iceberg/iceberg_state.h"

#define LAKE_HINT "metadata/version-hint.text"
/* An empty file that shows, even without the folder metadata, that partitions were kept. */
#define LAKE_KEPT_MARKER "data/_tidegate-kept.text"

/* Starts zeroed but for the store. */
struct lake_location {
    struct object_store *store; /* owned */
    /* `self` is the newest commit, or none. The rest is changed in place for the next one. */
    struct iceberg_state state;
    struct memory_charge charge; /* for the state */
    struct buf uncommitted;      /* names of ICEBERG_NAME_BYTES */
    uint8_t used_percent;        /* of the nearest limit on files, at the last load or commit */
    bool omits_hint;             /* see struct lake_round */
    bool may_lead_catalog;       /* a catalog may have an earlier commit, so tidying only lists */
    bool gc_enabled;   /* the newest commit lets other programs delete files; the next will not */
    bool is_restarted; /* the newest commit has lost its state, so the next one starts afresh */
    bool copies_state; /* the state is written under both of its names; the owner sets this */

    /* The next commit inherits from this JSON what other programs have added; see lake_foreign.h. */
    struct buf metadata;
    /* If not 0, other programs have written the metadata files from this number to the newest. The
     * state is that of our last commit, but `self` has the newest number. */
    uint64_t first_foreign;
    bool needs_commit; /* a foreign change needs a commit before the next version is exported */
    struct iceberg_spec_ids
        taken_spec; /* the highest in a catalog, or in metadata without our state */

    /* What the last tidying found. `listed` is empty unless that has swept. */
    struct buf needed;  /* see iceberg_index_objects */
    struct buf listed;  /* for each of those objects, a uint16_t with a bit for each kind of file */
    struct buf damaged; /* names of the files that were read and had wrong contents */
    bool owes_sweep;    /* the last tidying has put its sweep off */
    /* A file in which another program may have stored values, as the last sweep found it, or "". A long
     * name is truncated. */
    char foreign_file[ICEBERG_NAME_BYTES];
};

/* Deletes what was written for a commit that was never attempted, as far as it can. */
void lake_location_close(struct lake_location *location);

/* Replaces the state with the newest one, whose number must be at least `known`. TG_CORRUPT if
 * the metadata or the state of the last commit is missing or damaged; see lake_recover.h. */
int lake_location_load(struct lake_location *location, uint64_t known, struct tg_errmsg *msg);
/* Replaces the state with the given one. TG_CORRUPT if that is missing or damaged. */
int lake_location_read_state(struct lake_location *location, struct iceberg_object object,
                             struct tg_errmsg *msg);
/* Sets *number to 0 if the hint is missing or damaged. */
int lake_location_read_hint(struct lake_location *location, uint64_t *number,
                            struct tg_errmsg *msg);
/* Writes the metadata of the state as it was read, unless the location has readable metadata of
 * that number. */
int lake_location_restore_metadata(struct lake_location *location, struct tg_errmsg *msg);
/* TG_CONFLICT unless the state was written for this table and this location. */
int lake_location_check_owner(const struct lake_location *location, const char *cluster,
                              table_id table, struct tg_errmsg *msg);
/* TG_STALE if there is a later commit than `number`. */
int lake_location_check_newest(struct lake_location *location, uint64_t number,
                               struct tg_errmsg *msg);
/* Replaces `json` with vN.metadata.json. If that is gone, reads the newest and changes *number. */
int lake_location_read_metadata(struct lake_location *location, uint64_t *number, struct buf *json,
                                struct tg_errmsg *msg);

static inline uint64_t lake_next_number(const struct lake_location *location)
{
    return location->state.self.number + 1;
}

/* Makes the next step write the partition's manifests again. */
void lake_location_retire_manifest(struct lake_location *location,
                                   struct iceberg_partition *partition);
/* A new identity for a file of the next commit. */
struct iceberg_object lake_location_name(const struct lake_location *location);
/* Writes a file of the next commit. Fails with TG_NOMEM if `bytes` has an error. The upload may
 * take the bytes and continue in the background; the commit and a checkpoint wait for it, and fail if it does. */
int lake_location_add(struct lake_location *location, struct iceberg_object object,
                      enum iceberg_kind kind, struct buf *bytes, struct tg_errmsg *msg);
/* The same for a file that only Tidegate reads, after appending a checksum to `bytes`. A checkpoint replaces
 * the previous one, and closing the location then deletes none of the files that were written before it. */
int lake_location_add_private(struct lake_location *location, struct iceberg_object object,
                              enum iceberg_kind kind, struct buf *bytes, struct tg_errmsg *msg);
/* Replaces `bytes` with such a file, without its checksum. TG_CORRUPT if it is damaged or exceeds `max`. */
int lake_location_get_private(struct lake_location *location, struct iceberg_object object,
                              enum iceberg_kind kind, size_t max, struct buf *bytes,
                              struct tg_errmsg *msg);
/* Makes later sweeps take the file for missing. Returns TG_CORRUPT. */
int lake_location_damaged(struct lake_location *location, struct iceberg_object object,
                          enum iceberg_kind kind, struct tg_errmsg *msg);
/* Whether lake_location_damaged was called for the file. */
bool lake_location_is_damaged(const struct lake_location *location, const char *name);
/* Returns TG_STALE for a file that a listing had, but that was then not found. A file counts as
 * lost only if the listing lacks it too. */
int lake_location_vanished(const struct lake_location *location, const char *name,
                           struct tg_errmsg *msg);
/* Charges the memory of a list of files that will be decoded from so many bytes. */
int lake_location_charge(struct memory_charge *charge, size_t bytes, struct tg_errmsg *msg);

/* Tries to commit the state. On success the state is the newest one, and *won tells whether it is ours. */
int lake_location_commit(struct lake_location *location, bool *won, struct tg_errmsg *msg);
/* Writes the hint, and sweeps: lists all files, and deletes the garbage. Without `thorough`, the
 * sweep may be left for a later call. The state must be as it was loaded or committed. */
int lake_location_tidy(struct lake_location *location, bool thorough, struct tg_errmsg *msg);
/* Sweeps without deleting or writing anything, for lake_location_lacks. */
int lake_location_list(struct lake_location *location, struct tg_errmsg *msg);
/* Makes the next tidying sweep, also if another task does it. */
int lake_location_request_sweep(struct lake_location *location, struct tg_errmsg *msg);
/* Whether the state had the object at the last sweep, which found no intact file of that kind for
 * it. A later commit of another task may be the cause. */
bool lake_location_lacks(const struct lake_location *location, struct iceberg_object object,
                         enum iceberg_kind kind);
/* The same for any of the files in which a commit would now store the state. */
bool lake_location_lacks_state(const struct lake_location *location);

#endif
