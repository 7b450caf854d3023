/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the scalars of an Arrow field into a column's vector without printing and parsing them. Pure. */
#ifndef TG_FORMATS_ARROW_ARROW_COLUMN_H
#define TG_FORMATS_ARROW_ARROW_COLUMN_H

#include "formats/arrow/arrow_field.h"

enum arrow_copy {
    ARROW_COPIED,
    ARROW_NEEDS_TEXT,    /* a value may not fit, is damaged, or there is no memory */
    ARROW_TOO_MANY_BYTES /* the strings exceed *bytes_left */
};

/* Replaces the rows of `out` with `count` values from `row` on, if it is certain that converting their text
 * to its type would give the same, with no error or loss. Otherwise it leaves garbage. Times in UTC go to
 * `zone`. Strings use up *bytes_left, even after a failure. */
enum arrow_copy arrow_column_copy(const struct arrow_field *field, uint64_t row, uint32_t count,
                                  const struct time_zone *zone, size_t *bytes_left,
                                  struct vector *out);

#endif
