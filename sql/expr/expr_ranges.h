/* SPDX-License-Identifier: Apache-2.0 */
/* Derives from a condition the values that some expressions can have in a matching row. Partitions,
 * buckets, key ranges and indexes are all pruned with this. Pure. */
#ifndef TG_SQL_EXPR_EXPR_RANGES_H
#define TG_SQL_EXPR_EXPR_RANGES_H

#include "sql/expr/expr.h"

/* A set of tuples in the key encoding (row_key.h): [bounds[0], bounds[1]), [bounds[2], bounds[3])
 * and so on, ascending. */
struct value_ranges {
    uint32_t count; /* of bounds; even */
    struct buf *bounds;
    bool is_all;
    bool are_points; /* each range holds only its lower bound, a complete tuple */
    bool is_coarse;  /* a term was ignored, because it would have made too many ranges */
    int err;
};

/* Computes a superset of the values of terms[0..count) for which `condition` is true. It understands
 * AND, OR, NOT, IS NULL, IN and comparisons with constants. A term narrows the set only if those
 * before it have a few single values. All expressions belong to one program, which has no error.
 * Returns 0 or TG_NOMEM; close the ranges in either case. */
int expr_ranges(const struct expr *condition, struct expr *const *terms, uint32_t count,
                struct value_ranges *ranges);
void value_ranges_close(struct value_ranges *ranges);
/* The index of the lower bound of the first range that ends above `value`; `count` if none does. */
uint32_t value_ranges_seek(const struct value_ranges *ranges, struct slice value);

#endif
