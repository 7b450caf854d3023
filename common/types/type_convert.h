/* SPDX-License-Identifier: Apache-2.0 */
/* Bulk conversion of text fields to a typed column. */
#ifndef TG_COMMON_TYPES_TYPE_CONVERT_H
#define TG_COMMON_TYPES_TYPE_CONVERT_H

#include <stddef.h>
#include <stdint.h>

#include "common/types/types.h"
#include "common/types/vector.h"

/* Result bits of type_convert_column. */
enum type_convert_flags {
    CONVERT_BAD = 1,   /* some bad[i] is not 0 */
    CONVERT_NULL = 2,  /* some row is null, by \N or because it is bad */
    CONVERT_NOMEM = 4, /* out of memory: nothing was appended */
    /* The vector is full (VECTOR_ROWS_MAX, VECTOR_BYTES_MAX): nothing was appended. */
    CONVERT_LIMIT = 8,
    CONVERT_ROUNDED = 16 /* some bad[i] is CONVERT_BAD_ROUNDED */
};

/* Values of bad[i]. */
enum type_convert_bad {
    /* Malformed or out of range. The row is NULL, unless only an element of it is at fault. */
    CONVERT_BAD_VALUE = 1,
    /* Too long: strings are truncated at a character boundary, documents and binary values become NULL. */
    CONVERT_BAD_TOO_LONG = 2,
    CONVERT_BAD_INEXACT = 3, /* see TYPE_INEXACT; the row is NULL */
    CONVERT_BAD_ROUNDED = 4  /* see TYPE_ROUNDED; the row has its value */
};

/* Appends `count` rows to `out`, a vector of `type`. Row i is text[begins[i * stride], ends[i *
 * stride]), and 16 bytes after the last field must be readable. \N is NULL. An empty field is valid
 * only in string columns.
 *
 * `bad` is NULL or `count` zeroed bytes that receive type_convert_bad codes. `rules` may be NULL.
 * Returns type_convert_flags; 0 if every row has a value. */
uint64_t type_convert_column(struct column_type type, const char *text, const uint32_t *begins,
                             const uint32_t *ends, size_t stride, uint32_t count,
                             const struct type_rules *rules, struct vector *out, uint8_t *bad);
/* The same for a column whose values every read reshapes (type_reshape.h). A value that is too long is accepted
 * if its short spelling fits. So a value that a change of the type has lengthened can be loaded again. */
uint64_t type_convert_reshaped(struct column_type type, const char *text, const uint32_t *begins,
                               const uint32_t *ends, size_t stride, uint32_t count,
                               const struct type_rules *rules, struct vector *out, uint8_t *bad);

#endif
