/* SPDX-License-Identifier: Apache-2.0 */
/* Small batches are copied together, and large ones are split. With batches of a megabyte, a Python
 * client spends most of its time in page faults, because malloc returns each one to the kernel. */
#include "formats/result/arrow_result.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"

enum { BATCH_BYTES_MIN = 128 * 1024, BATCH_BYTES_MAX = 256 * 1024 /* as vectors, approximately */ };

int arrow_result_open(struct arrow_result *r, const struct result_column *columns, uint32_t count,
                      struct buf *out)
{
    *r = (struct arrow_result){.out = out, .pending = tg_must_calloc(count, sizeof *r->pending)};
    if (arrow_writer_open(columns, count, ARROW_NATURAL, &r->writer) != 0)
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

static size_t bytes_of(const struct vector *columns, uint32_t count, uint32_t begin, uint32_t rows)
{
    size_t bytes = 0;

    for (const struct vector *v = columns; rows > 0 && v < columns + count; v++) {
        bytes += rows * (v->width > 0 ? v->width : sizeof *v->ends);
        if (v->width == 0)
            bytes += v->ends[begin + rows - 1] - (begin > 0 ? v->ends[begin - 1] : 0);
    }
    return bytes;
}

uint32_t arrow_result_step(const struct vector *columns, uint32_t count, uint32_t begin,
                           uint32_t end)
{
    uint32_t rows = end - begin;

    while (rows > 1 && bytes_of(columns, count, begin, rows) > BATCH_BYTES_MAX)
        rows = (rows + 1) / 2;
    return rows;
}

static void write_pending(struct arrow_result *r)
{
    arrow_writer_batch(r->writer, r->pending, 0, r->pending[0].rows, r->out);
    for (uint32_t i = 0; i < r->column_count; i++)
        vector_clear(&r->pending[i]);
}

void arrow_result_appended(struct arrow_result *r)
{
    if (r->out->err == 0 &&
        bytes_of(r->pending, r->column_count, 0, r->pending[0].rows) >= BATCH_BYTES_MIN)
        write_pending(r);
}

static void write_in_steps(struct arrow_result *r, const struct vector *columns, uint32_t rows,
                           size_t bytes)
{
    const uint32_t step = (uint32_t)howmany(rows, howmany(bytes, BATCH_BYTES_MAX));

    for (uint32_t at = 0; at < rows; at += step)
        arrow_writer_batch(r->writer, columns, at, MIN(step, rows - at), r->out);
}

void arrow_result_add_split(struct arrow_result *r, const struct vector *columns,
                            struct packed_column *split, uint32_t rows)
{
    size_t bytes = bytes_of(columns, r->column_count, 0, rows);

    for (uint32_t i = 0; i < r->column_count; i++)
        bytes += packed_column_memory(&split[i]);
    write_pending(r);
    arrow_writer_take_split(r->writer, split, r->out);
    write_in_steps(r, columns, rows, bytes);
}

void arrow_result_add(struct arrow_result *r, const struct vector *columns, uint32_t rows)
{
    size_t bytes = bytes_of(columns, r->column_count, 0, rows);

    if (bytes >= BATCH_BYTES_MIN) {
        write_pending(r);
        write_in_steps(r, columns, rows, bytes);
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
