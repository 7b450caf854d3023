/* SPDX-License-Identifier: Apache-2.0 */
/* Formats a few rows at a time, column by column, so that the type is examined once for all of them.
 * Each row is written without bounds checks into space for its worst case; the rows are then moved
 * together. Every value is followed by a comma, and the last comma is replaced. */
#include "formats/result/result_writer.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/json.h"
#include "common/types/packed_text.h"
#include "common/types/type_binary.h"
#include "common/types/type_print.h"

enum {
    TILE_ROWS = 32,
    TILE_BYTES = 128 * 1024, /* reserved for them, unless one row needs more... */
    WIDE_TILE_ROWS = 16, /* ...or this many with short strings; fewer would not share the work */
    COPY_BYTES = 16,     /* copies may overrun source and destination by this much */
    JSON_GROWTH_MAX = 6, /* a byte as \u00XX */
    NESTED_GROWTH = 4,   /* of a packed value when it is printed, seldom exceeded */
    CSV_GROWTH_MAX = 2   /* a quote doubled, or a byte in hexadecimal */
};

struct result_slot {
    struct column_type type;
    bool is_real;  /* may be inf or nan */
    bool is_bare;  /* JSON: without quotes */
    bool is_json;  /* the value is JSON text */
    uint8_t *lead; /* JSON: key and colon, padded by COPY_BYTES */
    size_t lead_len;
    bool is_nested;
    struct vector texts; /* if is_nested: those of the current tile */
};

/* ---- Lifecycle ---- */

static int make_lead(struct result_slot *slot, const char *name)
{
    static const uint8_t padding[COPY_BYTES];
    struct buf lead = BUF_INIT;

    json_append_cstr(&lead, name);
    buf_append_u8(&lead, ':');
    slot->lead_len = lead.len;
    buf_append(&lead, padding, sizeof padding);
    if (lead.err != 0) {
        buf_close(&lead);
        return TG_NOMEM;
    }
    slot->lead = lead.data;
    return 0;
}

int result_writer_open(struct result_writer *writer, enum result_format format,
                       const struct result_column *columns, uint32_t column_count)
{
    memset(writer, 0, sizeof *writer);
    writer->format = format;
    writer->columns = columns;
    writer->slots = tg_must_calloc((size_t)column_count + 1, sizeof *writer->slots);
    writer->column_count = column_count;
    writer->row_bytes = COPY_BYTES;
    for (uint32_t i = 0; i < column_count; i++) {
        struct result_slot *slot = &writer->slots[i];
        struct column_type type = columns[i].type;

        slot->type = type;
        slot->is_real = type.kind == TYPE_FLOAT || type.kind == TYPE_DOUBLE;
        slot->is_bare = type_json_is_bare(type);
        slot->is_json = type_is_document(type);
        slot->is_nested = type_is_nested(type);
        vector_init(&slot->texts, type);
        writer->has_nested |= slot->is_nested;
        if (format == RESULT_JSON_LINES && make_lead(slot, columns[i].name) != 0) {
            result_writer_close(writer);
            return TG_NOMEM;
        }
        writer->row_bytes += slot->lead_len + COPY_BYTES + TYPE_TEXT_MAX;
    }
    return 0;
}

void result_writer_close(struct result_writer *writer)
{
    for (uint32_t i = 0; i < writer->column_count; i++) {
        free(writer->slots[i].lead);
        vector_close(&writer->slots[i].texts);
    }
    free(writer->slots);
    memset(writer, 0, sizeof *writer);
}

/* ---- Strings ---- */

typedef int8_t byte_lanes __attribute__((vector_size(COPY_BYTES)));

/* These set the lanes whose bytes may need escaping. */
static inline byte_lanes mark_csv(byte_lanes bytes)
{
    return (bytes == ',') | (bytes == '"') | (bytes == '\n') | (bytes == '\r');
}

static inline byte_lanes mark_json(byte_lanes bytes)
{
    return (bytes < ' ') | (bytes == '"') | (bytes == '\\'); /* non-ASCII bytes are negative */
}

