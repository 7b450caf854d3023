/* SPDX-License-Identifier: Apache-2.0 */
/* What storage knows of a schema: each column's id, type and initial value. A rowset of an altered table
 * records that, and a run has the union of the columns of its inputs (docs/guide/schema-change.md).
 *
 * A set is a struct schema whose columns have only those members. The key comes first in every set, and
 * therefore in every union. Pure. */
#ifndef TG_COMMON_CATALOG_COLUMN_SET_H
#define TG_COMMON_CATALOG_COLUMN_SET_H

#include "common/catalog/retention.h"
#include "common/catalog/schema.h"

enum { COLUMN_SET_BYTES_MAX = COLUMNS_MAX * (SCHEMA_INITIAL_MAX + 32) };

void column_set_encode(const struct schema *set, struct buf *out);
/* Widens a column to type_of_sum(), and marks it so that column_set_add() keeps it that wide. Returns 0
 * or TG_NOMEM. */
int column_set_hold_sums(struct schema_column *column);
bool column_set_holds_sums(const struct schema_column *column);
/* Adds a column unless it has expired. Of two types for one column, the one that was set later stays.
 * Returns 0, TG_NOMEM or TG_LIMIT. */
int column_set_add(struct schema *set, const struct schema_column *column,
                   const struct retention *retention);
/* The same for all columns of an encoded set. Also fails with TG_CORRUPT or TG_UNSUPPORTED. */
int column_set_merge(struct schema *set, struct slice encoded, const struct retention *retention);

#endif
