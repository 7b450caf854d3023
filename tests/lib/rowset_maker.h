/* SPDX-License-Identifier: Apache-2.0 */
/* Builds sealed rowsets of a UNIQUE or DUPLICATE table t(k INT key, v VARCHAR(16)). */
#ifndef TG_TESTS_LIB_ROWSET_MAKER_H
#define TG_TESTS_LIB_ROWSET_MAKER_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/checksum.h"
#include "common/catalog/schema.h"
#include "common/types/vector.h"
#include "participant/storage/store/store.h"

struct made_row {
    int32_t k;
    const char *v; /* NULL for SQL NULL */
    bool deleted;
};

/* The table's schema; close it with schema_close. */
void rowset_maker_schema(struct schema *schema, bool unique);
/* A variant with k VARCHAR(120). All keys share their first 90 bytes, so neither prefixes nor
 * truncated keys distinguish them. */
void rowset_maker_text_schema(struct schema *schema, bool unique);
enum { MADE_KEY_BYTES = 121 };
/* The long key for a number. */
void rowset_maker_text_key(int32_t k, char out[MADE_KEY_BYTES]);
/* Writes and seals a rowset and returns its digest. Segment i has segments[i] rows, which the
 * caller has sorted by k. Fails the test on error. */
struct digest rowset_maker_write(struct store *store, const struct schema *schema, uint64_t tablet,
                                 uint64_t rowset, const struct made_row *rows,
                                 const uint32_t *segments, uint32_t segment_count,
                                 uint32_t block_rows);
/* The same, for a transaction whose id differs from the rowset's. `unless_after` is as in rowset_meta. */
struct digest rowset_maker_write_txn(struct store *store, const struct schema *schema,
                                     uint64_t tablet, txn_id txn, uint64_t rowset,
                                     const struct made_row *rows, const uint32_t *segments,
                                     uint32_t segment_count, uint32_t block_rows,
                                     version_t unless_after);
/* Appends key k to an INT, BIGINT or VARCHAR vector. */
void rowset_maker_append_key(struct vector *vector, int32_t k);

#endif
