/* SPDX-License-Identifier: Apache-2.0 */
/* A hash of what all retained versions read from a set of images, computed in one pass.
 *
 * Take the sum of the hashes of the rows that a version reads, and add it up over the versions. That
 * equals the sum of each image's hash times the number of retained versions that see it. It does not
 * change when garbage is dropped, and does when a version gains or loses a row. Pure. */
#ifndef TG_PARTICIPANT_STORAGE_COMPACT_HISTORY_HASH_H
#define TG_PARTICIPANT_STORAGE_COMPACT_HISTORY_HASH_H

#include "common/catalog/retention.h"

struct image {
    version_t version;
    version_t superseded; /* the version of the key's next image in the set; 0 if none */
    bool tombstone;
};

struct history_hash {
    const struct retention *retention;
    version_t first, top; /* only the versions in this range count */
    bool base;            /* tombstones hide nothing outside the set */
    uint64_t sum;
};

static inline void history_hash_add(struct history_hash *hash, struct image image,
                                    uint64_t row_hash)
{
    version_t from = image.version > hash->first ? image.version : hash->first;
    version_t end = hash->top < UINT64_MAX ? hash->top + 1 : hash->top;

    if (image.superseded != 0 && image.superseded < end)
        end = image.superseded;
    /* No read returns an expired tombstone. It shows in the weight of the image that it hides. */
    if (from >= end || (image.tombstone && hash->base && image.version <= hash->retention->horizon))
        return;
    hash->sum +=
        row_hash * (retention_rank(hash->retention, end) - retention_rank(hash->retention, from));
}

#endif
