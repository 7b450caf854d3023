/* SPDX-License-Identifier: Apache-2.0 */
/* Reads load rowsets and run parts as one stream, in one of two modes. Merged: by (key, version,
 * ordinal), optionally keeping only the newest row of each key and applying deletes. Sequential,
 * for load rowsets only: by (version, ordinal). Positions consist of those values, so a cursor can
 * resume on any inputs that hold the same rows.
 *
 * A merge returns images: rows of rowsets that have rules go through apply_row. Such a merge can resume
 * only with newest_wins. A sequential read returns rows as they were loaded. */
#ifndef TG_PARTICIPANT_STORAGE_ROWSET_MERGE_CURSOR_H
#define TG_PARTICIPANT_STORAGE_ROWSET_MERGE_CURSOR_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/err.h"
#include "common/catalog/hidden_loads.h"
#include "common/catalog/schema.h"
#include "common/types/vector.h"
#include "participant/storage/rowset/block_filter.h"
#include "participant/storage/store/store.h"

enum {
    MERGE_RUNS_MAX = 256 * 1024,        /* merged at once */
    MERGE_BATCH_BYTES = 8 * 1024 * 1024 /* approximate size limit of a batch */
};

/* A load rowset, or a run part. A part's version is 0, or overrides merge_options.version for it. The
 * rowsets of a version must all be given, adjacent and in order.
 * Sequential inputs are ordered by version. */
struct merge_input {
    version_t version;
    rowset_id rowset;
};

/* Three flags select one of four modes. merge_cursor_open asserts these combinations.
 *
 *     mode        flags               returns                           only this mode accepts
 *     sequential  none                rows as loaded, in their order
 *     images      merge               every image, in key order         previous_count, ignored
 *     newest      merge, newest_wins  each key's newest image
 *     raw         merge, raw          rows as stored, in key order
 *
 * Only the first two accept ordinals. A sequential cursor ignores raw, single_key and only_keys, so that both phases of a scan can use the
 * same options. */
struct merge_options {
    const struct schema *schema; /* must outlive the cursor */
    uint32_t column_count;
    const uint32_t *columns;    /* ids of the stored columns to return */
    bool merge;                 /* in key order */
    bool newest_wins;           /* when merging, return only the newest row of each key */
    bool include_deleted;       /* with newest_wins, also return rows with the delete sign... */
    version_t deleted_after;    /* ...if their version is above this one */
    struct slice from, to;      /* encoded key range [from, to); empty: unbounded; copied */
    version_t version;          /* parts return only the images visible at this version; 0: all */
    version_t version_after;    /* below `version`: and only those written above this one */
    struct version_list hidden; /* with `version`: and not those that these wrote; borrowed */
    struct vector *ordinals;    /* if not NULL, each row's ordinal is appended as BIGINT */
    bool *part_failed;          /* if not NULL, set when an error comes from a run part */
    /* When merging: `from` is a complete key and the only one in the range, and the inputs are ordered
     * by the versions of their visible rows. */
    bool single_key;
    /* When merging without newest_wins: so many inputs at the end, oldest first, are not returned.
     * They hold the images that precede the other inputs. */
    uint32_t previous_count;
    uint64_t *ignored; /* if not NULL, counts the rows that take no effect */
    /* When merging: if not NULL, only the keys that this merge has are returned, and blocks without
     * one are mostly not read. It is borrowed, and must not be used in any other way. */
    struct merge_cursor *only_keys;
    bool raw; /* when merging without newest_wins: return rows as stored, not images */
    bool
        keeps_text; /* do not pack nested values that are stored as text, unless their type has changed */
    /* A batch that is one whole block may have deferred nested columns; see block_nested.h. The output vectors
     * must be empty at each call. */
    bool defers_nested;
    struct block_filter *filter; /* may be NULL */
    uint32_t sibling_count;      /* other cursors whose batches the caller holds at the same time */
};

/* The size at which a batch ends: MERGE_BATCH_BYTES, or less if the thread's memory budget is small. */
uint64_t merge_batch_bytes(uint32_t sibling_count);

struct merge_cursor;

/* `position` is empty, or the result of merge_cursor_position for the same rows and options.
 * Errors: TG_NOT_FOUND (a rowset was dropped; in sequential mode merge_cursor_next may report this
 * instead), TG_CORRUPT (bad position or data), TG_BUSY (too many inputs), TG_INVALID (unknown
 * column), TG_NOMEM, TG_IO. */
int merge_cursor_open(struct store *store, tablet_id tablet, const struct merge_input *inputs,
                      uint32_t input_count, const struct merge_options *options,
                      struct slice position, struct merge_cursor **cursor, struct tg_errmsg *msg);
void merge_cursor_close(struct merge_cursor *cursor);
/* Appends up to `max` rows to out[0..column_count), which must have the columns' types. `versions`,
 * if not NULL, receives each row's version as BIGINT. Only *rows == 0 marks the end; a short batch
 * does not. A merge fails with TG_INVALID at a sum that its column cannot hold. After an error the cursor can
 * only be closed. */
int merge_cursor_next(struct merge_cursor *cursor, uint32_t max, struct vector *out,
                      struct vector *versions, uint32_t *rows, struct tg_errmsg *msg);
/* With newest_wins: leaves out the keys below `key`. Returns 1, or 0 if the position is already past
 * that key, or TG_NOMEM. No I/O. */
int merge_cursor_skip_to(struct merge_cursor *cursor, struct slice key);
/* For a sequential cursor at its start, without a key range: passes over the leading blocks of
 * `version` that have at most `max` rows together, without reading them. Adds those rows to *rows,
 * which must be 0. Fails as merge_cursor_next does. */
int merge_cursor_skip_blocks(struct merge_cursor *cursor, version_t version, uint64_t max,
                             uint64_t *rows, struct tg_errmsg *msg);
/* True if there are certainly no more rows. */
bool merge_cursor_is_done(const struct merge_cursor *cursor);
/* Appends the position to resume from, as msgpack. It is empty at the start of the data. */
void merge_cursor_position(const struct merge_cursor *cursor, struct buf *out);
/* Whether a position comes from a merged cursor. */
bool merge_position_is_merged(struct slice position);
/* The version in which a sequential read resumes; 0 if the position is empty or malformed. */
version_t merge_position_version(struct slice position);
/* The ordinal within that version. */
uint64_t merge_position_ordinal(struct slice position);
/* Appends the position at which a sequential read continues with the rows from (version, ordinal) on. */
void merge_position_encode(version_t version, uint64_t ordinal, struct buf *out);
/* The type of an output column. */
struct column_type merge_cursor_type(const struct merge_cursor *cursor, uint32_t column);

#endif
