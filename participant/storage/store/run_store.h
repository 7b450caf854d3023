/* SPDX-License-Identifier: Apache-2.0 */
/* Stores manifests and the parts of runs. A part is laid out like a rowset and is read with
 * rowset_reader.h, but it belongs to no transaction. Its record exists from before its first extent
 * until after its last one is deleted, so a crash leaks nothing: every record that no manifest
 * lists is garbage. These functions block. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_RUN_STORE_H
#define TG_PARTICIPANT_STORAGE_STORE_RUN_STORE_H

#include "common/catalog/rowset.h"
#include "participant/storage/store/store.h"

enum { RUN_WRITE_BYTES = 2 * 1024 * 1024 /* per transaction, so that loads wait only briefly */ };

enum run_flags {
    RUN_FINISH = 1,
    RUN_RECLAIMS = 2, /* the work item frees space, so it may use space that loads cannot */
    RUN_YIELDS = 4    /* yields to loads, with smaller transactions on a slow disk */
};

/* Call with 1 before writing a run with RUN_YIELDS, and with -1 afterwards. The runs that are being
 * built divide compaction's share of a slow disk between them. */
void run_store_count_builds(struct store *store, int change);

/* Returns TG_NOSPACE unless `bytes` can be written and, without RUN_RECLAIMS, leave ample space for
 * loads. */
int run_store_check_space(struct store *store, uint64_t bytes, unsigned flags);

/* `pending` holds the unwritten end of the part that `meta` describes so far. Writes and consumes
 * whole extents of it. With RUN_FINISH, writes everything and makes the part readable. */
int run_store_write(struct store *store, const struct rowset_meta *meta, struct buf *pending,
                    unsigned flags);
/* Like run_store_write, but `pending` holds the part's key filters (key_filter.h). Call it only
 * after some of the part's content has been written. */
int run_store_write_filters(struct store *store, const struct rowset_meta *meta,
                            struct buf *pending, unsigned flags);

/* Whether run_store_defer accepts a finished part. */
bool run_store_is_small(const struct rowset_meta *meta);
/* Appends a small part, all of whose bytes are in `content`, to those that run_store_commit will
 * write. No I/O. Returns 0 or TG_NOMEM. */
int run_store_defer(const struct rowset_meta *meta, const struct buf *content, struct buf *parts);

struct run_key {
    tablet_id tablet;
    rowset_id part;
};
/* Deletes parts, finished or not. Missing ones are ignored. */
int run_store_drop(struct store *store, const struct run_key *parts, size_t count);
/* Appends a struct run_key for every part, in ascending order. */
int run_store_list(struct store *store, struct buf *keys);

/* Durably replaces a tablet's manifest. An empty record deletes it. May use the disk reserve. */
int run_store_set_manifest(struct store *store, tablet_id tablet, struct slice record);
struct stored_manifest {
    tablet_id tablet;
    struct slice record;
    struct slice parts; /* from run_store_defer */
};
/* Durably replaces the manifests of several tablets and writes their deferred parts, in one
 * transaction. May use the disk reserve only if there are no parts. */
int run_store_commit(struct store *store, const struct stored_manifest *manifests, size_t count);
/* Reads the first manifest above *tablet and updates *tablet. A corrupt one yields an empty record.
 * Returns TG_NOT_FOUND after the last. */
int run_store_next_manifest(struct store *store, tablet_id *tablet, struct buf *record);

#endif
