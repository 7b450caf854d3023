/* SPDX-License-Identifier: Apache-2.0 */
/* Rows in column vectors. */
#ifndef TG_SQL_SELECT_ROW_BUFFER_H
#define TG_SQL_SELECT_ROW_BUFFER_H

#include "sql/select/context.h"

/* All zero has no columns. */
struct row_buffer {
    uint32_t column_count;
    uint32_t rows;
    struct vector *columns;
};

bool row_buffer_add_column(struct sql_context *ctx, struct row_buffer *b, struct column_type type);
/* Adds columns with the types of `like`. */
bool row_buffer_add_columns(struct sql_context *ctx, struct row_buffer *b,
                            const struct vector *like, uint32_t count);
void row_buffer_close(struct row_buffer *b);
void row_buffer_clear(struct row_buffer *b);
/* Appends the rows selected[0..count) of `from`. */
bool row_buffer_gather(struct sql_context *ctx, struct row_buffer *b, const struct vector *from,
                       const uint32_t *selected, uint32_t count);
/* Replaces the contents with `count` rows of `from`, starting at `begin`. */
bool row_buffer_set(struct sql_context *ctx, struct row_buffer *b, const struct vector *from,
                    uint32_t begin, uint32_t count);

#endif
