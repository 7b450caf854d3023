/* SPDX-License-Identifier: Apache-2.0 */
/* Converts between packed values and columns, as blocks and Arrow have them. Not thread-safe.
 *
 * There is a vector for each node of the type. That of a scalar has its values, and that of a container has
 * INT lengths; a STRUCT's length is 1. A container's children have as many rows as its lengths add up to. So
 * [[1,2],null,[3]] becomes the vectors (3), (2, NULL, 1) and (1, 2, 3). */
#ifndef TG_COMMON_TYPES_PACKED_COLUMNS_H
#define TG_COMMON_TYPES_PACKED_COLUMNS_H

#include "common/types/type_tree.h"
#include "common/types/vector.h"

/* What precedes each value of a scalar field: the length of its name, the name and the tag. One comparison
 * checks them all, unless the name is too long. */
struct packed_label {
    uint64_t words[2], masks[2];
    uint8_t len;
};

struct packed_column {
    uint8_t tag; /* PACKED_NULL while the column has only NULLs, and so no known type */
    uint8_t name_len;
    char name[NAME_BYTES]; /* of a field; not terminated */
    struct packed_label label;
    uint32_t child_count;
    struct packed_column *children;
    struct vector values;
    uint32_t next; /* the row that packed_join, or another reader, takes next */
};

/* Makes a column without rows or a type. */
void packed_column_init(struct packed_column *column);
/* Gives such a column a type, and children without one. `fields` counts those of a STRUCT. Its NULLs stay.
 * Returns 0, TG_NOMEM, TG_LIMIT, or TG_CORRUPT for an unknown tag or a STRUCT without fields. */
int packed_column_set_tag(struct packed_column *column, uint8_t tag, uint32_t fields);
/* The name is shorter than NAME_BYTES. */
void packed_column_set_name(struct packed_column *column, struct slice name);
/* Makes the empty columns of a type. Returns 0 or TG_NOMEM; they must be closed in either case. */
int packed_column_open(struct packed_column *column, const struct type_node *tree);
/* Accepts a column that is all zero. */
void packed_column_close(struct packed_column *column);
/* The bytes of memory that the vectors hold. */
size_t packed_column_memory(const struct packed_column *column);
/* Removes all rows, and keeps the types and the memory. */
void packed_column_clear(struct packed_column *column);

/* The budgets of a series of calls of packed_split. */
struct packed_split {
    /* Columns that may still be added for the parts of a value whose type is not yet known. */
    uint32_t columns_left;
    /* Whether each field of a NULL STRUCT gets a NULL too, as Arrow requires. That uses up padding_left. */
    bool pads;
    int64_t padding_left; /* bytes */
};

enum { PACKED_SPLIT_SLACK = 16 /* readable bytes that follow a value, as in a vector */ };

/* Appends a packed value, or NULL if it is empty. The value needs PACKED_SPLIT_SLACK. Returns 0, TG_NOMEM,
 * TG_LIMIT, TG_TOO_LARGE (padding), or TG_CORRUPT if it is malformed or has another type. After an error the
 * columns can only be cleared or closed. */
int packed_split(struct packed_split *split, struct packed_column *root, struct slice value);

/* Moves the rows of `from` to `to`, which was opened with a type, and is empty. The result is that of joining
 * the rows and splitting them with `split`, which must pad. Fails as packed_split does. */
int packed_column_take(struct packed_split *split, struct packed_column *to,
                       struct packed_column *from);

/* Whether columns that were opened with a type have only values that it can hold. */
bool packed_column_fits(const struct packed_column *column);

struct packed_join {
    bool nulls_are_empty; /* a NULL of the root becomes an empty value */
    bool checks_keys;
    bool has_repeated_key; /* set if checks_keys and some MAP had a key twice */
    int err;
};

/* Appends all rows of the columns to `out` as packed values. A NULL container whose length is not 0 skips that
 * many rows of its children. The caller has checked that the lengths agree with the children's rows.
 * Returns 0, TG_NOMEM or TG_LIMIT. */
int packed_join(struct packed_join *join, struct packed_column *root, struct vector *out);

#endif
