/* SPDX-License-Identifier: Apache-2.0 */
/* A Bloom filter over the checksum64 of a block's encoded keys; indexes use the same kind. Each key
 * sets four bits of one word (Putze, Sanders and Singler, "Cache-, Hash- and Space-Efficient Bloom
 * Filters"). The filters of loads are only in memory. The filters of run parts are optional, and
 * stored as extents beyond the content (docs/internals/formats.md). No I/O. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_KEY_FILTER_H
#define TG_PARTICIPANT_STORAGE_STORE_KEY_FILTER_H

#include "common/catalog/rowset.h"
#include "common/types/vector.h"

enum {
    KEY_FILTER_PART_BYTES = 1024 * 1024, /* a smaller part is not worth another commit */
    KEY_FILTER_ROW_BYTES = 16 /* narrower rows would leave a key under four bits of its filter */
};

/* Whether a run of this size stores filters. A get that reaches a base usually finds its key
 * there. */
static inline bool key_filter_is_wanted(enum key_model model, bool base, uint64_t rows,
                                        uint64_t bytes)
{
    return model != KEY_DUPLICATE && !base && bytes >= KEY_FILTER_PART_BYTES &&
           bytes >= rows * KEY_FILTER_ROW_BYTES;
}

/* A filter starts zeroed, and its size is a positive multiple of 8 bytes. */
void key_filter_add(uint8_t *filter, size_t bytes, uint64_t hash);
/* Adds all rows. Returns false if out of memory. */
bool key_filter_fill(uint8_t *filter, size_t bytes, const struct vector *keys, uint32_t key_count);
bool key_filter_excludes(struct slice filter, uint64_t hash);

/* In memory, a key has 16 bits, with which fewer than 1 % of absent keys pass. */
static inline size_t key_filter_bytes(uint64_t rows)
{
    return (rows / 4 + 1) * 8;
}

/* Maps the bounds of a part's block to those of its stored filter. */
static inline uint64_t key_filter_offset(uint64_t offset)
{
    return (UINT64_C(1) << 62) + offset / 256 * 8;
}
/* Appends the stored filter of the last block, or a blank if `keys` is NULL. Errors are in
 * out->err. */
void key_filter_append(const struct rowset_meta *meta, const struct vector *keys, struct buf *out);
bool key_filter_stored_excludes(const struct rowset_meta *meta, const struct rowset_block_ref *ref,
                                struct slice stored, uint64_t hash);

#endif
