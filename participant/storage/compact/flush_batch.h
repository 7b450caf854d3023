/* SPDX-License-Identifier: Apache-2.0 */
/* Reads many small load rowsets in (key, version, ordinal) order, as a merge cursor does, by decoding them
 * into one set of vectors and sorting the row numbers. Decoded blocks stay for the next tablet, so a block
 * that the tablets of a table share is decoded once. Not thread-safe. */
#ifndef TG_PARTICIPANT_STORAGE_COMPACT_FLUSH_BATCH_H
#define TG_PARTICIPANT_STORAGE_COMPACT_FLUSH_BATCH_H

#include "common/base/memory_budget.h"
#include "participant/storage/rowset/merge_cursor.h"

enum { FLUSH_BATCH_BYTES = 32 * 1024 * 1024 };

struct flush_batch;

/* Holds about `bytes_max` of decoded rows at most, and charges them to `memory`, which may be NULL. */
struct flush_batch *flush_batch_open(struct memory_budget *memory, size_t bytes_max);
void flush_batch_close(struct flush_batch *batch);

/* Starts a read of `inputs`, which are ordered by version. Returns 1, or 0 if they need a merge cursor: they
 * are too large, have rules, or do not all store the columns of `schema` with its types.
 * Fails as merge_cursor_next does. */
int flush_batch_start(struct flush_batch *batch, struct store *store, tablet_id tablet,
                      const struct merge_input *inputs, uint32_t input_count,
                      const struct schema *schema, struct tg_errmsg *msg);
/* Appends up to `max` rows to `out`, one vector per stored column, and their versions and ordinals as
 * BIGINT. `ordinals` may be NULL. *rows is 0 at the end. Returns 0, TG_NOMEM or TG_LIMIT. */
int flush_batch_next(struct flush_batch *batch, uint32_t max, struct vector *out,
                     struct vector *versions, struct vector *ordinals, uint32_t *rows);

/* How many blocks have been decoded since the batch was opened. */
uint64_t flush_batch_decoded_blocks(const struct flush_batch *batch);

#endif
