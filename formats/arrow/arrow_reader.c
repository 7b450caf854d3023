/* SPDX-License-Identifier: Apache-2.0 */
/* A message is 0xFFFFFFFF, the size of its metadata, the metadata and a body. The numbers below come
 * from Arrow's Message.fbs and Schema.fbs. */
#include "formats/arrow/arrow_reader.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/endian.h"
#include "formats/arrow/flatbuf.h"

enum { PREFIX_BYTES = 8, VERSION_4 = 3, VERSION_5 = 4, UNIT_MILLI = 1, UNIT_NANO = 3 };
enum { HEADER_SCHEMA = 1, HEADER_DICTIONARY, HEADER_BATCH };
enum { MESSAGE_VERSION, MESSAGE_KIND, MESSAGE_HEADER, MESSAGE_BODY_BYTES };
enum { SCHEMA_ENDIANNESS, SCHEMA_FIELDS };
enum { FIELD_NAME, FIELD_KIND = 2, FIELD_TYPE, FIELD_DICTIONARY, FIELD_CHILDREN };
enum { ENCODING_ID, ENCODING_INDEX_TYPE };
enum { BATCH_LENGTH, BATCH_NODES, BATCH_BUFFERS, BATCH_COMPRESSION, BATCH_VARIADIC_COUNTS };
enum { DICTIONARY_ID, DICTIONARY_BATCH, DICTIONARY_IS_DELTA };
enum { INT_BITS, INT_SIGNED };
enum { DECIMAL_PRECISION, DECIMAL_SCALE, DECIMAL_BITS };
enum { TIME_UNIT, TIME_BITS, TIMESTAMP_ZONE = 1 };
enum { FLOAT_PRECISION = 0, FIXED_SIZE = 0 };
enum { KIND_INT = 2 };

/* The members of the union Type. */
static const struct {
    enum arrow_kind kind;
    uint32_t width;
    const char *unsupported;
    bool is_binary;
} TYPES[] = {
    [0] = {.unsupported = "unknown"},
    [1] = {ARROW_NULL, 0, NULL, false},
    [KIND_INT] = {ARROW_NUMBER, 0, NULL, false},
    [3] = {ARROW_FLOAT, 0, NULL, false},
    [4] = {ARROW_BYTES, 4, NULL, true},
    [5] = {ARROW_BYTES, 4, NULL, false},
    [6] = {ARROW_BOOL, 0, NULL, false},
    [7] = {ARROW_NUMBER, 0, NULL, false},
    [8] = {ARROW_DATE, 0, NULL, false},
    [9] = {ARROW_TIME, 0, NULL, false},
    [10] = {ARROW_TIMESTAMP, 8, NULL, false},
    [11] = {.unsupported = "interval"},
    [12] = {ARROW_LIST, 4, NULL, false},
    [13] = {ARROW_STRUCT, 0, NULL, false},
    [14] = {.unsupported = "union"},
    [15] = {ARROW_FIXED_BYTES, 0, NULL, true},
    [16] = {ARROW_FIXED_LIST, 0, NULL, false},
    [17] = {ARROW_MAP, 4, NULL, false},
    [18] = {.unsupported = "duration"},
    [19] = {ARROW_BYTES, 8, NULL, true},
    [20] = {ARROW_BYTES, 8, NULL, false},
    [21] = {ARROW_LIST, 8, NULL, false},
    [22] = {.unsupported = "run_end_encoded"},
    [23] = {ARROW_VIEW, 16, NULL, true},
    [24] = {ARROW_VIEW, 16, NULL, false},
    [25] = {.unsupported = "list_view"},
    [26] = {.unsupported = "large_list_view"},
};

void arrow_reader_close(struct arrow_reader *r)
{
    for (uint32_t i = 0; i < r->field_count; i++)
        vector_close(&r->fields[i].dictionary);
    free(r->fields);
    buf_close(&r->schema);
    arrow_metadata_close(&r->metadata);
    *r = (struct arrow_reader){.assumed_zone = r->assumed_zone};
}

size_t arrow_reader_memory(const struct arrow_reader *r)
{
    return r->field_capacity * sizeof *r->fields + r->schema.capacity + r->dictionary_bytes;
}

static int malformed(struct tg_errmsg *msg, const char *what)
{
    return tg_fail(msg, TG_CORRUPT, "malformed %s", what);
}

