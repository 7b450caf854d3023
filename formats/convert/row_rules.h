/* SPDX-License-Identifier: Apache-2.0 */
/* The rules of each row of a partial update from JSON, in which a column keeps its value if the row
 * lacks its field (docs/guide/key-models.md#partial-updates). They are a STRING vector whose values have the
 * form of rowset_meta.rules. For mappings with by_row or marks_copies. Pure. */
#ifndef TG_FORMATS_CONVERT_ROW_RULES_H
#define TG_FORMATS_CONVERT_ROW_RULES_H

#include "formats/convert/row_mapping.h"
#include "formats/text/field_rows.h"

/* Replaces the contents of `rules`. Returns 0, TG_NOMEM or TG_LIMIT. */
int row_rules_fill(const struct row_mapping *mapping, const struct field_rows *rows,
                   struct vector *rules);
/* Decides which rows omit an optional computed column: those that lack all the fields that it reads,
 * and those in which it is NULL and one is missing. Gives them the only value of `initial`, and clears
 * their byte in `bad`. Returns 1 if there are any, 0, TG_NOMEM or TG_LIMIT. */
int row_rules_omit_computed(const struct row_target *target, const struct field_rows *rows,
                            const struct vector *initial, struct vector *column, uint8_t *bad,
                            struct vector *rules);
/* Whether the row omits a column that the load otherwise supplies. */
bool row_rules_omits(const struct vector *rules, uint32_t row, const struct row_target *target);

#endif
