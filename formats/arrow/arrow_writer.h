/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes column batches in the Arrow IPC streaming format. A stream is a schema, any number of
 * batches and an end marker; a writer may produce several streams. docs/reference/arrow.md lists the types.
 * No I/O; one thread at a time. Errors are sticky in out->err. */
#ifndef TG_FORMATS_ARROW_ARROW_WRITER_H
#define TG_FORMATS_ARROW_ARROW_WRITER_H

#include "common/types/packed_columns.h"
#include "common/types/result_column.h"

enum arrow_mapping {
    ARROW_NATURAL,
    /* DATE and DATETIME columns are text, because Doris's connectors guess the unit and the zone of
     * a timestamp. Elements of nested types are unchanged. */
    ARROW_CONNECTOR,
    ARROW_ICEBERG /* TINYINT and SMALLINT are int32, at any depth */
};

struct arrow_writer;

/* Copies what it needs of `columns`, but borrows their zones. Returns 0 or TG_NOMEM; close the writer
 * in either case. */
int arrow_writer_open(const struct result_column *columns, uint32_t count,
                      enum arrow_mapping mapping, struct arrow_writer **writer);
/* Accepts NULL. */
void arrow_writer_close(struct arrow_writer *writer);

/* Gives Parquet field ids to a column and to the other nodes of its type. `ids` has them in
 * preorder. Returns 0 or TG_NOMEM. */
int arrow_writer_set_field(struct arrow_writer *writer, uint32_t column, const uint32_t *ids,
                           bool required);

void arrow_writer_schema(struct arrow_writer *writer, struct buf *out);
/* Appends rows [begin, begin + rows) as one record batch; nothing if rows is 0. Fails with TG_NOMEM,
 * TG_LIMIT (over VECTOR_ROWS_MAX nested elements), TG_CORRUPT (a nested value of another type) or
 * TG_TOO_LARGE (see below). */
void arrow_writer_batch(struct arrow_writer *writer, const struct vector *columns, uint32_t begin,
                        uint32_t rows, struct buf *out);
/* Takes nested values that are already split. `split` has an entry for each column, which is all zero if it is
 * not given. The next batches take a given column's rows from it instead of its vector, in order, and must use
 * them all. Fails as arrow_writer_batch does. */
void arrow_writer_take_split(struct arrow_writer *writer, struct packed_column *split,
                             struct buf *out);
void arrow_writer_end(struct buf *out);

#define ARROW_WRITER_TOO_LARGE                                                                     \
    "the fields of NULL STRUCT values take over 128 MiB in one Arrow batch; omit that column, or " \
    "read it as JSON"

#endif
