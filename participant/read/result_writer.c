/* SPDX-License-Identifier: Apache-2.0 */
/* Space for a row's worst case is reserved up front, so values are written without bounds
 * checks. */
#include "participant/read/result_writer.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/json.h"

enum {
    COPY_BYTES = 16,     /* copies may overrun source and destination by this much */
    JSON_GROWTH_MAX = 6, /* a byte as \u00XX */
    CSV_GROWTH_MAX = 2   /* a quote doubled */
};

struct result_slot {
    type_printer *print; /* NULL for variable-length types */
    unsigned scale;
    bool is_real;  /* may be inf or nan */
    bool is_bare;  /* JSON: without quotes */
    bool is_json;  /* the value is JSON text */
    uint8_t *lead; /* JSON: comma, key and colon, padded by COPY_BYTES */
    size_t before;
};

/* ---- Lifecycle ---- */

static int make_lead(struct result_slot *slot, const char *name, bool is_first)
{
    static const uint8_t padding[COPY_BYTES];
    struct buf lead = BUF_INIT;

    if (!is_first)
        buf_append_u8(&lead, ',');
    json_append_cstr(&lead, name);
    buf_append_u8(&lead, ':');
    slot->before = lead.len;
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
    writer->slots = calloc((size_t)column_count + 1, sizeof *writer->slots);
    if (writer->slots == NULL)
        return TG_NOMEM;
    writer->column_count = column_count;
    writer->row_bytes = COPY_BYTES;
    for (uint32_t i = 0; i < column_count; i++) {
        struct result_slot *slot = &writer->slots[i];
        struct column_type type = columns[i].type;

        if (!type_is_bytes(type))
            slot->print = type_printer_of(type);
        slot->scale = type.scale;
        slot->is_real = type.kind == TYPE_FLOAT || type.kind == TYPE_DOUBLE;
        slot->is_bare = type_json_is_bare(type);
        slot->is_json = type_is_document(type);
        if (format == RESULT_JSON && make_lead(slot, columns[i].name, i == 0) != 0) {
            result_writer_close(writer);
            return TG_NOMEM;
        }
        writer->row_bytes += slot->before + COPY_BYTES + TYPE_TEXT_MAX;
    }
    return 0;
}

void result_writer_close(struct result_writer *writer)
{
    for (uint32_t i = 0; i < writer->column_count; i++)
        free(writer->slots[i].lead);
    free(writer->slots);
    memset(writer, 0, sizeof *writer);
}

/* ---- Strings ---- */

#define ONES UINT64_C(0x0101010101010101)
#define TOPS UINT64_C(0x8080808080808080)

/* Sets the top bit of each byte equal to c. Bytes after the first match may be false positives. */
static inline uint64_t mark_equal(uint64_t word, uint8_t c)
{
    uint64_t x = word ^ (ONES * c);

    return (x - ONES) & ~x & TOPS;
}

static inline uint64_t mark_csv(uint64_t word)
{
    return mark_equal(word, ',') | mark_equal(word, '"') | mark_equal(word, '\n') |
           mark_equal(word, '\r');
}

/* Marks non-ASCII bytes and those that JSON escapes. */
static inline uint64_t mark_json(uint64_t word)
{
    return ((word | ((word - ONES * ' ') & ~word)) & TOPS) | mark_equal(word, '"') |
           mark_equal(word, '\\');
}

/* Keeps the first len bytes of a word and fills the rest with bytes that need no escaping. */
static inline uint64_t first_bytes(uint64_t word, size_t len)
{
    if (len >= sizeof word)
        return word;
    uint64_t past_end = ~UINT64_C(0) << (8 * len);
    return (word & ~past_end) | (ONES * 'a' & past_end);
}

/* Fast path: copies a value and reports whether it needs no escaping. May overrun by COPY_BYTES. */
#define COPY_PLAIN(name, mark)                                         \
    static inline bool name(uint8_t *to, const uint8_t *p, size_t len) \
    {                                                                  \
        uint64_t marks = 0;                                            \
        for (size_t at = 0; at < len; at += sizeof(uint64_t)) {        \
            uint64_t word;                                             \
            memcpy(&word, p + at, sizeof word);                        \
            memcpy(to + at, &word, sizeof word);                       \
            marks |= mark(first_bytes(word, len - at));                \
        }                                                              \
        return marks == 0;                                             \
    }

COPY_PLAIN(copy_plain_csv, mark_csv)
COPY_PLAIN(copy_plain_json, mark_json)

static inline uint8_t *put_bytes(uint8_t *to, const uint8_t *from, size_t len)
{
    if (len > 0)
        memcpy(to, from, len);
    return to + len;
}

