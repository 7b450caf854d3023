/* SPDX-License-Identifier: Apache-2.0 */
/* Stores the block summaries of indexes, each with a checksum. These functions block. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_SUMMARY_STORE_H
#define TG_PARTICIPANT_STORAGE_STORE_SUMMARY_STORE_H

#include "common/base/buf.h"
#include "participant/storage/store/store.h"

/* The summaries of one index for one rowset or run part. */
struct summary_group {
    tablet_id tablet;
    rowset_id rowset;
    uint64_t fingerprint;
};

/* Replaces the contents of `summary`. False if it is missing, corrupt or unreadable. */
bool summary_store_get(struct store *store, const struct summary_group *group, uint32_t block,
                       struct buf *summary);
/* Writes the summaries of `count` blocks from `first` on. Like compaction, it fails with TG_NOSPACE
 * before loads do. */
int summary_store_put(struct store *store, const struct summary_group *group, uint32_t first,
                      const struct buf *summaries, uint32_t count);
/* Advances to the next stored group, in the order of its members. False at the end or on error. */
bool summary_store_next(struct store *store, struct summary_group *group);
/* Deletes from the last block backwards, so a group that has its last block is complete. */
int summary_store_drop(struct store *store, const struct summary_group *group);

#endif
