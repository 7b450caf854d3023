/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a get use a large part's stored block index without reading all of it. No I/O.
 *
 * The index has one checksum and entries of varying length. So whenever it has been verified and
 * decoded, a sample stays in memory: every 16th entry and the last, and a checksum of each *piece*
 * between two of them. A sample is a cache entry, whose `content` holds its struct index_piece. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_INDEX_SAMPLE_H
#define TG_PARTICIPANT_STORAGE_STORE_INDEX_SAMPLE_H

#include "participant/storage/store/rowset_cache.h"
#include "participant/storage/store/store_keys.h"

/* Caches a sample if `meta`, decoded from `encoded`, is that of a large part. */
void index_sample_put(struct rowset_cache *cache, const struct rowset_meta *meta,
                      struct slice encoded);
/* Returns a new entry with the blocks around [from, to), or NULL if they are many, memory is short,
 * or the metadata of `value`, which need not be verified, has changed there. */
struct rowset_cached *index_sample_read(const struct rowset_cached *sample,
                                        const struct rowset_value *value, struct slice from,
                                        struct slice to);

#endif
