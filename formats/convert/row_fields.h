/* SPDX-License-Identifier: Apache-2.0 */
/* The fields of a converter's input. Private to row_converter.c and row_errors.c. */
#ifndef TG_FORMATS_CONVERT_ROW_FIELDS_H
#define TG_FORMATS_CONVERT_ROW_FIELDS_H

#include "formats/convert/row_converter.h"

/* The begin and end of a field in c->path.text, or NULL for a field of the rows. */
static inline const uint32_t *path_bounds(const struct row_converter *c, uint32_t field)
{
    return field >= c->mapping->field_count ? &c->path.bounds[field - c->mapping->field_count]
                                            : NULL;
}

static inline struct slice field_text(const struct row_converter *c, const struct field_rows *rows,
                                      uint32_t row, int field)
{
    const uint32_t *path = path_bounds(c, (uint32_t)field);
    size_t at = (size_t)row * rows->columns + (uint32_t)field;

    return path != NULL
               ? slice_of(c->path.text.data + path[0], path[1] - path[0])
               : slice_of(rows->text + rows->begins[at], rows->ends[at] - rows->begins[at]);
}

static inline bool has_field(const struct row_converter *c, const struct field_rows *rows,
                             int field)
{
    return field >= 0 &&
           ((uint32_t)field < rows->columns || path_bounds(c, (uint32_t)field) != NULL);
}

/* NULL if the field has text instead. */
static inline const struct vector *copied_values(const struct field_rows *rows, int field)
{
    return rows->values != NULL && (uint32_t)field < rows->columns ? rows->values[field] : NULL;
}

#endif
