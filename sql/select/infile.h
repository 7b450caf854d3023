/* SPDX-License-Identifier: Apache-2.0 */
/* Splits the file of a LOAD DATA into fields, by the rules of "LOAD DATA Statement" in the MySQL manual.
 * The result does not depend on how the file is divided into pieces. No I/O. */
#ifndef TG_SQL_SELECT_INFILE_H
#define TG_SQL_SELECT_INFILE_H

#include "sql/select/row_buffer.h"

enum { INFILE_LINE_BYTES_MAX = 64 * 1024 * 1024 };

struct infile_format {
    struct slice field_end, line_end; /* not empty */
    struct slice line_start;          /* a line without it is skipped */
    int enclose, escape;              /* a byte, or -1 */
    uint64_t skip_lines;
};

/* The caller sets the members before `line`, and zeroes the rest. The callbacks return false to stop. */
struct infile {
    struct sql_context *ctx;
    const struct infile_format *format;
    uint32_t field_count; /* at least 1 */
    /* At most SQL_BATCH_ROWS rows, as one STRING vector per field. The bytes may not be UTF-8. */
    bool (*rows)(void *data, const struct vector *fields, uint32_t count);
    /* A line that is not a row. */
    bool (*reject)(void *data, const char *reason);
    void *data;
    uint64_t line;     /* those that were consumed */
    struct buf unread; /* begins with an incomplete line */
    size_t retry_bytes;
    struct buf values; /* of the current line */
    struct buf fields;
    struct row_buffer batch;
};

/* An empty piece ends the file. */
bool infile_add(struct infile *file, struct slice piece);
void infile_close(struct infile *file);

#endif
