/* SPDX-License-Identifier: Apache-2.0 */
/* Turns the lists, maps and structs of an Arrow field into packed values without printing and parsing them. Pure. */
#ifndef TG_FORMATS_ARROW_ARROW_NESTED_H
#define TG_FORMATS_ARROW_ARROW_NESTED_H

#include "common/types/packed_columns.h"
#include "formats/arrow/arrow_column.h"

/* Whether the field has the lists, maps and structs of the nested type, and the same fields in the same order.
 * The types of the scalars may differ. */
bool arrow_field_has_shape(const struct arrow_field *field, const struct type_node *tree);
/* Like arrow_column_copy, for a field that has the shape of a nested type. `columns` is scratch space, and was
 * opened with that type. All parts of the values use up *bytes_left. */
enum arrow_copy arrow_nested_copy(const struct arrow_field *field, uint64_t row, uint32_t count,
                                  const struct time_zone *zone, size_t *bytes_left,
                                  struct packed_column *columns, struct vector *out);

#endif