static int unsupported(struct tg_errmsg *msg, const char *type)
{
    return tg_fail(msg, TG_UNSUPPORTED,
                   "type %s is not supported; cast the column to another type, or drop it", type);
}

int arrow_reader_check_column(const struct arrow_field *column, struct tg_errmsg *msg)
{
    for (uint32_t i = 0; i < column->size; i++)
        if (column[i].unsupported != NULL)
            return tg_wrap(msg, unsupported(msg, column[i].unsupported), "column '%.*s'",
                           (int)column->name.len, column->name.data);
    return 0;
}

/* ---- Schemas ---- */

static bool read_number(struct flat_table t, bool is_int, struct arrow_type *type)
{
    uint64_t bits = is_int ? flat_uint(t, INT_BITS, 4, 0) : flat_uint(t, DECIMAL_BITS, 4, 128);
    const uint64_t digits = is_int ? 0 : flat_uint(t, DECIMAL_PRECISION, 4, 0);

    type->width = (uint32_t)bits / 8;
    type->is_unsigned = is_int && flat_uint(t, INT_SIGNED, 1, 0) == 0;
    type->precision = is_int ? 0 : (uint8_t)MAX(1, MIN(digits, UINT8_MAX));
    type->scale = is_int ? 0 : (int32_t)flat_uint(t, DECIMAL_SCALE, 4, 0);
    return bits >= 8 && bits <= 256 && (bits & (bits - 1)) == 0 &&
           type->scale >= -ARROW_SCALE_MAX && type->scale <= ARROW_SCALE_MAX;
}

static bool read_parameters(struct flat_table t, bool is_int, struct arrow_type *type)
{
    uint64_t unit = 0;

    switch (type->kind) {
    case ARROW_NUMBER:
        return read_number(t, is_int, type);
    case ARROW_FLOAT: /* half precision is 0 */
        type->width = 4 * (uint32_t)flat_uint(t, FLOAT_PRECISION, 2, 0);
        return type->width <= 8;
    case ARROW_FIXED_BYTES:
    case ARROW_FIXED_LIST:
        type->width = (uint32_t)flat_uint(t, FIXED_SIZE, 4, 0);
        return type->width <= INT32_MAX;
    case ARROW_DATE:
        unit = flat_uint(t, TIME_UNIT, 2, UNIT_MILLI);
        type->width = unit == UNIT_MILLI ? 8 : 4;
        if (unit > UNIT_MILLI)
            return false;
        break;
    case ARROW_TIME:
        unit = flat_uint(t, TIME_UNIT, 2, UNIT_MILLI);
        type->width = unit > UNIT_MILLI ? 8 : 4;
        if (flat_uint(t, TIME_BITS, 4, 32) != 8 * type->width)
            return false;
        break;
    case ARROW_TIMESTAMP:
        unit = flat_uint(t, TIME_UNIT, 2, 0);
        type->shown_zone = flat_vector(t, TIMESTAMP_ZONE, 1);
        type->is_utc = type->shown_zone.len > 0;
        break;
    default:
        break;
    }
    type->scale = 3 * (int32_t)unit;
    return unit <= UNIT_NANO;
}

static int read_type(struct flat_table t, struct arrow_field *f, struct tg_errmsg *msg)
{
    uint64_t kind = flat_uint(t, FIELD_KIND, 1, 0);
    struct flat_table encoding = flat_table(t, FIELD_DICTIONARY);
    struct flat_table index = flat_table(encoding, ENCODING_INDEX_TYPE);

    if (kind >= sizeof TYPES / sizeof TYPES[0])
        kind = 0;
    if (TYPES[kind].unsupported != NULL)
        return unsupported(msg, TYPES[kind].unsupported);
    f->type = (struct arrow_type){
        .kind = TYPES[kind].kind, .width = TYPES[kind].width, .is_binary = TYPES[kind].is_binary};
    if (!read_parameters(flat_table(t, FIELD_TYPE), kind == KIND_INT, &f->type))
        return malformed(msg, "type");
    if (f->type.kind == ARROW_FLOAT && f->type.width == 0)
        return unsupported(msg, "float16");
    f->type.is_uuid = f->type.kind == ARROW_FIXED_BYTES && f->type.width == ARROW_UUID_BYTES &&
                      encoding.at == 0 && arrow_metadata_is_uuid(t);
    f->value_type = f->type;
    if (encoding.at == 0)
        return 0;
    if (f->type.kind >= ARROW_LIST)
        return unsupported(msg, "dictionary of nested values");
    f->has_dictionary = true;
    f->dictionary_id = flat_uint(encoding, ENCODING_ID, 8, 0);
    f->type = (struct arrow_type){.kind = ARROW_NUMBER, .width = 4};
    if (index.at != 0 && (!read_number(index, true, &f->type) || f->type.width > 8))
        return malformed(msg, "dictionary index type");
    return 0;
}

