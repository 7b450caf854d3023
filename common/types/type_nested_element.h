/* SPDX-License-Identifier: Apache-2.0 */
/* The elements of a nested value, for readers that know its structure and need not parse it. Thread-safe. */
#ifndef TG_COMMON_TYPES_TYPE_NESTED_ELEMENT_H
#define TG_COMMON_TYPES_TYPE_NESTED_ELEMENT_H

#include "common/types/types.h"

/* Appends what type_parse_nested stores for a scalar element, or for the key of a MAP. `text` is valid UTF-8
 * without quotes or escapes. `zone` is as in type_rules. Returns false, and may leave partial output, if a load
 * in any mode would reject or change the element. Allocation failure sets out->err. */
bool type_nested_append_element(struct column_type type, struct slice text, bool is_key,
                                const struct time_zone *zone, struct buf *out);

#endif
