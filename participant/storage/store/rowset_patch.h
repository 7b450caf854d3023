/* SPDX-License-Identifier: Apache-2.0 */
/* Repairs the content of a sealed rowset in place. */
#ifndef TG_PARTICIPANT_STORAGE_STORE_ROWSET_PATCH_H
#define TG_PARTICIPANT_STORAGE_STORE_ROWSET_PATCH_H

#include "common/catalog/rowset.h"
#include "participant/storage/store/store.h"

/* Durably overwrites content at `offset` with what it should be. Missing extents are created.
 * Blocks. Returns TG_CORRUPT if the rowset's record is unreadable. Readers that have an inline
 * rowset open keep its old content. */
int rowset_patch(struct store *store, const struct rowset_meta *meta, uint64_t offset,
                 struct slice bytes);

#endif
