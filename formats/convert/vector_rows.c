/* SPDX-License-Identifier: Apache-2.0 */
/* A body is a sequence of pieces:
 *
 *   u32 bytes of the piece, u16 rows
 *   for each column: its kind, plus HAS_NULLS; for a DECIMAL or DATETIME also its precision and scale
 *   for each column: a flag for each row if it HAS_NULLS, and then the values, of which NULLs are zero or empty.
 *     Strings are preceded by all their lengths, each in a byte, or as LONG_LENGTH and a u32.
 *
 * INSERT ... VALUES writes a piece for each row, so a piece has little overhead, and the reader joins small ones. */
#include "formats/convert/vector_rows.h"

#include <sys/param.h>

#include "common/base/calendar.h"
#include "common/base/check.h"
#include "common/base/endian.h"
#include "common/base/memory_account.h"
#include "common/base/utf8.h"
#include "common/types/packed.h"
#include "common/types/packed_columns.h"
#include "common/types/packed_text.h"
#include "common/types/type_binary.h"
#include "common/types/type_fast.h"
#include "common/types/type_widen.h"
#include "formats/arrow/arrow_column.h"
#include "formats/convert/binary_field.h"

enum { HEADER_BYTES = 6, HAS_NULLS = 0x80, LONG_LENGTH = 0xFF };
enum { PIECE_ROWS = 1024, PIECE_BYTES = 256 * 1024, BATCH_FIELDS = 16384, TEXT_SLACK = 64 };

static bool has_scale(uint8_t kind)
{
    return kind == TYPE_DECIMAL || kind == TYPE_DATETIME;
}

/* Those of a string column. */
static struct slice bytes_of_rows(const struct vector *v, uint32_t begin, uint32_t rows)
{
    const uint8_t *first = vector_bytes(v, begin).data;

    return slice_of(first, (size_t)(v->bytes + v->ends[begin + rows - 1] - first));
}

/* ---- Writing ---- */

static size_t value_bytes(const struct vector *columns, uint32_t count, uint32_t begin,
                          uint32_t rows)
{
    size_t bytes = 0;

    for (const struct vector *v = columns; v < columns + count; v++)
        bytes += v->width > 0 ? (size_t)rows * v->width : bytes_of_rows(v, begin, rows).len;
    return bytes;
}

static uint8_t *write_fixed(const struct vector *v, uint32_t begin, uint32_t rows, uint8_t *to)
{
    memcpy(to, vector_fixed(v, begin), (size_t)rows * v->width);
    for (uint32_t i = 0; v->has_nulls && i < rows; i++)
        if (v->nulls[begin + i] != 0)
            memset(to + (size_t)i * v->width, 0, v->width);
    return to + (size_t)rows * v->width;
}

/* The result of an expression may have bytes in a NULL. */
static uint8_t *write_strings(const struct vector *shared, uint32_t begin, uint32_t rows,
                              uint8_t *to)
{
    const struct vector v = *shared; /* the output could alias it */
    const struct slice all = bytes_of_rows(&v, begin, rows);
    size_t total = 0;

    for (uint32_t row = begin; row < begin + rows; row++) {
        const size_t len = vector_is_null(&v, row) ? 0 : vector_bytes(&v, row).len;

        total += len;
        *to++ = (uint8_t)MIN(len, LONG_LENGTH);
        if (len >= LONG_LENGTH) {
            store_u32le(to, (uint32_t)len);
            to += sizeof(uint32_t);
        }
    }
    if (total == all.len)
        return total > 0 ? mempcpy(to, all.data, total) : to;
    for (uint32_t row = begin; row < begin + rows; row++)
        if (!vector_is_null(&v, row))
            to = mempcpy(to, vector_bytes(&v, row).data, vector_bytes(&v, row).len);
    return to;
}

/* With a separator after each value. */
static size_t least_text_bytes(const struct vector *v, uint32_t begin, uint32_t rows)
{
    const size_t growth = type_is_nested(v->type) ? PACKED_GROWTH_MAX : 1;

    return rows + (v->width > 0 ? rows : bytes_of_rows(v, begin, rows).len / growth);
}

