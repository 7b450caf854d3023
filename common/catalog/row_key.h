/* SPDX-License-Identifier: Apache-2.0 */
/* The key encoding, whose memcmp order is the key order (NULLs first), and the bucket hash. Both
 * are persistent formats, described in docs/internals/formats.md and pinned by golden tests. */
#ifndef TG_COMMON_CATALOG_ROW_KEY_H
#define TG_COMMON_CATALOG_ROW_KEY_H

#include <stdint.h>

#include "common/catalog/schema.h"
#include "common/types/vector.h"

/* Encoded keys are shorter than this. Loads filter the rows whose keys are not. */
enum { ROW_KEY_BYTES_MAX = 256 * 1024 };

/* Whether the declared lengths of the key columns allow a key of ROW_KEY_BYTES_MAX. */
bool row_key_may_be_too_long(const struct schema *schema);
/* The length of the encoding of columns[0..count) at `row`. */
size_t row_key_length(const struct vector *columns, uint32_t count, uint32_t row);

/* Appends the encoding of columns[0..count) at `row`. Allocation failure sets out->err. */
void row_key_encode(const struct vector *const *columns, uint32_t count, uint32_t row,
                    struct buf *out);
/* Whether `key` is the encoding of all key columns of the schema, as opposed to a prefix. */
bool row_key_is_complete(const struct schema *schema, struct slice key);
/* The first eight bytes of the encoding as a big-endian number (padded with zeros), without
 * building it: the sort prefix. */
uint64_t row_key_prefix(const struct vector *const *columns, uint32_t count, uint32_t row);
/* Compares two rows over `count` columns of matching types. Returns <0, 0 or >0. */
int row_key_compare(const struct vector *const *a, uint32_t a_row, const struct vector *const *b,
                    uint32_t b_row, uint32_t count);

/* Compares the encoding of a row with `key`, which may be any prefix of one. Leading numbers and times are
 * not encoded for that; other columns are, in `scratch`. Allocation failure sets scratch->err. */
int row_key_compare_encoded(const struct vector *const *columns, uint32_t count, uint32_t row,
                            struct slice key, struct buf *scratch);

/* Consumes one column of an untrusted key, and appends its value as a vector holds it. Returns false
 * if it is malformed. Allocation failure sets value->err. */
bool row_key_decode_column(struct column_type type, struct slice *key, bool *is_null,
                           struct buf *value);
/* Formats the first column of an encoded key, which is untrusted and may be truncated. A string that is
 * incomplete or not printable ends in "...". Returns false if there is no value, or it is NULL. */
enum { ROW_KEY_TEXT_MAX = 128 };
bool row_key_print_first(struct column_type type, struct slice key, char out[ROW_KEY_TEXT_MAX]);

/* Sets out[i] to the hash of the distribution columns at row begin + i, for `count` rows. */
void row_key_hash(const struct vector *const *columns, uint32_t column_count, uint32_t begin,
                  uint32_t count, uint64_t *out);
/* Maps a hash to a bucket by multiply-shift. */
static inline uint32_t row_key_bucket(uint64_t hash, uint32_t buckets)
{
    return (uint32_t)(((hash >> 32) * buckets) >> 32);
}

#endif
