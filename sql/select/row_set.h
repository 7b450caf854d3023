/* SPDX-License-Identifier: Apache-2.0 */
/* The distinct rows seen so far, numbered in order of arrival. NULL equals NULL. Of equal JSON
 * values, such as 1 and 1.0, the first is kept. */
#ifndef TG_SQL_SELECT_ROW_SET_H
#define TG_SQL_SELECT_ROW_SET_H

#include "sql/select/row_buffer.h"

/* Zero it, then add at least one column to `keys`. */
struct row_set {
    struct row_buffer keys;
    struct row_set *by_value; /* if a column is JSON: the same rows, with json_key.h keys */
    struct row_set_slot *slots;
    uint32_t slot_count;
};

/* Appends the new ones of at most SQL_BATCH_ROWS rows to set->keys, and stores every row's number
 * unless `numbers` is NULL. Replaces -0 by 0 in `columns`. */
bool row_set_add(struct sql_context *ctx, struct row_set *set, const struct vector *columns,
                 uint32_t rows, uint32_t *numbers);
void row_set_close(struct row_set *set);

#endif