uint32_t vector_rows_write(const struct vector *columns, uint32_t column_count, uint32_t begin,
                           uint32_t end, struct buf *body, size_t *text_bytes)
{
    const size_t type_bytes = 3, row_bytes = 2 + sizeof(uint32_t); /* at most, besides the value */
    uint32_t rows = MIN(end - begin, PIECE_ROWS);
    size_t bytes;

    while ((bytes = value_bytes(columns, column_count, begin, rows)) > PIECE_BYTES && rows > 1)
        rows /= 2;
    bytes += HEADER_BYTES + column_count * (type_bytes + rows * row_bytes);
    if (bytes > UINT32_MAX)
        body->err = TG_TOO_LARGE;
    if (body->err != 0 || buf_reserve(body, bytes) != 0)
        return rows;
    uint8_t *const piece = body->data + body->len, *to = piece + HEADER_BYTES;

    for (const struct vector *v = columns; v < columns + column_count; v++) {
        *to++ = v->type.kind | (v->has_nulls ? HAS_NULLS : 0);
        if (has_scale(v->type.kind)) {
            *to++ = v->type.precision;
            *to++ = v->type.scale;
        }
    }
    for (const struct vector *v = columns; v < columns + column_count; v++) {
        for (uint32_t i = 0; v->has_nulls && i < rows; i++)
            *to++ = v->nulls[begin + i] != 0;
        to = (v->width > 0 ? write_fixed : write_strings)(v, begin, rows, to);
        *text_bytes += least_text_bytes(v, begin, rows);
    }
    store_u32le(piece, (uint32_t)(to - piece));
    store_u16le(piece + sizeof(uint32_t), (uint16_t)rows);
    body->len += (size_t)(to - piece);
    return rows;
}

static uint32_t rows_of(const uint8_t *piece)
{
    return load_u16le(piece + sizeof(uint32_t));
}

uint64_t vector_rows_count(struct slice body)
{
    uint64_t rows = 0;

    for (size_t at = 0; at + HEADER_BYTES <= body.len; at += load_u32le(body.data + at))
        rows += rows_of(body.data + at);
    return rows;
}

/* ---- The reader ---- */

struct column {
    struct vector given; /* from the pieces that were read last */
    bool is_printed;     /* those had several types, so `given` has their text */
    struct column_type piece_type;
    bool piece_has_nulls;
    bool is_binary;              /* strings keep their bytes, so the target decides what they are */
    bool may_copy;               /* see field_rows.values */
    struct vector copied;        /* all zero unless may_copy */
    struct packed_column nested; /* scratch; all zero unless `copied` is of a nested type */
};

struct vector_rows {
    uint32_t column_count, batch_rows;
    size_t chunk_bytes;
    struct buf input;
    size_t input_at; /* of the next piece */

    uint32_t given_rows;
    uint32_t row, first_row; /* of those: the next one, and the first of the last batch */
    bool has_bad_text;       /* some string among them is not UTF-8 */

    const struct vector **values;
    struct buf text, literals;
    uint32_t *begins, *ends;
    struct field_bad bad; /* ends the batch */
    struct buf bad_line;
    struct column columns[];
};

int vector_rows_open(const struct row_mapping *mapping, const struct load_options *options,
                     size_t chunk_bytes, struct vector_rows **reader)
{
    const uint32_t count = mapping->field_count;
    struct vector_rows *r = *reader = tg_must_calloc(1, sizeof *r + count * sizeof *r->columns);

    TG_CHECK(count <= BATCH_FIELDS);
    r->column_count = count;
    r->chunk_bytes = chunk_bytes;
    /* Each value takes a byte at least, so a small body needs only small arrays. */
    r->batch_rows = (uint32_t)MIN(MIN(row_mapping_batch_rows(mapping, options), PIECE_ROWS),
                                  MAX(MIN(BATCH_FIELDS, chunk_bytes) / count, 1));
    for (uint32_t i = 0; i < count; i++) {
        const struct row_target *target = row_mapping_only_reader(mapping, i);

        r->columns[i].is_binary = binary_field_is_stored(mapping, i);
        r->columns[i].may_copy = target != NULL;
        if (target != NULL)
            vector_init(&r->columns[i].copied, target->type);
        if (target != NULL && target->tree != NULL &&
            packed_column_open(&r->columns[i].nested, target->tree) != 0)
            return TG_NOMEM;
    }
    r->values = tg_must_calloc(count, sizeof *r->values);
    r->begins = memory_calloc((size_t)r->batch_rows * count * sizeof *r->begins);
    r->ends = memory_calloc((size_t)r->batch_rows * count * sizeof *r->ends);
    return r->begins != NULL && r->ends != NULL ? 0 : TG_NOMEM;
}

