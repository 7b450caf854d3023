/* SPDX-License-Identifier: Apache-2.0 */
/* The nested types ARRAY, MAP and STRUCT. All functions are thread-safe. */
#ifndef TG_COMMON_TYPES_TYPE_TREE_H
#define TG_COMMON_TYPES_TYPE_TREE_H

#include "common/types/ids.h"
#include "common/types/types.h"

enum {
    TYPE_DEPTH_MAX = 9,   /* levels of nesting, as in Doris */
    TYPE_NODES_MAX = 4096 /* in all columns of a schema */
};
/* The fields of {1, 'x'} are named by this and their positions, as in Doris. */
#define TYPE_FIELD_PREFIX "col"

/* A tree is an array of nodes in preorder. An ARRAY has one child, a MAP two (key and value), and a
 * STRUCT one for each field. */
struct type_node {
    struct column_type type;
    uint32_t size;         /* of this subtree, in nodes: the next sibling is at this + size */
    char name[NAME_BYTES]; /* of a STRUCT's field, otherwise "" */
};

/* Checks untrusted nodes; the other functions need a valid tree. Returns 0 or TG_INVALID. */
int type_tree_validate(const struct type_node *tree, uint32_t count, struct tg_errmsg *msg);
/* Appends SQL such as "MAP<INT,STRUCT<`a`:DATE>>". */
void type_tree_print(const struct type_node *tree, struct buf *out);

/* Parses a value of rules->tree, in JSON or in Doris's text form, and replaces the contents of `out`
 * with a packed value (packed.h). See "Nested types" in docs/reference/doris-compatibility.md.
 *
 * TYPE_INEXACT means that an element became null or was truncated. After TYPE_BAD and TYPE_TOO_LONG
 * there is no value. Allocation failure sets out->err. */
enum type_parse_result type_parse_nested(struct slice text, const struct type_rules *rules,
                                         struct buf *out);

#endif
