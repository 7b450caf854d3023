/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a read leave out blocks, and counts them. */
#ifndef TG_PARTICIPANT_STORAGE_ROWSET_BLOCK_FILTER_H
#define TG_PARTICIPANT_STORAGE_ROWSET_BLOCK_FILTER_H

#include <stdatomic.h>

#include "common/catalog/rowset.h"

struct block;
struct block_decoder;

struct block_filter {
    /* Optional. The cursor behaves as if an excluded block did not exist, so a merge may return an
     * older row of a key in that block. */
    bool (*excludes)(void *data, const struct rowset_meta *meta, uint32_t block);
    /* Optional. The same for a block that has been read, but not decoded. It counts as read. */
    bool (*rejects)(void *data, const struct rowset_meta *meta, const struct block *block,
                    struct block_decoder *decoder);
    void *data;
    const atomic_bool *stop; /* optional; once it is set, loading a block fails with TG_CANCELED */
    uint64_t read;
    uint64_t skipped; /* excluded, or outside the key range */
};

#endif
