/* SPDX-License-Identifier: Apache-2.0 */
/* Formats rows as CSV or JSON Lines. */
#ifndef TG_FORMATS_RESULT_RESULT_WRITER_H
#define TG_FORMATS_RESULT_RESULT_WRITER_H

#include <stdint.h>

#include "common/base/buf.h"
#include "common/types/result_column.h"
#include "common/types/vector.h"

enum result_format {
    RESULT_JSON_LINES, /* one object per line */
    RESULT_CSV, /* no header, NULL as \N; reloads with enclose:" and trim_double_quotes:true */
    RESULT_CSV_WITH_NAMES,
    RESULT_ARROW /* written by arrow_result.h instead */
};

/* Text written before a row's first column. */
struct result_prefix {
    const char *json; /* e.g. "\"_version\":7,\"_op\":\"upsert\","; "" for none */
    const char *csv;  /* e.g. "7,upsert,"; "" for none */
};

struct result_slot;

struct result_writer {
    enum result_format format;
    uint32_t column_count;
    const struct result_column *columns;
    struct result_slot *slots; /* precomputed formatting per column; owned */
    size_t row_bytes;          /* maximum row size, excluding string contents */
    bool has_nested;
};

/* Borrows columns. Returns 0 or TG_NOMEM. */
int result_writer_open(struct result_writer *writer, enum result_format format,
                       const struct result_column *columns, uint32_t column_count);
void result_writer_close(struct result_writer *writer);
/* Appends the header line, if the format has one. `prefix` names the fields of the rows' prefix. */
void result_writer_header(const struct result_writer *writer, const char *prefix, struct buf *out);
/* Appends one row and a newline. prefix may be NULL. Relies on the 16 bytes of readable padding
 * that vector.h guarantees. */
void result_writer_row(struct result_writer *writer, const struct vector *vectors, uint32_t row,
                       const struct result_prefix *prefix, struct buf *out);
/* The same, faster, for the first few of rows [begin, end). Returns how many: at least one, and no
 * more than fit in 128 KiB. */
uint32_t result_writer_rows(struct result_writer *writer, const struct vector *vectors,
                            uint32_t begin, uint32_t end, const struct result_prefix *prefix,
                            struct buf *out);

#endif