/* Fast path: copies a value and reports whether it needs no escaping. May overrun by COPY_BYTES. */
static inline bool copy_plain(uint8_t *to, struct slice value, byte_lanes (*mark)(byte_lanes))
{
    const byte_lanes indexes = {0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15};
    byte_lanes marks = {0};
    uint64_t halves[2];

    for (size_t at = 0; at < value.len; at += COPY_BYTES) {
        int8_t left = (int8_t)MIN(value.len - at, COPY_BYTES);
        byte_lanes bytes;

        memcpy(&bytes, value.data + at, COPY_BYTES);
        memcpy(to + at, &bytes, COPY_BYTES);
        marks |= mark(bytes) & (indexes < left);
    }
    memcpy(halves, &marks, sizeof halves);
    return (halves[0] | halves[1]) == 0;
}

static inline uint8_t *put_bytes(uint8_t *to, const uint8_t *from, size_t len)
{
    if (len > 0)
        memcpy(to, from, len);
    return to + len;
}

/* Copies a key prefix. May overrun by COPY_BYTES. */
static inline uint8_t *put_lead(uint8_t *to, const struct result_slot *slot)
{
    for (size_t at = 0; at < slot->lead_len; at += COPY_BYTES)
        memcpy(to + at, slot->lead + at, COPY_BYTES);
    return to + slot->lead_len;
}

/* Copies a JSON value verbatim. Newlines can occur only between tokens, and become spaces to keep
 * the row on one line. */
static uint8_t *put_document(uint8_t *to, struct slice bytes)
{
    for (size_t i = 0; i < bytes.len; i++)
        to[i] = bytes.data[i] == '\n' || bytes.data[i] == '\r' ? ' ' : bytes.data[i];
    return to + bytes.len;
}

/* Slow path for strings that need escaping. The space is already reserved. */
static uint8_t *put_escaped(uint8_t *to, struct slice bytes, struct buf *out)
{
    const uint8_t *reserved = out->data;

    out->len = (size_t)(to - out->data);
    json_append_string(out, bytes);
    TG_CHECK(out->data == reserved);
    return out->data + out->len;
}

static inline uint8_t *json_bytes(uint8_t *to, const struct result_slot *slot, struct slice bytes,
                                  struct buf *out)
{
    if (slot->is_json && bytes.len > 0)
        return put_document(to, bytes);
    *to = '"';
    if (slot->type.kind == TYPE_VARBINARY)
        to = binary_print(bytes, to + 1);
    else if (copy_plain(to + 1, bytes, mark_json))
        to += 1 + bytes.len;
    else
        return put_escaped(to, bytes, out);
    *to = '"';
    return to + 1;
}

static uint8_t *put_quoted(uint8_t *to, struct slice bytes)
{
    *to++ = '"';
    for (size_t i = 0; i < bytes.len; i++) {
        if (bytes.data[i] == '"')
            *to++ = '"';
        *to++ = bytes.data[i];
    }
    *to++ = '"';
    return to;
}

/* Unquoted at the start of a file, U+FEFF would be dropped as a byte order mark. */
static inline bool starts_with_bom(struct slice bytes)
{
    return bytes.data[0] == 0xEF && bytes.len >= 3 && memcmp(bytes.data + 1, "\xBB\xBF", 2) == 0;
}

static inline uint8_t *csv_bytes(uint8_t *to, struct slice bytes)
{
    if (!copy_plain(to, bytes, mark_csv) || bytes.len == 0 || starts_with_bom(bytes) ||
        (bytes.len == 2 && memcmp(bytes.data, "\\N", 2) == 0))
        return put_quoted(to, bytes);
    return to + bytes.len;
}

/* ---- Rows ---- */

/* Rows [begin, begin + count), and where each continues. */
struct tile {
    uint32_t begin, count;
    uint8_t *to[TILE_ROWS];
};

static inline uint8_t *put_comma(uint8_t *to)
{
    *to = ',';
    return to + 1;
}

