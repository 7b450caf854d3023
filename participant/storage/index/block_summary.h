/* SPDX-License-Identifier: Apache-2.0 */
/* What an index knows about one block: the range of its values and, optionally, a Bloom filter of
 * them. A value is the key encoding (row_key.h) of the index's terms. Pure.
 *
 *   │ has_null 1 │ length 1 │ minimum │ length 1 │ maximum │ filter words, 8 each │
 *
 * Values whose first term is NULL only set has_null. If there are no others, the lengths are 0.
 * The minimum and maximum are truncated like the keys of a rowset_block_ref. */
#ifndef TG_PARTICIPANT_STORAGE_INDEX_BLOCK_SUMMARY_H
#define TG_PARTICIPANT_STORAGE_INDEX_BLOCK_SUMMARY_H

#include "common/catalog/index.h"
#include "common/catalog/rowset.h"
#include "participant/storage/store/summary_store.h"
#include "sql/expr/expr_ranges.h"

struct block_summary {
    bool has_null;
    struct slice min, max;
    struct slice filter; /* empty if there is none */
};

/* Appends the summary of terms[0..count), which have the same number of rows. Returns 0 or TG_NOMEM. */
int block_summary_build(const struct vector *const *terms, uint32_t count, bool with_filter,
                        struct buf *out);
/* The slices point into `bytes`. Returns false if they are malformed. */
bool block_summary_decode(struct slice bytes, struct block_summary *summary);
/* True only if the block has no value in the ranges. */
bool block_summary_excludes(const struct block_summary *summary, const struct value_ranges *ranges);

/* Hashes all that determines a summary, except for the block. The index must apply to the schema. */
uint64_t index_fingerprint(const struct index_def *index, const struct schema *schema);
/* Where the summaries of a rowset are stored. This covers its content, because ids of parts are reused. */
struct summary_group summary_group_of(uint64_t fingerprint, const struct rowset_meta *meta);

#endif
