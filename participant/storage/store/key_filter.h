/* SPDX-License-Identifier: Apache-2.0 */
/* A Bloom filter over the key hashes of a small rowset, kept only in memory; indexes store the same
 * kind for each block. Each key sets four bits
 * of one word (Putze, Sanders and Singler, "Cache-, Hash- and Space-Efficient Bloom Filters"). At 16
 * bits a key, fewer than 1 % of absent keys pass. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_KEY_FILTER_H
#define TG_PARTICIPANT_STORAGE_STORE_KEY_FILTER_H

#include <stdbool.h>

#include "common/catalog/rowset.h"

enum { KEY_FILTER_ROWS_MAX = 4096 /* bounds the work of the read that builds a filter */ };

/* The size of a rowset's filter, or 0 if it gets none. */
static inline uint32_t key_filter_words(const struct rowset_meta *meta)
{
    bool small = meta->block_count == 1 && meta->rows <= KEY_FILTER_ROWS_MAX;

    return small ? (uint32_t)meta->rows / 4 + 1 : 0;
}

static inline uint64_t key_filter_bits(uint64_t hash)
{
    uint64_t bits = 0;

    for (int i = 0; i < 4; i++)
        bits |= UINT64_C(1) << (hash >> 6 * i & 63);
    return bits;
}

static inline void key_filter_add(uint64_t *filter, uint32_t words, uint64_t hash)
{
    filter[(hash >> 32) * words >> 32] |= key_filter_bits(hash);
}

static inline bool key_filter_excludes(const uint64_t *filter, uint32_t words, uint64_t hash)
{
    return (~filter[(hash >> 32) * words >> 32] & key_filter_bits(hash)) != 0;
}

#endif