static void csv_column(const struct result_slot *slot, const struct vector *shared,
                       struct tile *restrict tile)
{
    const struct vector vector = *shared; /* the output could alias it */
    uint8_t *starts[TILE_ROWS];

    if (vector.has_nulls)
        memcpy(starts, tile->to, tile->count * sizeof *starts);
    if (vector.width > 0)
        type_print_column(slot->type, vector_fixed(&vector, tile->begin), tile->count, ',',
                          tile->to);
    const bool is_binary = vector.width == 0 && slot->type.kind == TYPE_VARBINARY;
    for (uint32_t i = 0; is_binary && i < tile->count; i++)
        tile->to[i] = put_comma(binary_print(vector_bytes(&vector, tile->begin + i), tile->to[i]));
    for (uint32_t i = 0; vector.width == 0 && !is_binary && i < tile->count; i++)
        tile->to[i] = put_comma(csv_bytes(tile->to[i], vector_bytes(&vector, tile->begin + i)));
    for (uint32_t i = 0; vector.has_nulls && i < tile->count; i++)
        if (vector_is_null(&vector, tile->begin + i))
            tile->to[i] = put_bytes(starts[i], (const uint8_t *)"\\N,", 3);
}

/* Quotes inf and nan, which do not end in a digit. The value is followed by a comma. */
static uint8_t *quote_special(uint8_t *start, uint8_t *end)
{
    if (end[-2] >= '0' && end[-2] <= '9')
        return end;
    memmove(start + 1, start, (size_t)(end - start));
    *start = *end = '"';
    return put_comma(end + 1);
}

static void json_column(const struct result_slot *slot, const struct vector *vector,
                        struct tile *restrict tile, struct buf *out)
{
    const bool quoted = vector->width > 0 && !slot->is_bare;
    uint8_t *starts[TILE_ROWS];

    for (uint32_t i = 0; i < tile->count; i++) {
        starts[i] = put_lead(tile->to[i], slot);
        *starts[i] = '"';
        tile->to[i] = starts[i] + quoted;
    }
    if (vector->width > 0)
        type_print_column(slot->type, vector_fixed(vector, tile->begin), tile->count,
                          quoted ? '"' : ',', tile->to);
    if (slot->is_bare && !slot->is_real && !vector->has_nulls && vector->width > 0)
        return;
    for (uint32_t i = 0; i < tile->count; i++) {
        if (vector_is_null(vector, tile->begin + i))
            tile->to[i] = put_bytes(starts[i], (const uint8_t *)"null,", 5);
        else if (vector->width == 0)
            tile->to[i] =
                put_comma(json_bytes(starts[i], slot, vector_bytes(vector, tile->begin + i), out));
        else if (quoted)
            tile->to[i] = put_comma(tile->to[i]);
        else if (slot->is_real)
            tile->to[i] = quote_special(starts[i], tile->to[i]);
    }
}

/* The values of a column of the tile, from row `begin` on. */
struct source {
    const struct vector *vector;
    uint32_t begin;
};

static struct source source_of(const struct result_slot *slot, const struct vector *vector,
                               uint32_t begin)
{
    return slot->texts.rows > 0 ? (struct source){&slot->texts, 0} : (struct source){vector, begin};
}

/* Returns an upper bound on the formatted size of each row of the tile. Until the nested values have been
 * printed, it is an estimate. */
static size_t max_row_bytes(const struct result_writer *writer, const struct vector *vectors,
                            const struct tile *tile)
{
    size_t growth = writer->format == RESULT_JSON_LINES ? JSON_GROWTH_MAX : CSV_GROWTH_MAX;
    size_t needed = writer->row_bytes;

    for (uint32_t c = 0; c < writer->column_count; c++) {
        const struct result_slot *slot = &writer->slots[c];
        const struct source from = source_of(slot, &vectors[c], tile->begin);
        size_t longest = 0;

        for (uint32_t i = 0; vectors[c].width == 0 && i < tile->count; i++)
            longest = MAX(longest, vector_bytes(from.vector, from.begin + i).len);
        needed += longest * growth * (slot->is_nested && slot->texts.rows == 0 ? NESTED_GROWTH : 1);
    }
    return needed;
}

