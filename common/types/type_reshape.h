/* SPDX-License-Identifier: Apache-2.0 */
/* The changes of a nested type that need no rewrite, and the reading of values that predate them. Pure.
 *
 * A nested value is stored in the type that its load had: packed, or as JSON text if the load was below
 * feature level 6. A read reshapes it: it gives the value the packed form that a load of the read's type
 * would have stored. Equal values then have equal bytes, which differences, reverts and the Arrow writer
 * rely on. */
#ifndef TG_COMMON_TYPES_TYPE_RESHAPE_H
#define TG_COMMON_TYPES_TYPE_RESHAPE_H

#include "common/types/packed.h"
#include "common/types/type_tree.h"
#include "common/types/vector.h"

enum {
    /* New fields can make the text of a value longer than STRING_BYTES_MAX, but not than this. */
    RESHAPED_BYTES_MAX = 32 * STRING_BYTES_MAX,
    RESHAPED_PACKED_BYTES_MAX = RESHAPED_BYTES_MAX + PACKED_BYTES_MAX
};

/* The first node of the old type that a change does not keep. */
struct tree_conflict {
    const struct type_node *from;
    const struct type_node *to; /* NULL if `from` is a field that is missing from its place */
    const char *field;          /* the innermost field that is or has `from`, or NULL */
    bool is_map_key;
};

/* In these three functions, both trees are NULL for a column that is not nested. */
bool type_tree_equal(const struct type_node *a, const struct type_node *b);
/* Whether a column can change from one type to the other: each STRUCT may get fields at its end, and each
 * element may widen, except the key of a MAP. If not, sets *conflict, unless that is NULL. */
bool type_tree_widens(const struct type_node *from, const struct type_node *to,
                      struct tree_conflict *conflict);
/* Widens the elements of `tree` to hold those of `other` too. Fields are matched by name, and none is
 * added. False if a field of both has unrelated types. */
bool type_tree_join(struct type_node *tree, const struct type_node *other);

/* The size of a value that has each field once, as NULL. It estimates what reshaping adds to a row. */
size_t type_tree_empty_bytes(const struct type_node *tree);
/* Replaces the contents of `out` with a stored value that is not empty, in the type `tree`. An element that
 * `tree` lacks or cannot hold is lost; a block may have such values, but only for other versions. Returns 0,
 * TG_NOMEM, TG_TOO_LARGE (over RESHAPED_BYTES_MAX) or TG_CORRUPT. */
int type_reshape(struct slice stored, const struct type_node *tree, struct buf *out);
/* Reshapes the rows from `begin` on. Unless the column's type `has_changed`, only text needs that. Also fails
 * with TG_LIMIT. After an error, the vector can only be cleared or closed. */
int vector_reshape(struct vector *vector, uint32_t begin, const struct type_node *tree,
                   bool has_changed);

#endif
