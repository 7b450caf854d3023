/* SPDX-License-Identifier: Apache-2.0 */
/* Decides from the syntax of a where= condition that a partition has no matching row. Pure. */
#ifndef TG_PARTICIPANT_READ_WHERE_PRUNE_H
#define TG_PARTICIPANT_READ_WHERE_PRUNE_H

#include "common/expr/sql_tree.h"
#include "common/model/partition.h"

/* Understands AND, OR, IN and comparisons of the first partition column, on the left, with literals.
 * Returns true for everything else, and if memory runs out. */
bool where_may_match(const struct sql_node *condition, const struct schema_column *column,
                     const struct partition *partition);

#endif