static int check_children(const struct arrow_field *f, uint32_t count, struct tg_errmsg *msg)
{
    if (f->type.kind != ARROW_STRUCT && count != (f->type.kind >= ARROW_LIST ? 1 : 0))
        return malformed(msg, "nested type");
    if (f->type.kind != ARROW_MAP)
        return 0;
    if (f->size < 4 || f[1].type.kind != ARROW_STRUCT)
        return malformed(msg, "map type");
    if (f[2].type.kind >= ARROW_LIST)
        return unsupported(msg, "map with nested keys");
    return f[3].size == f->size - 3 ? 0 : malformed(msg, "map type");
}

static int add_field(struct arrow_reader *r, struct arrow_field field)
{
    const uint32_t at = r->field_count;

    if (at == r->field_capacity) {
        struct arrow_field *grown = realloc(r->fields, (2 * at + 16) * sizeof *grown);

        if (grown == NULL)
            return TG_NOMEM;
        r->fields = grown;
        r->field_capacity = 2 * at + 16;
    }
    r->fields[r->field_count++] = field;
    vector_init(&r->fields[at].dictionary, (struct column_type){.kind = TYPE_STRING});
    return 0;
}

static int read_field(struct arrow_reader *r, struct flat_table t, unsigned depth,
                      struct tg_errmsg *msg)
{
    uint32_t at = r->field_count, children = flat_count(t, FIELD_CHILDREN);

    if (at == ARROW_FIELDS_MAX || depth == ARROW_DEPTH_MAX)
        return tg_fail(msg, TG_TOO_LARGE, "the schema exceeds %d fields or %d levels of nesting",
                       ARROW_FIELDS_MAX, ARROW_DEPTH_MAX);
    if (add_field(r, (struct arrow_field){.name = flat_vector(t, FIELD_NAME, 1),
                                          .unsupported = arrow_metadata_unsupported(t)}) != 0)
        return TG_NOMEM;
    int err = read_type(t, &r->fields[at], msg);
    for (uint32_t i = 0; err == 0 && i < children; i++)
        err = read_field(r, flat_element(t, FIELD_CHILDREN, i), depth + 1, msg);
    struct arrow_field *f = &r->fields[at];
    f->size = r->field_count - at;
    if (err == 0)
        err = check_children(f, children, msg);
    if (err != 0 && depth == 0)
        tg_wrap(msg, err, "column '%.*s'", (int)f->name.len, f->name.data);
    return err;
}

static int read_schema(struct arrow_reader *r, struct flat_table schema, struct tg_errmsg *msg)
{
    arrow_reader_close(r);
    if (flat_uint(schema, SCHEMA_ENDIANNESS, 2, 0) != 0)
        return tg_fail(msg, TG_UNSUPPORTED, "big-endian data is not supported; send CSV or JSON");
    buf_append(&r->schema, schema.buf->bytes.data, schema.buf->bytes.len);
    int err = r->schema.err;

    schema.buf->bytes = buf_slice(&r->schema);
    for (uint32_t i = 0; err == 0 && i < flat_count(schema, SCHEMA_FIELDS); i++)
        err = read_field(r, flat_element(schema, SCHEMA_FIELDS, i), 0, msg);
    r->in_stream = true;
    if (err == 0)
        err = arrow_metadata_read(&r->metadata, schema, r->assumed_zone, r->fields, r->field_count,
                                  msg);
    for (uint32_t i = 0; err == 0 && i < r->metadata.range_count; i++) {
        const struct arrow_type int64 = {.kind = ARROW_NUMBER, .width = sizeof(int64_t)};
        const struct arrow_range *range = &r->metadata.ranges[i];

        err = add_field(r, (struct arrow_field){.name = buf_slice(&range->name),
                                                .size = 1,
                                                .type = int64,
                                                .value_type = int64,
                                                .is_range = true,
                                                .first = (uint64_t)range->start,
                                                .step = (uint64_t)range->step});
    }
    return err;
}