void vector_rows_close(struct vector_rows *r)
{
    if (r == NULL)
        return;
    for (struct column *c = r->columns; c < r->columns + r->column_count; c++) {
        if (c->given.type.kind != 0)
            vector_close(&c->given);
        if (c->may_copy)
            vector_close(&c->copied);
        packed_column_close(&c->nested);
    }
    buf_close(&r->input);
    buf_close(&r->text);
    buf_close(&r->literals);
    buf_close(&r->bad_line);
    memory_free(r->begins);
    memory_free(r->ends);
    free(r->values);
    free(r);
}

size_t vector_rows_memory(const struct vector_rows *r)
{
    size_t bytes = r->input.capacity + r->text.capacity + r->bad_line.capacity;

    for (const struct column *c = r->columns; c < r->columns + r->column_count; c++)
        bytes +=
            vector_memory(&c->given) + vector_memory(&c->copied) + packed_column_memory(&c->nested);
    return bytes;
}

int vector_rows_buffer(struct vector_rows *r, uint8_t **at, size_t *len)
{
    if (r->input_at > 0)
        buf_consume(&r->input, r->input_at);
    r->input_at = 0;
    if (buf_reserve(&r->input, r->chunk_bytes) != 0)
        return TG_NOMEM;
    *at = r->input.data + r->input.len;
    *len = r->chunk_bytes;
    return 0;
}

void vector_rows_filled(struct vector_rows *r, size_t n)
{
    r->input.len += n;
}

/* ---- Printing values ---- */

static void print_nested(const struct column *c, struct slice value, struct buf *out)
{
    struct buf text = BUF_INIT;

    packed_print(value, c->is_binary ? &text : out);
    if (c->is_binary && out->err == 0 && (out->err = text.err) == 0)
        binary_append_text(buf_slice(&text), out);
    buf_close(&text);
}

/* Prints a value of the column that is not NULL. */
static void print_typed(const struct column *c, const struct vector *v, uint32_t row,
                        struct buf *out)
{
    if (type_is_nested(v->type))
        print_nested(c, vector_bytes(v, row), out);
    else if (v->width == 0 && c->is_binary)
        binary_append_text(vector_bytes(v, row), out);
    else if (v->width == 0)
        buf_append(out, vector_bytes(v, row).data, vector_bytes(v, row).len);
    else if (buf_reserve(out, TYPE_TEXT_MAX) == 0)
        out->len += type_print(v->type, vector_fixed(v, row), (char *)out->data + out->len);
}

static void print_value(const struct column *c, uint32_t row, struct buf *out)
{
    if (vector_is_null(&c->given, row))
        buf_append_str(out, "\\N");
    else if (c->is_printed)
        buf_append(out, vector_bytes(&c->given, row).data, vector_bytes(&c->given, row).len);
    else
        print_typed(c, &c->given, row, out);
}

/* Appends the text of each value of `from` to `texts`. */
static int print_all(const struct column *c, const struct vector *from, struct vector *texts)
{
    struct buf text = BUF_INIT;
    int err = 0;

    for (uint32_t row = 0; err == 0 && row < from->rows; row++) {
        if (vector_is_null(from, row)) {
            err = vector_append_null(texts);
            continue;
        }
        buf_clear(&text);
        print_typed(c, from, row, &text);
        err = text.err != 0 ? text.err : vector_append_bytes(texts, text.data, text.len);
    }
    buf_close(&text);
    return err;
}

/* ---- Reading pieces ---- */

/* Notes the types of a piece, and returns what follows them. */
static const uint8_t *read_types(struct vector_rows *r, const uint8_t *from)
{
    for (struct column *c = r->columns; c < r->columns + r->column_count; c++) {
        c->piece_type = (struct column_type){.kind = *from & (HAS_NULLS - 1)};
        c->piece_has_nulls = (*from++ & HAS_NULLS) != 0;
        if (has_scale(c->piece_type.kind)) {
            c->piece_type.precision = *from++;
            c->piece_type.scale = *from++;
        }
    }
    return from;
}

