/* SPDX-License-Identifier: Apache-2.0 */
/* Lets a backup copy a sum that has outgrown its type: as several rows of one key, whose values fit
 * and add up to it. Loads brought the sum in such values, so the rows are about as many at most. */
#ifndef TG_PARTICIPANT_READ_SUM_PARTS_H
#define TG_PARTICIPANT_READ_SUM_PARTS_H

#include "common/catalog/schema.h"
#include "common/types/vector.h"

/* Changes a copy of the schema so that a read returns all 128 bits of each exact sum, unchecked.
 * Returns 0 or TG_NOMEM. */
int sum_parts_widen(struct schema *schema);

/* Appends part number `part`, from 0, of a value from such a read to `out`, which has the type of
 * `column` in the table. Sets *has_more if the value needs another part, and otherwise leaves it.
 * Returns 0 or the error of the vector. */
int sum_parts_append(const struct schema_column *column, const struct vector *values, uint32_t row,
                     uint64_t part, struct vector *out, bool *has_more);

#endif
