/* SPDX-License-Identifier: Apache-2.0 */
/* The columns of the table that files are loaded into, either given or inferred. No I/O. */
#ifndef TG_CLIENT_IMPORT_COLUMN_LIST_H
#define TG_CLIENT_IMPORT_COLUMN_LIST_H

#include "client/import/type_guess.h"
#include "common/base/err.h"
#include "common/model/ids.h"

/* Starts zeroed. */
struct column_list {
    bool inferred; /* the table does not exist, so files add their columns */
    uint32_t count;
    char names[COLUMNS_MAX][NAME_BYTES];
    struct type_guess types[COLUMNS_MAX];
};

/* Returns the index of the name, ignoring case as the server does, or -1. */
int column_list_find(const struct column_list *list, struct slice name);
/* Returns the index of the new column. Errors: TG_INVALID (the name), TG_LIMIT. */
int column_list_add(struct column_list *list, struct slice name, struct tg_errmsg *msg);
/* Appends the part of CREATE TABLE that follows the table's name. `key` is a comma-separated UNIQUE
 * key, or NULL for a DUPLICATE table. Errors: TG_INVALID. */
int column_list_print_definition(const struct column_list *list, const char *key, struct buf *out,
                                 struct tg_errmsg *msg);

#endif
