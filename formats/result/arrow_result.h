/* SPDX-License-Identifier: Apache-2.0 */
/* The Arrow stream of a read or a query. Rows that arrive a few at a time are combined, because a record batch
 * costs its reader as much as hundreds of rows. Errors are sticky in `out`. No I/O. */
#ifndef TG_FORMATS_RESULT_ARROW_RESULT_H
#define TG_FORMATS_RESULT_ARROW_RESULT_H

#include "formats/arrow/arrow_writer.h"

/* All zero is closed. */
struct arrow_result {
    struct arrow_writer *writer;
    struct buf *out;
    uint32_t column_count;
    struct vector *pending; /* callers may append rows, and then call arrow_result_appended */
};

/* Writes the schema of at least one column. Returns 0 or TG_NOMEM; close in either case. */
int arrow_result_open(struct arrow_result *result, const struct result_column *columns,
                      uint32_t count, struct buf *out);
void arrow_result_close(struct arrow_result *result);
void arrow_result_add(struct arrow_result *result, const struct vector *columns, uint32_t rows);
/* The same, where some nested columns are given in `split`, as for arrow_writer_take_split. */
void arrow_result_add_split(struct arrow_result *result, const struct vector *columns,
                            struct packed_column *split, uint32_t rows);
void arrow_result_appended(struct arrow_result *result);
/* How many of rows [begin, end) to append at once, so that a batch keeps its usual size. At least one. */
uint32_t arrow_result_step(const struct vector *columns, uint32_t count, uint32_t begin,
                           uint32_t end);
/* Writes the pending rows and the end marker. Only for a read that has succeeded. */
void arrow_result_finish(struct arrow_result *result);

#endif