/* Appends the column's rows of a piece to a vector of their type, and advances *from. */
static int read_values(const struct column *c, uint32_t rows, const uint8_t **from,
                       struct vector *v)
{
    const uint8_t *at = *from;

    if (vector_reserve(v, rows, 0) != 0 || (c->piece_has_nulls && vector_use_nulls(v) != 0))
        return TG_NOMEM;
    if (c->piece_has_nulls) {
        memcpy(v->nulls + v->rows, at, rows);
        at += rows;
    } else if (v->has_nulls) {
        memset(v->nulls + v->rows, 0, rows);
    }
    size_t bytes = (size_t)rows * v->width;

    if (v->width > 0) {
        memcpy(v->fixed + (size_t)v->rows * v->width, at, bytes);
    } else {
        uint32_t *ends = v->ends + v->rows;

        for (size_t i = 0, start = v->bytes_len; i < rows; i++) {
            const bool is_long = *at == LONG_LENGTH;

            bytes += is_long ? load_u32le(at + 1) : *at;
            at += is_long ? 1 + sizeof(uint32_t) : 1;
            ends[i] = (uint32_t)(start + bytes);
        }
        if (vector_reserve(v, rows, bytes) != 0)
            return TG_NOMEM;
        memcpy(v->bytes + v->bytes_len, at, bytes);
        v->bytes_len += bytes;
    }
    v->rows += rows;
    *from = at + bytes;
    return 0;
}

/* Replaces the given values with their text. */
static int print_given(struct column *c)
{
    struct vector typed = c->given;

    vector_init(&c->given, (struct column_type){.kind = TYPE_STRING});
    c->is_printed = true;
    const int err = print_all(c, &typed, &c->given);
    vector_close(&typed);
    return err;
}

/* Each row of INSERT ... VALUES has its own types. Such rows must still share a batch, which is faster, and lets
 * the load see all their AUTO_INCREMENT keys before it generates any. */
static int read_column(struct column *c, uint32_t rows, const uint8_t **from)
{
    struct vector piece;

    if (c->given.rows == 0 && !type_equal(c->piece_type, c->given.type)) {
        if (c->given.type.kind != 0)
            vector_close(&c->given);
        vector_init(&c->given, c->piece_type);
    }
    if (!c->is_printed && type_equal(c->piece_type, c->given.type))
        return read_values(c, rows, from, &c->given);
    vector_init(&piece, c->piece_type);
    int err = c->is_printed ? 0 : print_given(c);

    if (err == 0)
        err = read_values(c, rows, from, &piece);
    if (err == 0)
        err = print_all(c, &piece, &c->given);
    vector_close(&piece);
    return err;
}

static bool holds_text(const struct column *c)
{
    return c->given.width == 0 && !c->is_binary && !type_is_nested(c->given.type);
}

/* Replaces the given rows with those of one piece, or of several small ones. There may be none. */
static int read_pieces(struct vector_rows *r)
{
    const size_t start = r->input_at;

    r->row = r->given_rows = 0;
    for (uint32_t i = 0; i < r->column_count; i++) {
        vector_clear(&r->columns[i].given);
        r->columns[i].is_printed = false;
    }
    while (r->input.len - r->input_at >= HEADER_BYTES && r->input_at - start < PIECE_BYTES) {
        const uint8_t *piece = r->input.data + r->input_at;
        const uint32_t bytes = load_u32le(piece), rows = rows_of(piece);

        if (bytes > r->input.len - r->input_at ||
            (r->given_rows > 0 && r->given_rows + rows > r->batch_rows))
            break;
        const uint8_t *from = read_types(r, piece + HEADER_BYTES);

        for (uint32_t i = 0; i < r->column_count; i++)
            if (read_column(&r->columns[i], rows, &from) != 0)
                return TG_NOMEM;
        TG_CHECK(from == piece + bytes);
        r->input_at += bytes;
        r->given_rows += rows;
    }
    r->has_bad_text = false;
    for (const struct column *c = r->columns; c < r->columns + r->column_count; c++)
        r->has_bad_text |= r->given_rows > 0 && holds_text(c) &&
                           !utf8_valid_parts(c->given.bytes, 0, c->given.ends, c->given.rows);
    return 0;
}

