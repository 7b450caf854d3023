/* SPDX-License-Identifier: Apache-2.0 */
/* The files of one Iceberg table: finds its newest state, commits the next one, and deletes garbage.
 * Blocking; one thread for each struct. Errors are those of lake_round.h. */
#ifndef TG_PARTICIPANT_EXPORT_LAKE_LOCATION_H
#define TG_PARTICIPANT_EXPORT_LAKE_LOCATION_H

#include "common/base/memory_account.h"
#include "common/s3/object_store.h"
#include "formats/iceberg/iceberg_state.h"

#define LAKE_HINT "metadata/version-hint.text"

/* Starts zeroed but for the store. */
struct lake_location {
    struct object_store *store; /* owned */
    /* `self` is the newest commit, or none. The rest is changed in place for the next one. */
    struct iceberg_state state;
    struct memory_charge charge; /* for the state */
    struct buf uncommitted;      /* names of ICEBERG_NAME_BYTES */
    uint8_t used_percent;        /* of the nearest limit on files, at the last load or commit */
    bool omits_hint;             /* see struct lake_round */
    bool may_lead_catalog;       /* a catalog may have an earlier commit, so tidying does nothing */
    bool gc_enabled; /* the newest commit lets other programs delete files; the next will not */
};

/* Deletes what was written for a commit that was never attempted, as far as it can. */
void lake_location_close(struct lake_location *location);

/* Replaces the state with the newest one, whose number must be at least `known`. */
int lake_location_load(struct lake_location *location, uint64_t known, struct tg_errmsg *msg);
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

/* A new identity for a file of the next commit. */
struct iceberg_object lake_location_name(const struct lake_location *location);
/* Writes a file of the next commit. Fails with TG_NOMEM if `bytes` has an error. The upload may
 * continue in the background; the commit and a checkpoint wait for it, and fail if it does. */
int lake_location_add(struct lake_location *location, struct iceberg_object object,
                      enum iceberg_kind kind, const struct buf *bytes, struct tg_errmsg *msg);
/* The same for a file that only Tidegate reads, after appending a checksum to `bytes`. A checkpoint replaces
 * the previous one, and closing the location then deletes none of the files that were written before it. */
int lake_location_add_private(struct lake_location *location, struct iceberg_object object,
                              enum iceberg_kind kind, struct buf *bytes, struct tg_errmsg *msg);
/* Replaces `bytes` with such a file, without its checksum. TG_CORRUPT if it is damaged or exceeds `max`. */
int lake_location_get_private(struct lake_location *location, struct iceberg_object object,
                              enum iceberg_kind kind, size_t max, struct buf *bytes,
                              struct tg_errmsg *msg);
/* Returns TG_CORRUPT. */
int lake_location_damaged(const struct lake_location *location, struct iceberg_object object,
                          enum iceberg_kind kind, struct tg_errmsg *msg);
/* Charges the memory of a list of files that will be decoded from so many bytes. */
int lake_location_charge(struct memory_charge *charge, size_t bytes, struct tg_errmsg *msg);

/* Tries to commit the state. On success the state is the newest one, and *won tells whether it is ours. */
int lake_location_commit(struct lake_location *location, bool *won, struct tg_errmsg *msg);
/* Writes the hint and deletes garbage. Without `thorough`, the garbage of a large table may be
 * left for a later call. The state must be as it was loaded or committed. TG_CORRUPT if it sees
 * that the current snapshot lacks a data file. */
int lake_location_tidy(struct lake_location *location, bool thorough, struct tg_errmsg *msg);

#endif
