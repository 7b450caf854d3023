/* SPDX-License-Identifier: Apache-2.0 */
/* Reads sealed rowsets, bound or not, and run parts. Page faults block the calling thread, so an
 * event loop needs store_set_read_deadline. Reads of adjacent ranges prefetch what follows them. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_ROWSET_READER_H
#define TG_PARTICIPANT_STORAGE_STORE_ROWSET_READER_H

#include "common/base/buf.h"
#include "common/catalog/rowset.h"
#include "participant/storage/store/store.h"

struct rowset_cached;
struct vector;

enum { READ_AHEAD_BYTES = 4 * 1024 * 1024 };

/* The prefetching of one sequence of reads, which may continue from the end of one rowset at the
 * start of another. Starts zeroed. */
struct read_ahead {
    /* The caller may set these before any read. */
    uint64_t end;        /* nothing is prefetched from this offset on; 0 for the rowset's end */
    uint32_t window_max; /* bytes; 0 for READ_AHEAD_BYTES */

    uint64_t next;      /* the offset that continues the sequence */
    uint64_t streak;    /* bytes read in sequence */
    uint64_t requested; /* the end of the window */
    bool is_cold;       /* some of the last window was not in memory */
};

/* Not thread-safe, but a rowset may have many readers. Pins no pages between calls. */
struct rowset_reader {
    struct store *store;
    const struct rowset_meta *meta; /* valid while the reader is open */
    struct rowset_cached *cached;
    struct read_ahead ahead;
};

/* Whether an error from reading data that should exist means that it is corrupt. */
static inline bool rowset_error_is_corruption(int err)
{
    return err == TG_CORRUPT || err == TG_NOT_FOUND || err == TG_UNSUPPORTED;
}

/* Errors: TG_NOT_FOUND (no such sealed rowset), TG_CORRUPT, TG_UNSUPPORTED, TG_NOMEM, TG_IO.
 * Closing after a failure is optional. */
int rowset_reader_open(struct store *store, tablet_id tablet, rowset_id rowset,
                       struct rowset_reader *reader);
/* Like rowset_reader_open, but also looks in the pack that has `version`, unless that is 0, and in
 * the intent log. */
int rowset_reader_open_version(struct store *store, tablet_id tablet, version_t version,
                               rowset_id rowset, struct rowset_reader *reader);
/* Opens a part to read the keys [from, to). Its metadata may lack other blocks and the column
 * set. */
int rowset_reader_open_range(struct store *store, tablet_id tablet, rowset_id rowset,
                             struct slice from, struct slice to, struct rowset_reader *reader);
/* Like rowset_reader_open, but bypasses the cache and evicts a cached copy that differs. */
int rowset_reader_open_uncached(struct store *store, tablet_id tablet, rowset_id rowset,
                                struct rowset_reader *reader);
void rowset_reader_close(struct rowset_reader *reader);
/* Removes a rowset that is unlikely to be read again from the cache. Open readers are
 * unaffected. */
void rowset_reader_evict(struct store *store, tablet_id tablet, rowset_id rowset);

/* Whether a block has an intact filter (key_filter.h) which shows that it lacks the key. */
bool rowset_reader_excludes(struct rowset_reader *reader, uint32_t index, uint64_t hash,
                            struct buf *scratch);
/* Builds the filter of a load's block from all its keys, if the load is cached and often read. */
void rowset_reader_add_filter(struct rowset_reader *reader, uint32_t index,
                              const struct vector *keys, uint32_t key_count);

/* Returns block `index`; that of a shared rowset also has other tablets' rows. *bytes is valid
 * until `scratch` is reused or the reader is closed. The bytes are unverified; block_open checks
 * their checksum. Errors: TG_CORRUPT (missing or short extent), TG_NOT_FOUND (dropped meanwhile),
 * TG_NOMEM, TG_IO. */
int rowset_reader_block(struct rowset_reader *reader, uint32_t index, struct buf *scratch,
                        struct slice *bytes);
/* Like rowset_reader_block, but prefetches with the caller's `ahead`, so that several sequences of
 * reads can share one reader. */
int rowset_reader_block_ahead(struct rowset_reader *reader, uint32_t index,
                              struct read_ahead *ahead, struct buf *scratch, struct slice *bytes);

/* Reads a block and verifies its checksum. */
int rowset_reader_check_block(struct rowset_reader *reader, uint32_t index, struct buf *scratch);

/* Appends a range of the content to `out`. Errors are those of rowset_reader_block, and TG_INVALID
 * if out of range. */
int rowset_reader_bytes(struct rowset_reader *reader, uint64_t offset, uint64_t len,
                        struct buf *out);

/* Reads all content and returns TG_CORRUPT if its digest does not match the metadata. */
int rowset_reader_verify(struct rowset_reader *reader);
/* Like rowset_reader_verify, but calls `progress` after each chunk. The callback may sleep, or
 * return false to stop with TG_CANCELED. */
int rowset_reader_verify_progress(struct rowset_reader *reader,
                                  bool (*progress)(void *data, uint64_t bytes), void *data);

#endif