/* Shortens the tile to fit its limit. Returns the space that each row needs, with `prefix_len` more. */
static size_t fit_tile(const struct result_writer *writer, const struct vector *vectors,
                       size_t prefix_len, struct tile *tile)
{
    const size_t stride = prefix_len + max_row_bytes(writer, vectors, tile);
    const size_t limit = MAX(TILE_BYTES, WIDE_TILE_ROWS * writer->row_bytes);

    if (tile->count * stride > limit)
        tile->count = (uint32_t)MAX(limit / stride, 1);
    return stride;
}

/* Prints the nested values of the rows that are likely to fit the tile, and removes the other rows. */
static int print_nested(struct result_writer *writer, const struct vector *vectors,
                        struct tile *tile)
{
    int err = 0;

    for (uint32_t c = 0; c < writer->column_count; c++)
        vector_clear(&writer->slots[c].texts);
    fit_tile(writer, vectors, 0, tile);
    for (uint32_t c = 0; c < writer->column_count && err == 0; c++)
        if (writer->slots[c].is_nested)
            err = packed_print_rows(&vectors[c], tile->begin, tile->count, &writer->slots[c].texts);
    return err;
}

void result_writer_header(const struct result_writer *writer, const char *prefix, struct buf *out)
{
    if (writer->format != RESULT_CSV_WITH_NAMES)
        return;
    buf_append_str(out, prefix);
    for (uint32_t i = 0; i < writer->column_count; i++) {
        uint8_t name[NAME_BYTES + COPY_BYTES] = {0}, field[CSV_GROWTH_MAX * sizeof name];
        size_t len = strnlen(writer->columns[i].name, NAME_BYTES);

        memcpy(name, writer->columns[i].name, len);
        buf_append(out, field, (size_t)(csv_bytes(field, slice_of(name, len)) - field));
        buf_append_u8(out, i + 1 < writer->column_count ? ',' : '\n');
    }
}

uint32_t result_writer_rows(struct result_writer *writer, const struct vector *vectors,
                            uint32_t begin, uint32_t end, const struct result_prefix *prefix,
                            struct buf *out)
{
    const bool json = writer->format == RESULT_JSON_LINES;
    const char *text = prefix == NULL ? "" : json ? prefix->json : prefix->csv;
    const size_t len = strlen(text);
    struct tile tile = {.begin = begin, .count = MIN(end - begin, TILE_ROWS)};

    if (writer->has_nested && out->err == 0)
        out->err = print_nested(writer, vectors, &tile);
    if (out->err != 0)
        return tile.count;
    const size_t stride = fit_tile(writer, vectors, len, &tile);

    if (buf_reserve(out, tile.count * stride) != 0)
        return tile.count;
    uint8_t *const first = out->data + out->len;
    for (uint32_t i = 0; i < tile.count; i++) {
        first[i * stride] = '{';
        tile.to[i] = put_bytes(first + i * stride + json, (const uint8_t *)text, len);
    }
    for (uint32_t c = 0; c < writer->column_count; c++) {
        const struct source from = source_of(&writer->slots[c], &vectors[c], begin);

        tile.begin = from.begin;
        if (json)
            json_column(&writer->slots[c], from.vector, &tile, out);
        else
            csv_column(&writer->slots[c], from.vector, &tile);
    }
    uint8_t *to = first;
    for (uint32_t i = 0; i < tile.count; i++) {
        size_t bytes = (size_t)(tile.to[i] - (first + i * stride)) - (writer->column_count > 0);

        to = (uint8_t *)memmove(to, first + i * stride, bytes) + bytes;
        *to = '}';
        to += json;
        *to++ = '\n';
    }
    out->len = (size_t)(to - out->data);
    return tile.count;
}

void result_writer_row(struct result_writer *writer, const struct vector *vectors, uint32_t row,
                       const struct result_prefix *prefix, struct buf *out)
{
    result_writer_rows(writer, vectors, row, row + 1, prefix, out);
}
