/* SPDX-License-Identifier: Apache-2.0 */
/* Large batches are encoded as they are; small ones are copied together first. */
#include "participant/read/arrow_result.h"

#include <stdlib.h>

enum { BATCH_BYTES_MIN = 128 * 1024 };

int arrow_result_open(struct arrow_result *r, const struct result_column *columns, uint32_t count,
                      struct buf *out)
{
    *r = (struct arrow_result){.out = out, .pending = calloc(count, sizeof *r->pending)};
    if (r->pending == NULL || arrow_writer_open(columns, count, ARROW_NATURAL, &r->writer) != 0)
        return TG_NOMEM;
    r->column_count = count;
    for (uint32_t i = 0; i < count; i++)
        vector_init(&r->pending[i], columns[i].type);
    arrow_writer_schema(r->writer, out);
    return out->err;
}

void arrow_result_close(struct arrow_result *r)
{
    for (uint32_t i = 0; i < r->column_count; i++)
        vector_close(&r->pending[i]);
    free(r->pending);
    arrow_writer_close(r->writer);
    *r = (struct arrow_result){0};
}

static bool is_large(const struct vector *columns, uint32_t count)
{
    size_t bytes = 0;

    for (const struct vector *v = columns; v < columns + count; v++)
        bytes += v->bytes_len + v->rows * (v->width > 0 ? v->width : sizeof *v->ends);
    return bytes >= BATCH_BYTES_MIN;
}

static void write_pending(struct arrow_result *r)
{
    arrow_writer_batch(r->writer, r->pending, 0, r->pending[0].rows, r->out);
    for (uint32_t i = 0; i < r->column_count; i++)
        vector_clear(&r->pending[i]);
}

void arrow_result_appended(struct arrow_result *r)
{
    if (is_large(r->pending, r->column_count))
        write_pending(r);
}

void arrow_result_add(struct arrow_result *r, const struct vector *columns, uint32_t rows)
{
    if (is_large(columns, r->column_count)) {
        write_pending(r);
        arrow_writer_batch(r->writer, columns, 0, rows, r->out);
        return;
    }
    for (uint32_t i = 0; i < r->column_count && r->out->err == 0; i++)
        r->out->err = vector_append_range(&r->pending[i], &columns[i], 0, rows);
    arrow_result_appended(r);
}

void arrow_result_finish(struct arrow_result *r)
{
    write_pending(r);
    arrow_writer_end(r->out);
}
