/* SPDX-License-Identifier: Apache-2.0 */
/* The encoder's bytes always end with a whole line or Arrow message, so that an error can follow any chunk. */
#include "formats/result/sql_result.h"

#include "common/base/knob.h"
#include "common/types/packed_text.h"
#include "common/types/type_widen.h"

static bool is_arrow(const struct sql_result *r)
{
    return r->encoder.ctx->session->encoding == SQL_ROWS_ARROW;
}

/* Checks the bytes, and passes them on if they fill a chunk. */
static bool pass_on(struct sql_result *r)
{
    struct result_encoder *e = &r->encoder;

    if (e->rows.len > RESULT_BUFFER_BYTES_MAX)
        return sql_fail(e->ctx, TG_TOO_LARGE, "%s is larger than %d MiB; select less",
                        e->flush != NULL ? "a row" : "the result", RESULT_BUFFER_BYTES_MAX >> 20);
    if (sql_check(e->ctx, e->rows.err) && e->flush != NULL &&
        e->rows.len >= KNOB(RESULT_CHUNK_BYTES))
        e->flush(e->data);
    return e->ctx->err == 0;
}

/* ---- Arrow ---- */

/* Nested values are JSON text, because the type of a computed one has no elements. */
static void open_arrow(struct sql_result *r, const struct sql_source_column *columns)
{
    struct result_encoder *e = &r->encoder;

    for (uint32_t i = 0; i < e->column_count; i++) {
        r->columns[i] = (struct result_column){.name = e->columns[i].name, .type = columns[i].type};
        if (type_is_nested(columns[i].type))
            r->columns[i].type = (struct column_type){.kind = TYPE_STRING};
    }
    sql_check(e->ctx, arrow_result_open(&r->arrow, r->columns, e->column_count, &e->rows));
}

static int append_column(const struct vector *from, uint32_t begin, uint32_t rows,
                         struct vector *to)
{
    if (!type_same_layout(from->type, to->type))
        return TG_CORRUPT;
    if (type_is_nested(from->type))
        return packed_print_rows(from, begin, rows, to);
    return vector_append_range(to, from, begin, rows);
}

/* Adds the first few of rows [begin, end), and returns how many. */
static uint32_t add_to_arrow(struct sql_result *r, const struct vector *columns, uint32_t begin,
                             uint32_t end)
{
    struct result_encoder *e = &r->encoder;
    const uint32_t rows = arrow_result_step(columns, e->column_count, begin, end);

    for (uint32_t i = 0; i < e->column_count; i++)
        if (!sql_check(e->ctx, append_column(&columns[i], begin, rows, &r->arrow.pending[i])))
            return rows;
    arrow_result_appended(&r->arrow);
    return rows;
}

/* ---- CSV ---- */

/* It takes the types of the vectors, which have a wide DECIMAL as text. */
static bool open_csv(struct sql_result *r, const struct vector *columns)
{
    for (uint32_t i = 0; i < r->encoder.column_count; i++)
        r->columns[i].type = columns[i].type;
    return sql_check(r->encoder.ctx,
                     result_writer_open(&r->csv, RESULT_CSV, r->columns, r->encoder.column_count));
}

/* Each name is written as a line with one string, because it may be longer than that of a table's column. */
static void write_names(struct result_encoder *e)
{
    const struct result_column column = {.type.kind = TYPE_STRING};
    struct result_writer writer;
    struct vector names;

    vector_init(&names, column.type);
    sql_check(e->ctx, result_writer_open(&writer, RESULT_CSV, &column, 1));
    for (uint32_t i = 0; i < e->column_count && e->ctx->err == 0; i++) {
        const char *name = e->columns[i].name;

        if (sql_check(e->ctx, vector_append_bytes(&names, name, strlen(name))))
            result_writer_row(&writer, &names, i, NULL, &e->rows);
        if (sql_check(e->ctx, e->rows.err) && i + 1 < e->column_count)
            e->rows.data[e->rows.len - 1] = ',';
    }
    result_writer_close(&writer);
    vector_close(&names);
}

/* ---- The query's side ---- */

static void on_columns(void *data, const struct sql_source_column *columns, uint32_t count)
{
    struct sql_result *r = data;
    struct result_encoder *e = &r->encoder;

    result_encoder_output(e).columns(e, columns, count);
    r->columns = sql_alloc(e->ctx, count, sizeof *r->columns);
    if (e->ctx->err == 0 && is_arrow(r))
        open_arrow(r, columns);
    else if (e->ctx->err == 0)
        write_names(e);
}

static bool on_rows(void *data, const struct vector *columns, uint32_t rows)
{
    struct sql_result *r = data;

    if (rows > 0 && !is_arrow(r) && r->csv.slots == NULL && !open_csv(r, columns))
        return false;
    for (uint32_t row = 0; row < rows && r->encoder.ctx->err == 0; pass_on(r))
        row += is_arrow(r)
                   ? add_to_arrow(r, columns, row, rows)
                   : result_writer_rows(&r->csv, columns, row, rows, NULL, &r->encoder.rows);
    return r->encoder.ctx->err == 0;
}

struct sql_output sql_result_output(struct sql_result *result)
{
    const enum sql_encoding encoding = result->encoder.ctx->session->encoding;

    if (encoding != SQL_ROWS_ARROW && encoding != SQL_ROWS_CSV)
        return result_encoder_output(&result->encoder);
    return (struct sql_output){.columns = on_columns,
                               .rows = on_rows,
                               .data = result,
                               .takes_decimal_text = encoding == SQL_ROWS_CSV};
}

void sql_result_finish(struct sql_result *result)
{
    if (result->encoder.ctx->err != 0 || result->arrow.writer == NULL)
        return;
    arrow_result_finish(&result->arrow);
    sql_check(result->encoder.ctx, result->encoder.rows.err);
}

void sql_result_close(struct sql_result *result)
{
    arrow_result_close(&result->arrow);
    result_writer_close(&result->csv);
    memory_free(result->columns);
    result_encoder_close(&result->encoder);
}
