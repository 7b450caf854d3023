/* SPDX-License-Identifier: Apache-2.0 */
/* Finds the members of a nested value for which its STRUCTs have no field. Pure. */
#ifndef TG_COMMON_TYPES_TYPE_NESTED_UNKNOWN_H
#define TG_COMMON_TYPES_TYPE_NESTED_UNKNOWN_H

#include "common/types/type_tree.h"

/* `path` is the column's name, those of the enclosing fields and the member's, separated by dots. It is valid
 * during the call. */
typedef void type_unknown_member(void *ctx, struct slice path);

/* Calls `found` for each such member whose value is not null. Sets *is_changed to whether type_parse_nested
 * changes the value in another way too. Returns 0 or TG_NOMEM. */
int type_nested_find_unknown(struct slice text, const struct type_rules *rules, const char *column,
                             type_unknown_member *found, void *ctx, bool *is_changed);

#endif
