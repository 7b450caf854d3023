/* SPDX-License-Identifier: Apache-2.0 */
/* The type changes that need no rewrite. Each is exact and can be undone for the values of the narrower
 * type, so a value reads the same whichever types it was stored in. Pure. */
#ifndef TG_COMMON_TYPES_TYPE_WIDEN_H
#define TG_COMMON_TYPES_TYPE_WIDEN_H

#include "common/types/vector.h"

static inline bool type_equal(struct column_type a, struct column_type b)
{
    return a.kind == b.kind && a.precision == b.precision && a.scale == b.scale &&
           a.length == b.length;
}
/* Whether a column can change from one type to the other. True if they are equal. */
bool type_widens(struct column_type from, struct column_type to);
/* Finds the narrowest type that both widen to, given that they widen from a common one. False if
 * that would be a DECIMAL of too many digits. */
bool type_join(struct column_type a, struct column_type b, struct column_type *joined);
/* Whether equal values have the same bytes in both types. */
bool type_same_layout(struct column_type a, struct column_type b);
/* Whether it is an integer or a DECIMAL. */
bool type_is_exact_number(struct column_type type);

/* The type in which the SUM column of an AGGREGATE table is added up and stored: LARGEINT for an integer,
 * all 38 digits for a DECIMAL, and otherwise the type itself. */
struct column_type type_of_sum(struct column_type type);
/* A sum that has exceeded 128 bits. It stays so, whatever is added and whichever scale it is given. */
#define TYPE_SUM_OVERFLOW ((__int128)((unsigned __int128)1 << 127))
/* Whether `type` can hold a value of type_of_sum(type). */
bool type_holds_sum(struct column_type type, __int128 sum);

/* Converts between fixed-width types that widen from a common one. A value that `to` cannot hold
 * gives an unspecified result: a block may have such values, but only for other versions. */
union type_value type_resize(struct column_type from, const void *value, struct column_type to);
/* Appends all rows of `from`, converted as above. Returns 0, TG_NOMEM, TG_LIMIT, or TG_INVALID if the
 * types are unrelated. */
int vector_append_resized(struct vector *vector, const struct vector *from);

#endif