/* ---- Batches ---- */

/* What the fields of a batch have not taken yet. Any inconsistency fails `buffers`. */
struct batch {
    struct cursor nodes, buffers, variadic_counts;
    struct slice body;
};

static struct cursor cursor_of(struct slice bytes)
{
    return (struct cursor){.data = bytes.data, .len = bytes.len};
}

static struct slice take_buffer(struct batch *b, uint64_t bytes_min)
{
    uint64_t offset = cursor_u64le(&b->buffers);
    uint64_t len = cursor_u64le(&b->buffers);

    if (offset <= b->body.len && len <= b->body.len - offset && len >= bytes_min)
        return slice_of(b->body.data + offset, len);
    cursor_fail(&b->buffers, TG_CORRUPT);
    return slice_str("");
}

static void bind_field(struct batch *b, struct arrow_field *f)
{
    enum arrow_kind kind = f->type.kind;
    uint64_t length = f->length = cursor_u64le(&b->nodes);
    uint64_t nulls = cursor_u64le(&b->nodes);

    if (length > INT32_MAX || nulls > length)
        cursor_fail(&b->buffers, TG_CORRUPT);
    if (kind == ARROW_NULL)
        return;
    struct slice validity = take_buffer(b, nulls > 0 ? (length + 7) / 8 : 0);
    f->validity = nulls > 0 ? validity.data : NULL;
    if (kind == ARROW_STRUCT || kind == ARROW_FIXED_LIST)
        return;
    if (length > 0 && (kind == ARROW_BYTES || kind >= ARROW_LIST))
        length++; /* offsets */
    f->values = take_buffer(b, kind == ARROW_BOOL ? (length + 7) / 8 : length * f->type.width).data;
    if (kind == ARROW_BYTES)
        f->data = take_buffer(b, 0);
    if (kind == ARROW_VIEW) {
        size_t first = b->buffers.at;

        for (uint64_t n = cursor_u64le(&b->variadic_counts); n > 0 && b->buffers.err == 0; n--)
            take_buffer(b, 0);
        f->buffers = slice_of(b->buffers.data + first, b->buffers.at - first);
        f->data = b->body;
    }
}

static int bind_batch(struct flat_table t, struct slice body, struct arrow_field *fields,
                      uint32_t count, struct tg_errmsg *msg)
{
    struct batch b = {cursor_of(flat_vector(t, BATCH_NODES, ARROW_PAIR_BYTES)),
                      cursor_of(flat_vector(t, BATCH_BUFFERS, ARROW_PAIR_BYTES)),
                      cursor_of(flat_vector(t, BATCH_VARIADIC_COUNTS, 8)), body};
    uint64_t rows = flat_uint(t, BATCH_LENGTH, 8, 0);

    if (flat_table(t, BATCH_COMPRESSION).at != 0)
        return tg_fail(msg, TG_UNSUPPORTED,
                       "compressed buffers are not supported; write the stream without "
                       "compression, or compress the whole body and set compress_type");
    while (count > 0 && fields[count - 1].is_range) {
        struct arrow_field *index = &fields[--count];

        index->first += index->length * index->step;
        index->length = MIN(rows, INT32_MAX);
    }
    for (uint32_t i = 0; i < count; i++)
        bind_field(&b, &fields[i]);
    for (uint32_t i = 0; i < count; i += fields[i].size)
        if (fields[i].length != rows)
            cursor_fail(&b.buffers, TG_CORRUPT);
    if (cursor_finish(&b.nodes) != 0 || cursor_finish(&b.buffers) != 0 ||
        cursor_finish(&b.variadic_counts) != 0)
        return malformed(msg, "record batch: its buffers do not match its schema and length");
    return 0;
}

static int fill_dictionary(struct arrow_reader *r, const struct arrow_field *values, bool is_delta,
                           struct vector *dictionary, struct tg_errmsg *msg)
{
    size_t others = r->dictionary_bytes - vector_memory(dictionary);
    int err = 0;

