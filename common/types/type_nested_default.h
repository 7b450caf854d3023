/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the default of an ARRAY, MAP or STRUCT column. */
#ifndef TG_COMMON_TYPES_TYPE_NESTED_DEFAULT_H
#define TG_COMMON_TYPES_TYPE_NESTED_DEFAULT_H

#include "common/types/type_tree.h"

/* Like type_parse_nested, but takes only the forms of 0.1.0, and gives the value's text. The state machine
 * calls it, so all releases must get the same result from a log entry. */
enum type_parse_result type_parse_nested_default(struct slice text, const struct type_node *tree,
                                                 struct buf *out);

#endif
