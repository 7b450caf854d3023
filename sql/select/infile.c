/* SPDX-License-Identifier: Apache-2.0 */
/* A line is decoded as if the file ended with the buffer. If any decision depended on that, the line is
 * decoded again when more has arrived. */
#include "sql/select/infile.h"

#include <inttypes.h>
#include <sys/param.h>

#include "common/base/knob.h"

struct reader {
    const struct infile_format *format;
    struct slice text;
    size_t at;
    bool saw_end; /* of the text */
};

struct field {
    size_t begin, end; /* in `values` */
    bool is_null;
};

enum ending { END_OF_FIELD, END_OF_LINE, END_UNCLOSED };

static int peek(struct reader *r)
{
    r->saw_end |= r->at == r->text.len;
    return r->at < r->text.len ? r->text.data[r->at] : -1;
}

static bool take_byte(struct reader *r, int byte)
{
    if (byte < 0 || peek(r) != byte)
        return false;
    r->at++;
    return true;
}

static bool take_text(struct reader *r, struct slice text)
{
    const size_t begin = r->at;

    for (size_t i = 0; i < text.len; i++) {
        if (!take_byte(r, text.data[i])) {
            r->at = begin;
            return false;
        }
    }
    return true;
}

static bool take_line_end(struct reader *r)
{
    return peek(r) < 0 || take_text(r, r->format->line_end);
}

static uint8_t unescape(uint8_t byte)
{
    static const char LETTERS[] = "0bnrtZ", BYTES[] = "\0\b\n\r\t\x1a";
    const char *letter = byte != 0 ? strchr(LETTERS, byte) : NULL;

    return letter != NULL ? (uint8_t)BYTES[letter - LETTERS] : byte;
}

static void copy_plain(struct reader *r, struct buf *out)
{
    const struct infile_format *f = r->format;
    const uint8_t *text = r->text.data;
    size_t end = r->at;

    while (end < r->text.len && text[end] != f->field_end.data[0] &&
           text[end] != f->line_end.data[0] && text[end] != f->enclose && text[end] != f->escape)
        end++;
    buf_append(out, text + r->at, end - r->at);
    r->at = end;
}

/* Only a quote before a terminator closes a field; any other is data. */
static enum ending read_value(struct reader *r, bool enclosed, struct buf *out, bool *has_null_mark)
{
    const struct infile_format *f = r->format;

    for (;;) {
        copy_plain(r, out);
        const int byte = peek(r);
        const size_t at = r->at;

        if (byte < 0)
            return enclosed ? END_UNCLOSED : END_OF_LINE;
        if (take_byte(r, f->escape) && peek(r) >= 0 && (byte != f->enclose || peek(r) == byte)) {
            *has_null_mark |= peek(r) == 'N';
            buf_append_u8(out, unescape(r->text.data[r->at++]));
            continue;
        }
        r->at = at;
        if (!enclosed || take_byte(r, f->enclose)) {
            if (enclosed && take_byte(r, f->enclose)) {
                buf_append_u8(out, (uint8_t)byte);
                continue;
            }
            if (take_line_end(r))
                return END_OF_LINE;
            if (take_text(r, f->field_end))
                return END_OF_FIELD;
        }
        buf_append_u8(out, (uint8_t)byte);
        r->at = at + 1;
    }
}

/* Returns the number of fields, or 0 if the last is not closed. */
static size_t read_fields(struct infile *file, struct reader *r)
{
    struct buf *values = &file->values;

    buf_clear(values);
    buf_clear(&file->fields);
    for (size_t count = 1;; count++) {
        const bool enclosed = take_byte(r, r->format->enclose);
        struct field field = {.begin = values->len};
        const enum ending ending = read_value(r, enclosed, values, &field.is_null);
        const size_t len = values->len - field.begin;

        field.end = values->len;
        field.is_null =
            (field.is_null && len == 1) || (!enclosed && r->format->enclose >= 0 && len == 4 &&
                                            memcmp(values->data + field.begin, "NULL", 4) == 0);
        if (count <= file->field_count)
            buf_append(&file->fields, &field, sizeof field);
        if (ending == END_UNCLOSED)
            return 0;
        if (ending == END_OF_LINE) /* the last field may have a terminator, too */
            return count - (count == file->field_count + 1 && len == 0 && !enclosed);
    }
}