/* ---- Values that need no text. An expression's result need not keep to its type, so all are checked. ---- */

static bool copy_strings(struct column *c, uint32_t row, uint32_t rows)
{
    const struct column_type type = c->copied.type;
    const size_t limit = type.kind == TYPE_STRING ? STRING_BYTES_MAX : type.length;

    if (c->copied.width > 0 || type_is_document(type))
        return false;
    if (bytes_of_rows(&c->given, row, rows).len > limit)
        for (uint32_t i = row; i < row + rows; i++)
            if (vector_bytes(&c->given, i).len > limit)
                return false;
    return vector_append_range(&c->copied, &c->given, row, rows) == 0;
}

/* Splitting succeeds only if the values have the column's type. */
static bool copy_nested(struct column *c, uint32_t row, uint32_t rows)
{
    struct packed_split split = {0};

    if (!type_is_nested(c->copied.type))
        return false;
    packed_column_clear(&c->nested);
    for (uint32_t i = row; i < row + rows; i++) {
        const struct slice value = vector_bytes(&c->given, i);

        if (!vector_is_null(&c->given, i) &&
            (value.len == 0 || packed_split(&split, &c->nested, value) != 0 ||
             packed_check_length(value, PACKED_FULL, STRING_BYTES_MAX) != 0))
            return false;
    }
    return packed_column_fits(&c->nested) &&
           vector_append_range(&c->copied, &c->given, row, rows) == 0;
}

/* Numbers are laid out as in Arrow. Only floats and booleans have another text there. */
static bool copy_numbers(struct column *c, uint32_t row, uint32_t rows)
{
    const struct vector *given = &c->given;
    const bool is_real = given->type.kind == TYPE_FLOAT || given->type.kind == TYPE_DOUBLE;
    const struct arrow_type type = {.kind = is_real ? ARROW_FLOAT : ARROW_NUMBER,
                                    .width = given->width,
                                    .scale = given->type.scale};
    const struct arrow_field field = {
        .type = type, .value_type = type, .length = given->rows, .values = given->fixed};
    size_t string_bytes = 0;

    if ((!type_is_exact_number(given->type) && given->type.kind != c->copied.type.kind) ||
        arrow_column_copy(&field, row, rows, NULL, &string_bytes, &c->copied) != ARROW_COPIED ||
        (given->has_nulls && vector_use_nulls(&c->copied) != 0))
        return false;
    if (given->has_nulls)
        memcpy(c->copied.nulls, given->nulls + row, rows);
    return true;
}

static bool are_valid_times(const struct vector *v, uint32_t row, uint32_t rows, unsigned scale)
{
    const uint64_t day_us = SECONDS_PER_DAY * UINT64_C(1000000);
    const uint64_t unit = TYPE_POW10[DATETIME_SCALE_MAX - MIN(scale, v->type.scale)];

    for (uint32_t i = row; i < row + rows; i++) {
        const int64_t time = v->type.kind == TYPE_DATE
                                 ? type_pack_datetime(((const uint32_t *)v->fixed)[i], 0)
                                 : ((const int64_t *)v->fixed)[i];
        const uint32_t date = type_datetime_date(time), year = date >> 9;
        const uint64_t us = type_datetime_us(time);
        const uint32_t fraction = (uint32_t)(us % 1000000);

        if ((year > 9999 || !fast_day_exists(year, date >> 5 & 15, date & 31) || us >= day_us ||
             (fraction != 0 && unit > 1 && fraction % unit != 0)) &&
            !vector_is_null(v, i))
            return false;
    }
    return true;
}

static bool copy_values(struct column *c, uint32_t row, uint32_t rows)
{
    const struct column_type from = c->given.type, to = c->copied.type;

    vector_clear(&c->copied);
    if (type_is_nested(from))
        return copy_nested(c, row, rows);
    if (type_is_bytes(from))
        return copy_strings(c, row, rows);
    if (from.kind <= TYPE_DECIMAL)
        return copy_numbers(c, row, rows);
    const bool is_time = from.kind == TYPE_DATE || from.kind == TYPE_DATETIME;

    return from.kind == to.kind && (!is_time || are_valid_times(&c->given, row, rows, to.scale)) &&
           vector_append_range(&c->copied, &c->given, row, rows) == 0;
}

