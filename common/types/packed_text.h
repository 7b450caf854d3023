/* SPDX-License-Identifier: Apache-2.0 */
/* The text of a nested value, which is compact JSON. All functions are thread-safe. */
#ifndef TG_COMMON_TYPES_PACKED_TEXT_H
#define TG_COMMON_TYPES_PACKED_TEXT_H

#include "common/types/vector.h"

/* Appends the text of a value of a nested column; one that is not packed is appended as it is. Sets out->err
 * to TG_NOMEM, or to TG_CORRUPT if the value is malformed. */
void packed_print(struct slice value, struct buf *out);
/* Appends the texts of `count` rows of a nested column to a vector of bytes. Returns 0, TG_NOMEM, TG_LIMIT or
 * TG_CORRUPT. */
int packed_print_rows(const struct vector *from, uint32_t begin, uint32_t count,
                      struct vector *out);
/* Replaces the values of a nested column with their texts. Fails like packed_print_rows, without a change. */
int packed_print_in_place(struct vector *column);

enum packed_spelling {
    PACKED_FULL,
    /* Without what a change of the type can have added: NULL fields, and the zeros that end an element. */
    PACKED_SHORT
};

/* Limits apply to the text of a value. Returns 0, TG_TOO_LARGE if it has more than `limit` bytes, TG_NOMEM or
 * TG_CORRUPT. Prints the value only if it is near the limit. */
int packed_check_length(struct slice value, enum packed_spelling spelling, size_t limit);

#endif