/* Copies a key prefix. May overrun by COPY_BYTES. */
static inline uint8_t *put_lead(uint8_t *to, const struct result_slot *slot)
{
    for (size_t at = 0; at < slot->before; at += COPY_BYTES)
        memcpy(to + at, slot->lead + at, COPY_BYTES);
    return to + slot->before;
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
    out->len = (size_t)(to - out->data);
    json_append_string(out, bytes);
    return out->data + out->len;
}

static inline uint8_t *json_bytes(uint8_t *to, const struct result_slot *slot, struct slice bytes,
                                  struct buf *out)
{
    if (slot->is_json && bytes.len > 0)
        return put_document(to, bytes);
    *to = '"';
    if (!copy_plain_json(to + 1, bytes.data, bytes.len))
        return put_escaped(to, bytes, out);
    to += 1 + bytes.len;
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
    if (!copy_plain_csv(to, bytes.data, bytes.len) || bytes.len == 0 || starts_with_bom(bytes) ||
        (bytes.len == 2 && memcmp(bytes.data, "\\N", 2) == 0))
        return put_quoted(to, bytes);
    return to + bytes.len;
}

/* ---- Rows ---- */

static inline uint8_t *put_fixed(uint8_t *to, const struct result_slot *slot, const void *value)
{
    return (uint8_t *)slot->print(value, slot->scale, (char *)to);
}

/* Quotes everything except finite numbers; inf and nan do not end in a digit. */
static inline uint8_t *json_fixed(uint8_t *to, const struct result_slot *slot, const void *value)
{
    *to = '"';
    uint8_t *end = put_fixed(to + !slot->is_bare, slot, value);
    if (slot->is_bare && (!slot->is_real || (end[-1] >= '0' && end[-1] <= '9')))
        return end;
    if (slot->is_bare) {
        memmove(to + 1, to, (size_t)(end - to));
        *to = '"';
        end++;
    }
    *end = '"';
    return end + 1;
}

static uint8_t *json_row(const struct result_writer *writer, const struct vector *vectors,
                         uint32_t row, uint8_t *to, struct buf *out)
{
    for (uint32_t i = 0; i < writer->column_count; i++) {
        const struct result_slot *slot = &writer->slots[i];
        const struct vector *vector = &vectors[i];

        to = put_lead(to, slot);
        if (vector_is_null(vector, row))
            to = put_bytes(to, (const uint8_t *)"null", 4);
        else if (slot->print == NULL)
            to = json_bytes(to, slot, vector_bytes(vector, row), out);
        else
            to = json_fixed(to, slot, vector_fixed(vector, row));
    }
    *to++ = '}';
    return to;
}

static uint8_t *csv_row(const struct result_writer *writer, const struct vector *vectors,
                        uint32_t row, uint8_t *to)
{
    for (uint32_t i = 0; i < writer->column_count; i++) {
        const struct result_slot *slot = &writer->slots[i];
        const struct vector *vector = &vectors[i];

        if (vector_is_null(vector, row))
            to = put_bytes(to, (const uint8_t *)"\\N", 2);
        else if (slot->print == NULL)
            to = csv_bytes(to, vector_bytes(vector, row));
        else
            to = put_fixed(to, slot, vector_fixed(vector, row));
        *to++ = ',';
    }
    return to - (writer->column_count > 0); /* drop the trailing comma */
}

/* Returns an upper bound on the formatted size of a row. */
static size_t max_row_bytes(const struct result_writer *writer, const struct vector *vectors,
                            uint32_t row, size_t prefix)
{
    size_t growth = writer->format == RESULT_JSON ? JSON_GROWTH_MAX : CSV_GROWTH_MAX;
    size_t needed = writer->row_bytes + prefix;

    for (uint32_t i = 0; i < writer->column_count; i++)
        if (writer->slots[i].print == NULL && !vector_is_null(&vectors[i], row))
            needed += vector_bytes(&vectors[i], row).len * growth;
    return needed;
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

void result_writer_row(struct result_writer *writer, const struct vector *vectors, uint32_t row,
                       const struct result_prefix *prefix, struct buf *out)
{
    bool json = writer->format == RESULT_JSON;
    const char *text = prefix == NULL ? "" : json ? prefix->json : prefix->csv;
    size_t len = prefix == NULL ? 0 : strlen(text);

    if (buf_reserve(out, max_row_bytes(writer, vectors, row, len)) != 0)
        return;
    uint8_t *to = out->data + out->len;
    if (json)
        *to++ = '{';
    to = put_bytes(to, (const uint8_t *)text, len);
    to = json ? json_row(writer, vectors, row, to, out) : csv_row(writer, vectors, row, to);
    *to++ = '\n';
    out->len = (size_t)(to - out->data);
}