/* ---- Text ---- */

static void print_line(const void *reader, uint32_t row, struct buf *out)
{
    const struct vector_rows *r = reader;

    for (uint32_t i = 0; i < r->column_count; i++) {
        buf_append_str(out, i > 0 ? "," : "");
        print_value(&r->columns[i], r->first_row + row, out);
    }
}

static void print_field(struct vector_rows *r, uint32_t field, uint32_t rows)
{
    const struct column *c = &r->columns[field];
    const bool is_text = holds_text(c) && !c->given.has_nulls; /* so one copy prints all */
    size_t end = r->text.len;

    if (is_text) {
        const struct slice all = bytes_of_rows(&c->given, r->row, rows);

        buf_append(&r->text, all.data, all.len);
    }
    for (uint32_t row = 0, at = field; row < rows && r->text.err == 0;
         row++, at += r->column_count) {
        const size_t begin = end;

        if (!is_text)
            print_value(c, r->row + row, &r->text);
        end = is_text ? begin + vector_bytes(&c->given, r->row + row).len : r->text.len;
        r->begins[at] = (uint32_t)begin;
        r->ends[at] = (uint32_t)end;
        if (end == begin + 2 && memcmp(r->text.data + begin, "\\N", 2) == 0 &&
            !vector_is_null(&c->given, r->row + row))
            buf_append(&r->literals, &(struct field_literal){row, field},
                       sizeof(struct field_literal));
    }
}

/* ---- Batches ---- */

/* How many of the next `rows` come before the first that is not UTF-8. */
static uint32_t count_valid_rows(const struct vector_rows *r, uint32_t rows)
{
    for (uint32_t row = 0; r->has_bad_text && row < rows; row++) {
        for (const struct column *c = r->columns; c < r->columns + r->column_count; c++) {
            const struct slice text =
                holds_text(c) ? vector_bytes(&c->given, r->row + row) : slice_str("");

            if (!utf8_valid(text.data, text.len))
                return row;
        }
    }
    return rows;
}

static int add_rows(struct vector_rows *r, struct field_rows *batch)
{
    const uint32_t wanted = MIN(r->given_rows - r->row, r->batch_rows);
    const uint32_t rows = batch->rows = count_valid_rows(r, wanted);

    r->first_row = r->row;
    buf_clear(&r->text);
    buf_clear(&r->literals);
    buf_clear(&r->bad_line);
    for (uint32_t i = 0; i < r->column_count && rows > 0; i++) {
        struct column *c = &r->columns[i];

        r->values[i] =
            c->may_copy && !c->is_printed && copy_values(c, r->row, rows) ? &c->copied : NULL;
        if (r->values[i] == NULL)
            print_field(r, i, rows);
    }
    if (rows < wanted) {
        print_line(r, rows, &r->bad_line);
        r->bad = (struct field_bad){
            .kind = FIELD_BAD_UTF8, .line = buf_slice(&r->bad_line), .after = rows};
        batch->bad_count = 1;
    }
    r->row += rows + batch->bad_count;
    if (r->text.len > UINT32_MAX || buf_reserve(&r->text, TEXT_SLACK) != 0 ||
        r->literals.err != 0 || r->bad_line.err != 0)
        return TG_NOMEM;
    memset(r->text.data + r->text.len, 0, TEXT_SLACK);
    batch->text = (const char *)r->text.data;
    batch->literals = (const void *)r->literals.data;
    batch->literal_count = (uint32_t)(r->literals.len / sizeof *batch->literals);
    return 0;
}

int vector_rows_split(struct vector_rows *r, bool final, struct field_rows *batch)
{
    *batch = (struct field_rows){.columns = r->column_count,
                                 .begins = r->begins,
                                 .ends = r->ends,
                                 .values = r->values,
                                 .print_line = print_line,
                                 .reader = r,
                                 .bad = &r->bad};
    int err = r->row == r->given_rows ? read_pieces(r) : 0;

    if (err == 0 && r->given_rows > 0)
        err = add_rows(r, batch);
    batch->done = r->row == r->given_rows && (r->given_rows == 0 || r->input_at == r->input.len);
    TG_CHECK(err != 0 || !final || !batch->done || r->input_at == r->input.len);
    return err;
}
