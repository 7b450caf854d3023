/* SPDX-License-Identifier: Apache-2.0 */
/* The meaning of a loaded row: deletes, sequence columns, partial updates and aggregation
 * (docs/guide/key-models.md). Pure. Reads and flushes apply the rows of a key one at a time in (version,
 * ordinal) order, so all replicas derive the same images, bit for bit. */
#ifndef TG_PARTICIPANT_STORAGE_ROWSET_APPLY_ROW_H
#define TG_PARTICIPANT_STORAGE_ROWSET_APPLY_ROW_H

#include "common/catalog/schema.h"
#include "common/types/vector.h"

/* The delete sign of a tombstone with which a revert removes a key that did not exist before. Unlike other
 * tombstones it has no sequence value, whatever that column holds. Feature level 2.
 *
 * Loads store only 0 and 1. Release 0.1 stored a sign as it came, so this is a value that no client uses. */
enum { DELETE_SIGN_ABSENT = 109 };

/* The state of one key, in some of its columns. Those include the sequence column, if there is one. */
struct row_image {
    bool exists; /* as a row or a tombstone; otherwise the values mean nothing */
    uint32_t column_count;
    uint32_t delete_sign;  /* its index */
    struct vector *values; /* one row each */
};

struct loaded_value {
    const struct vector *vector;
    uint32_t row;
    enum column_rule rule;
    struct column_type type; /* as loaded; the vector has the image's */
};

bool row_image_is_tombstone(const struct row_image *image);

/* Applies a row, given as one value per column of the image. Returns 1, or 0 if the row is ignored for
 * its sequence value, or TG_NOMEM. No value can make it fail, since the row is already committed.
 * A column with an exact rule must have the type of its sums; otherwise the result is TG_INVALID. */
int apply_row(struct row_image *image, const struct loaded_value *row);

#endif
