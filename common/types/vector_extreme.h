/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the least or the greatest value of a vector. */
#ifndef TG_COMMON_TYPES_VECTOR_EXTREME_H
#define TG_COMMON_TYPES_VECTOR_EXTREME_H

#include "common/types/vector.h"

/* Returns the row in [begin, end) with that value, in the order of vector_compare but ignoring NULLs, or `end`
 * if all are NULL. */
uint32_t vector_extreme(const struct vector *vector, uint32_t begin, uint32_t end, bool greatest);

#endif