    if (!is_delta)
        vector_close(dictionary);
    for (uint64_t row = 0; err == 0 && row < values->length; row++) {
        uint64_t scratch;
        struct slice value;

        err = arrow_field_find(values, row, &scratch, &value);
        if (err == ARROW_IS_NULL)
            err = vector_append_null(dictionary);
        else if (err == 0)
            err = vector_append_bytes(dictionary, value.data, value.len);
        if (others + vector_memory(dictionary) > ARROW_DICTIONARY_BYTES_MAX)
            err = TG_TOO_LARGE;
    }
    r->dictionary_bytes = others + vector_memory(dictionary);
    if (err == TG_TOO_LARGE)
        return tg_fail(msg, err, "the dictionaries need over %d MiB; send their columns as strings",
                       ARROW_DICTIONARY_BYTES_MAX >> 20);
    return err == TG_CORRUPT ? malformed(msg, "dictionary") : err;
}

static int read_dictionary(struct arrow_reader *r, struct flat_table t, struct slice body,
                           struct tg_errmsg *msg)
{
    uint64_t id = flat_uint(t, DICTIONARY_ID, 8, 0);
    bool is_delta = flat_uint(t, DICTIONARY_IS_DELTA, 1, 0) != 0, found = false;
    int err = 0;

    for (uint32_t i = 0; err == 0 && i < r->field_count; i++) {
        struct arrow_field *f = &r->fields[i];

        if (!f->has_dictionary || f->dictionary_id != id)
            continue;
        struct arrow_field values = {.size = 1, .type = f->value_type, .value_type = f->value_type};
        found = true;
        err = bind_batch(flat_table(t, DICTIONARY_BATCH), body, &values, 1, msg);
        if (err == 0)
            err = fill_dictionary(r, &values, is_delta, &f->dictionary, msg);
    }
    return found ? err : malformed(msg, "dictionary: no column uses it");
}

/* ---- Messages ---- */

static int read_message(struct arrow_reader *r, struct flat_table message, struct slice body,
                        struct tg_errmsg *msg)
{
    uint64_t kind = flat_uint(message, MESSAGE_KIND, 1, 0);
    struct flat_table header = flat_table(message, MESSAGE_HEADER);

    if (kind == HEADER_SCHEMA && !r->in_stream)
        return read_schema(r, header, msg);
    if (kind == HEADER_DICTIONARY && r->in_stream)
        return read_dictionary(r, header, body, msg);
    if (kind != HEADER_BATCH || !r->in_stream)
        return tg_fail(msg, TG_CORRUPT, "expected %s",
                       r->in_stream ? "a batch or the end-of-stream marker" : "a schema");
    r->rows = flat_uint(header, BATCH_LENGTH, 8, 0);
    r->stream_rows += r->rows;
    return bind_batch(header, body, r->fields, r->field_count, msg);
}

int arrow_reader_next(struct arrow_reader *r, struct slice input, size_t *used,
                      struct tg_errmsg *msg)
{
    r->rows = 0;
    if (input.len < PREFIX_BYTES)
        return TG_INCOMPLETE;
    struct flatbuf metadata = {.bytes = {input.data + PREFIX_BYTES, load_u32le(input.data + 4)}};
    if (load_u32le(input.data) != UINT32_MAX || metadata.bytes.len > ARROW_METADATA_BYTES_MAX)
        return tg_fail(msg, TG_CORRUPT, "expected a message of the IPC streaming format");
    *used = PREFIX_BYTES + metadata.bytes.len;
    if (metadata.bytes.len == 0 && r->in_stream) {
        r->in_stream = false;
        return 0;
    }
    if (input.len < *used)
        return TG_INCOMPLETE;
    struct flat_table message = flat_root(&metadata);
    struct slice body = {input.data + *used, flat_uint(message, MESSAGE_BODY_BYTES, 8, 0)};
    uint64_t version = flat_uint(message, MESSAGE_VERSION, 2, 0);
    if (version != VERSION_4 && version != VERSION_5)
        return malformed(msg, "metadata: expected version 4 or 5");
    if (body.len > ARROW_BODY_BYTES_MAX)
        return tg_fail(msg, TG_TOO_LARGE,
                       "a batch of %zu bytes exceeds %d MiB; write smaller batches, as with "
                       "pyarrow's max_chunksize",
                       body.len, ARROW_BODY_BYTES_MAX >> 20);
    *used += body.len;
    if (input.len < *used)
        return TG_INCOMPLETE;
    int err = read_message(r, message, body, msg);
    return metadata.malformed ? malformed(msg, "metadata") : err;
}