static void skip_line(struct reader *r)
{
    const struct infile_format *f = r->format;

    while (!take_line_end(r))
        if (f->escape == f->enclose || !take_byte(r, f->escape) || peek(r) >= 0)
            r->at++;
}

/* Skips to the first field. Returns false if the line has none. */
static bool begin_row(const struct infile *file, struct reader *r)
{
    if (file->line < r->format->skip_lines) {
        skip_line(r);
        return false;
    }
    while (!take_text(r, r->format->line_start)) {
        if (take_line_end(r))
            return false;
        r->at++;
    }
    return file->field_count == 1 || !take_line_end(r);
}

static bool flush(struct infile *file)
{
    const bool more =
        file->ctx->err == 0 &&
        (file->batch.rows == 0 || file->rows(file->data, file->batch.columns, file->batch.rows));

    row_buffer_clear(&file->batch);
    return more;
}

static bool add_row(struct infile *file, size_t count)
{
    const struct field *fields = (const void *)file->fields.data;
    struct sql_context *ctx = file->ctx;
    struct tg_errmsg reason;

    if (!sql_check(ctx, file->values.err) || !sql_check(ctx, file->fields.err))
        return false;
    if (count != file->field_count) {
        if (count == 0)
            tg_fail(&reason, 0, "line %" PRIu64 " has an enclosed field that is not closed",
                    file->line);
        else
            tg_fail(&reason, 0,
                    "line %" PRIu64
                    " has %zu fields instead of %u; check FIELDS and LINES, or list the columns",
                    file->line, count, file->field_count);
        return file->reject(file->data, reason.text);
    }
    for (uint32_t i = 0; i < count && ctx->err == 0; i++) {
        struct vector *column = &file->batch.columns[i];

        sql_check(ctx, fields[i].is_null
                           ? vector_append_null(column)
                           : vector_append_bytes(column, file->values.data + fields[i].begin,
                                                 fields[i].end - fields[i].begin));
    }
    return ++file->batch.rows < KNOB(SQL_BATCH_ROWS) ? ctx->err == 0 : flush(file);
}

bool infile_add(struct infile *file, struct slice piece)
{
    const bool is_last = piece.len == 0;
    struct sql_context *ctx = file->ctx;
    size_t used = 0;

    while (file->batch.column_count < file->field_count && ctx->err == 0)
        row_buffer_add_column(ctx, &file->batch, (struct column_type){.kind = TYPE_STRING});
    buf_append(&file->unread, piece.data, piece.len);
    if (!sql_check(ctx, file->unread.err) || !sql_check(ctx, buf_reserve(&file->values, 1)))
        return false;
    if (!is_last && file->unread.len < file->retry_bytes)
        return true;
    while (used < file->unread.len) {
        struct reader r = {.format = file->format, .text = buf_slice(&file->unread), .at = used};

        if (file->line == 0)
            take_text(&r, slice_str("\xef\xbb\xbf"));
        const bool is_row = begin_row(file, &r);
        const size_t count = is_row ? read_fields(file, &r) : 0;
        if (r.saw_end && !is_last)
            break;
        used = r.at;
        file->line++;
        if (is_row && !add_row(file, count))
            return false;
    }
    buf_consume(&file->unread, used);
    /* Doubling keeps the work linear, however small the pieces are. */
    file->retry_bytes = MIN(2 * file->unread.len, INFILE_LINE_BYTES_MAX + 1);
    if (file->unread.len > INFILE_LINE_BYTES_MAX)
        sql_fail(ctx, TG_DATA_QUALITY,
                 "line %" PRIu64
                 " is longer than %d bytes; check LINES TERMINATED BY and ENCLOSED BY",
                 file->line + 1, INFILE_LINE_BYTES_MAX);
    return flush(file);
}

void infile_close(struct infile *file)
{
    buf_close(&file->unread);
    buf_close(&file->values);
    buf_close(&file->fields);
    row_buffer_close(&file->batch);
}
