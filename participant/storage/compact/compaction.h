/* SPDX-License-Identifier: Apache-2.0 */
/* The two kinds of compaction. A flush turns the oldest part of a tablet's tail into a run; a merge
 * combines adjacent runs, or rewrites one. Both leave out what has expired.
 * See docs/internals/storage.md for the policy. */
#ifndef TG_PARTICIPANT_STORAGE_COMPACT_COMPACTION_H
#define TG_PARTICIPANT_STORAGE_COMPACT_COMPACTION_H

#include "participant/storage/compact/compactor.h"
#include "participant/storage/compact/flush_batch.h"
#include "participant/storage/compact/merge_plan.h"

enum {
    IDLE_FLUSH_ROWSETS = 4,        /* a shorter tail is cheap to read and not worth a copy */
    FLUSH_BYTES = 16 * 1024 * 1024 /* a keyed tail of this size is always flushed */
};

/* The rowsets of the tail that are visible, and may therefore be flushed. */
struct version_view compaction_tail(const struct tablet_state *state);

/* Whether the tail has a visible version, with or without rowsets, at or below `version`. A tail that
 * reaches into the packs counts as having one. */
bool compaction_tail_has(const struct tablet_state *state, version_t version);

bool compaction_flush_is_due(const struct compactor_options *options,
                             const struct tablet_state *state, bool keyed, bool idle);
/* The size of a keyed tail for back-pressure. A version counts as at most FLUSH_BYTES, so that a few large
 * loads delay nothing, and not at all if its size makes it a bulk version. */
uint32_t compaction_backlog_mib(const struct tablet_state *state);

struct compaction {
    const struct compactor_options *options;
    const atomic_bool *stop;
    uint64_t flush_bytes;      /* limit on the input of a flush; a larger keyed version is bulk */
    uint64_t flush_rows;       /* limit on a keyed flush, unless the tablet has many more keys */
    struct flush_batch *batch; /* for flushes of small rowsets; may be NULL */
    struct tablet_state state;
    bool lacks_tail;        /* state.map may end before the tail does */
    struct flush *prepared; /* private */
    /* Results. */
    int err; /* of compaction_commit_flushes */
    uint64_t read_bytes, written_bytes;
    struct tg_errmsg msg;
};

/* Both block, and change nothing on failure, except that corrupt inputs are scheduled for repair. A step that runs
 * out of memory is repeated with half as many inputs, so it may do only a part of its work.
 * Errors: TG_STALE (versions or runs were removed meanwhile), TG_CANCELED, TG_NOSPACE and those of
 * reading. A flush of an empty tail is stale too. */
int compaction_flush(struct compaction *work);
int compaction_merge(struct compaction *work, struct merge_plan plan);

/* Reads the keys of the newest group's runs up to the horizon, and returns whether no key is in two
 * of them. Row counts cannot tell that. Blocks, and returns false in any doubt or after an error. */
bool compaction_has_only_inserts(struct compaction *work);

/* compaction_flush in two steps, so that up to TABLET_COMMITS_MAX tablets of a store share one transaction. The
 * first builds the run and sets written_bytes. The second must follow, and sets each `err`. */
void compaction_prepare_flush(struct compaction *work);
void compaction_commit_flushes(struct compaction *works, uint32_t count);

/* Stores a retention record, which also drops the runs that it leaves without readers. The parents of
 * restores that are not yet copied stay; the record then does not count as adopted, so the leader offers
 * it again. `required` is from the replica_order. Returns TG_BUSY if nothing can be dropped yet. */
int compaction_adopt(struct compaction *work, const struct retention *offered, version_t required);

/* Fills in the fields of a report that concern clustering. */
void compaction_report_clustering(const struct tablet_state *state, struct replica_report *report);

#endif
