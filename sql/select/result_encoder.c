/* SPDX-License-Identifier: Apache-2.0 */
/* JSON arrays, and the "Text Resultset Row" of the MySQL client/server protocol. */
#include "sql/select/result_encoder.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/endian.h"
#include "common/base/json.h"
#include "common/base/knob.h"
#include "common/catalog/declared_type.h"
#include "common/types/packed_text.h"
#include "common/types/type_binary.h"

enum { MYSQL_NULL = 0xFB, MYSQL_LENGTH_2 = 0xFC, MYSQL_LENGTH_3 = 0xFD };

static struct slice cell_text(const struct vector *column, uint32_t row, char text[TYPE_TEXT_MAX])
{
    return column->width == 0
               ? vector_bytes(column, row)
               : slice_of(text, type_print(column->type, vector_fixed(column, row), text));
}

static void put_json(const struct vector *column, uint32_t row, bool is_decimal, struct buf *out)
{
    char printed[TYPE_TEXT_MAX];

    if (vector_is_null(column, row)) {
        buf_append_str(out, "null,");
        return;
    }
    const struct slice text = cell_text(column, row, printed);
    if (column->type.kind == TYPE_VARBINARY) {
        buf_append_u8(out, '"');
        binary_append_text(text, out);
        buf_append_str(out, "\",");
        return;
    }
    /* inf and nan need quotes. */
    if (is_decimal ||
        (column->width > 0 && type_json_is_bare(column->type) && isdigit(text.data[text.len - 1])))
        buf_append(out, text.data, text.len);
    else
        json_append_string(out, text);
    buf_append_u8(out, ',');
}

static void put_mysql(const struct vector *column, uint32_t row, struct buf *out)
{
    _Static_assert(STRING_BYTES_MAX < 1 << 24, "a length fits three bytes");
    char printed[TYPE_TEXT_MAX];

    if (vector_is_null(column, row)) {
        buf_append_u8(out, MYSQL_NULL);
        return;
    }
    const struct slice text = cell_text(column, row, printed);
    if (text.len < MYSQL_NULL) {
        buf_append_u8(out, (uint8_t)text.len);
    } else if (text.len <= UINT16_MAX) {
        buf_append_u8(out, MYSQL_LENGTH_2);
        buf_append_u16le(out, (uint16_t)text.len);
    } else {
        buf_append_u32le(out, (uint32_t)text.len << 8 | MYSQL_LENGTH_3);
    }
    buf_append(out, text.data, text.len);
}

/* Both encodings have a nested value as a string. */
static void put_nested(const struct vector *column, uint32_t row, bool json, struct buf *out)
{
    struct vector text;

    vector_init(&text, column->type);
    if (out->err == 0)
        out->err = packed_print_rows(column, row, 1, &text);
    if (out->err == 0 && json)
        put_json(&text, 0, false, out);
    else if (out->err == 0)
        put_mysql(&text, 0, out);
    vector_close(&text);
}

static bool put_row(struct result_encoder *e, const struct vector *columns, uint32_t row)
{
    const bool json = e->ctx->session->encoding == SQL_ROWS_JSON;
    struct buf *out = &e->rows;
    const size_t start = out->len;

    if (json)
        buf_append_str(out, ",[");
    else
        buf_append_u32le(out, 0);
    for (uint32_t i = 0; i < e->column_count; i++) {
        if (type_is_nested(columns[i].type))
            put_nested(&columns[i], row, json, out);
        else if (json)
            put_json(&columns[i], row, e->columns[i].kind == TYPE_DECIMAL, out);
        else
            put_mysql(&columns[i], row, out);
        if (out->len > RESULT_BUFFER_BYTES_MAX)
            return sql_fail(e->ctx, TG_TOO_LARGE, "%s is larger than %d MiB; select less",
                            e->flush != NULL ? "a row" : "the result",
                            RESULT_BUFFER_BYTES_MAX >> 20);
    }
    if (!sql_check(e->ctx, out->err))
        return false;
    if (json)
        out->data[out->len - 1] = ']';
    else
        store_u32le(out->data + start, (uint32_t)(out->len - start - sizeof(uint32_t)));
    return true;
}

static bool on_rows(void *data, const struct vector *columns, uint32_t rows)
{
    struct result_encoder *e = data;

    for (uint32_t row = 0; row < rows && put_row(e, columns, row); row++)
        if (e->flush != NULL && e->rows.len >= KNOB(RESULT_CHUNK_BYTES))
            e->flush(e->data);
    return e->ctx->err == 0;
}

uint8_t mysql_form_of(const struct schema_column *column)
{
    const char *name = column->mysql_type;

    if (name == NULL)
        return MYSQL_FORM_NONE;
    const enum declared_kind kind = declared_type_of(column).kind;
    if (kind == DECLARED_TIME)
        return (uint8_t)(MYSQL_FORM_TIME + declared_time_scale(column));
    if (kind == DECLARED_RANGE && column->bits != 0)
        return (uint8_t)(MYSQL_FORM_BIT + column->bits);
    if (kind == DECLARED_RANGE && column->type.kind == TYPE_DECIMAL)
        return MYSQL_FORM_UNSIGNED_BIGINT;
    if (kind == DECLARED_ENUM || kind == DECLARED_SET)
        return kind == DECLARED_ENUM ? MYSQL_FORM_ENUM : MYSQL_FORM_SET;
    if (declared_type_is_timestamp(column))
        return MYSQL_FORM_TIMESTAMP;
    if (column->type.kind == TYPE_BIGINT &&
        strncmp(name, "bi", 2) != 0) /* neither bigint nor bit */
        return strstr(name, "unsigned") != NULL ? MYSQL_FORM_UNSIGNED_INT : MYSQL_FORM_INT;
    return declared_type_is_boolean(column) ? MYSQL_FORM_BOOLEAN : MYSQL_FORM_NONE;
}

static void on_columns(void *data, const struct sql_source_column *columns, uint32_t count)
{
    struct result_encoder *e = data;

    e->columns = sql_alloc(e->ctx, count, sizeof *e->columns);
    for (uint32_t i = 0; e->columns != NULL && i < count; i++) {
        const struct column_type type = columns[i].type;

        e->columns[e->column_count++] = (struct sql_column){
            "", type.kind, type.precision, type.scale, type.length, columns[i].mysql_form};
        if (declared_type_is_time(columns[i].declared)) /* also a computed one */
            e->columns[i].mysql_form = mysql_form_of(columns[i].declared);
        snprintf(e->columns[i].name, sizeof e->columns[i].name, "%s", columns[i].name);
    }
}

struct sql_output result_encoder_output(struct result_encoder *encoder)
{
    return (struct sql_output){
        .columns = on_columns, .rows = on_rows, .data = encoder, .takes_decimal_text = true};
}

void result_encoder_close(struct result_encoder *encoder)
{
    memory_free(encoder->columns);
    buf_close(&encoder->rows);
}
