/* SPDX-License-Identifier: Apache-2.0 */
/* The columns of the table that files are loaded into, either given or inferred. No I/O.
 *
 * A field whose name is invalid or repeated gets a column with another name. The column's comment
 * has the field's name, so that later files find it. */
#ifndef TG_CLIENT_IMPORT_COLUMN_LIST_H
#define TG_CLIENT_IMPORT_COLUMN_LIST_H

#include "common/base/err.h"
#include "common/catalog/declarations.h"
#include "common/types/ids.h"
#include "formats/text/name_index.h"
#include "formats/text/type_guess.h"

enum column_content { CONTENT_TEXT, CONTENT_NUMBERS, CONTENT_DATES };

/* Starts zeroed. */
struct column_list {
    bool inferred;        /* the table does not exist, so files add their columns */
    bool reordered;       /* its columns have other positions than the fields it was made from */
    uint32_t unique_keys; /* the leading columns that are its UNIQUE key */
    char daily_column[NAME_BYTES];  /* of its automatic daily partitions, or "" */
    struct declarations remembered; /* by an existing table */
    uint32_t count;
    char names[COLUMNS_MAX][NAME_BYTES];
    struct name_index index;     /* of the names */
    char *comments[COLUMNS_MAX]; /* owned; NULL for none */
    char *declared[COLUMNS_MAX]; /* likewise; the whole type in a file's schema, as SQL */
    bool is_key[COLUMNS_MAX];    /* of an existing table */
    enum column_content contents[COLUMNS_MAX]; /* likewise */
    /* Later files find it by position, because its field has no name or shares it with another. */
    bool is_positional[COLUMNS_MAX];
    /* It is new, and is not created; see column_list_leave_out_empty. */
    bool is_left_out[COLUMNS_MAX];
    struct type_guess types[COLUMNS_MAX];
};

/* What the user has chosen for a new table. */
struct table_layout {
    const char *key;          /* a comma-separated UNIQUE key, or NULL for a DUPLICATE table */
    const char *partition_by; /* the column whose days are the partitions, or NULL */
};

void column_list_close(struct column_list *list);
bool column_name_is_valid(struct slice name);
/* Whether the name is kept for hidden columns, or for a field of the change feed. */
bool column_name_is_reserved(struct slice name);
/* Makes a valid name out of a field's name. A `number` other than 0 is appended. */
void column_name_derive(struct slice field, uint32_t number, char name[NAME_BYTES]);

/* Returns the index of the name, ignoring case as the server does, or -1. */
int column_list_find(const struct column_list *list, struct slice name);
/* Returns the index of the column for a field, or -1. `taken` is NULL, or marks columns to pass over. */
int column_list_match(const struct column_list *list, struct slice field, const bool *taken);
/* Returns the index of the new column. Errors: TG_INVALID (the name), TG_LIMIT. */
int column_list_add(struct column_list *list, struct slice name, struct slice comment,
                    struct tg_errmsg *msg);
/* Sets is_left_out for the columns from `first` on that have no value, because their types are unknown.
 * Keeps positional columns, and those that the layout names. */
void column_list_leave_out_empty(struct column_list *list, uint32_t first,
                                 const struct table_layout *layout);
/* Whether a new column of integers has too few values so far to become the sort key. With
 * `leaves_out_empty`, an earlier column can take that place only once it has a value. */
bool column_list_needs_more_values(const struct column_list *list, uint32_t column,
                                   bool leaves_out_empty);
/* Sets the role in which each column of a new table is considered, without keep_markers. Returns false if the
 * definition also depends on how many values are still to come. */
bool column_list_find_roles(const struct column_list *list, const struct table_layout *layout,
                            enum column_role *roles);
/* Whether no column has a value so far, and some column has no declared type either. A table that was
 * created from such an input would store the numbers and dates of later ones as text. */
bool column_list_lacks_types(const struct column_list *list);
/* Whether an inferred table gets instants, in a TIMESTAMP or within a nested type. It must then be
 * created in UTC, because a zone with daylight saving time cannot store every instant. */
bool column_list_has_instants(const struct column_list *list);
/* Appends the name, the inferred type and the comment of a column. Fails as type_guess_choose does. */
int column_list_print_column(const struct column_list *list, uint32_t column, enum column_role role,
                             bool keep_markers, struct buf *out, struct tg_errmsg *msg);
/* Appends the part of CREATE TABLE that follows the table's name. `keep_markers` is as for
 * type_guess_choose. Errors: TG_INVALID. */
int column_list_print_definition(const struct column_list *list, const struct table_layout *layout,
                                 bool keep_markers, struct buf *out, struct tg_errmsg *msg);
/* Whether an existing table has automatic daily partitions by the column of this field. */
bool column_list_has_daily_partitions(const struct column_list *list, const char *field);
/* Whether an existing table has this UNIQUE key, in any order. */
bool column_list_has_key(const struct column_list *list, const char *key);

#endif
