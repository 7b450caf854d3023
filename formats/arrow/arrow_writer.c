/* SPDX-License-Identifier: Apache-2.0 */
/* Points nanoarrow's array views at the vectors where the layouts agree, and at converted copies
 * where they differ. Nested values are first split into one vector for each node of their
 * type. */
#include "formats/arrow/arrow_writer.h"

#include <nanoarrow_ipc.h>
#include <sys/param.h>

#include "common/base/calendar.h"
#include "common/base/check.h"
#include "common/base/endian.h"
#include "common/base/memory_account.h"
#include "common/base/utf8.h"
#include "common/base/wide_loops.h"
#include "common/types/packed.h"
#include "common/types/time_zone.h"
#include "common/types/type_reshape.h"

enum { HEADER_FIXED_BYTES = 128, HEADER_ENTRY_BYTES = 16 /* for each field and each buffer */ };

/* An estimate of what nanoarrow allocates for a field: its schema, array, view and encoded header. */
enum { LIBRARY_NODE_BYTES = 1024 };

/* A NULL STRUCT is stored in one byte, but Arrow has a value for each of its fields. */
enum {
    PADDING_BYTES_MAX = 128 << 20,
    PADDING_BYTES_MIN = 1 << 20 /* if the output is that full */
};

/* In preorder, like struct type_node. */
struct node {
    enum ArrowType type;
    uint32_t size;
    const struct time_zone *zone; /* as in struct result_column */
    const struct type_node *tree; /* of the root of a nested column, which also has `split` */
    struct packed_column split;
    uint32_t taken_rows; /* those of arrow_writer_take_split that are still to be written */
    struct vector text;  /* printed or repaired values */
    struct buf validity;
    struct buf converted; /* values or offsets */
};

struct arrow_writer {
    struct ArrowSchema schema;
    struct ArrowArray empty; /* the encoder takes the number of buffers from a view's array */
    struct ArrowArrayView view;
    struct ArrowIpcEncoder encoder;
    struct ArrowBuffer header;
    struct memory_charge library;
    struct packed_split budget; /* for the current batch */
    struct buf packed;          /* a nested value that was given as text */
    uint32_t node_count;
    struct node nodes[];
};

/* ---- Schema. nanoarrow fails only for lack of memory here. ---- */

static enum ArrowType arrow_type_of(struct column_type type, enum arrow_mapping mapping)
{
    static const enum ArrowType TYPES[TYPE_KIND_LAST + 1] = {
        [TYPE_BOOLEAN] = NANOARROW_TYPE_BOOL,   [TYPE_TINYINT] = NANOARROW_TYPE_INT8,
        [TYPE_SMALLINT] = NANOARROW_TYPE_INT16, [TYPE_INT] = NANOARROW_TYPE_INT32,
        [TYPE_BIGINT] = NANOARROW_TYPE_INT64,   [TYPE_FLOAT] = NANOARROW_TYPE_FLOAT,
        [TYPE_DOUBLE] = NANOARROW_TYPE_DOUBLE,  [TYPE_DECIMAL] = NANOARROW_TYPE_DECIMAL128,
        [TYPE_DATE] = NANOARROW_TYPE_DATE32,    [TYPE_DATETIME] = NANOARROW_TYPE_TIMESTAMP,
        [TYPE_ARRAY] = NANOARROW_TYPE_LIST,     [TYPE_MAP] = NANOARROW_TYPE_MAP,
        [TYPE_STRUCT] = NANOARROW_TYPE_STRUCT,  [TYPE_VARBINARY] = NANOARROW_TYPE_BINARY,
    };
    bool is_time = type.kind == TYPE_DATE || type.kind == TYPE_DATETIME;

    if (mapping == ARROW_ICEBERG && (type.kind == TYPE_TINYINT || type.kind == TYPE_SMALLINT))
        return NANOARROW_TYPE_INT32;
    if (TYPES[type.kind] == NANOARROW_TYPE_UNINITIALIZED || (is_time && mapping == ARROW_CONNECTOR))
        return NANOARROW_TYPE_STRING;
    return TYPES[type.kind];
}

static bool set_type(struct ArrowSchema *schema, const struct node *node,
                     const struct type_node *tree)
{
    const enum ArrowType type = node->type;
    int64_t fields = 0;

    switch (type) {
    case NANOARROW_TYPE_DECIMAL128:
        return ArrowSchemaSetTypeDecimal(schema, type, tree->type.precision, tree->type.scale) == 0;
    case NANOARROW_TYPE_TIMESTAMP:
        return ArrowSchemaSetTypeDateTime(schema, type, NANOARROW_TIME_UNIT_MICRO,
                                          node->zone != NULL ? "UTC" : NULL) == 0;
    case NANOARROW_TYPE_STRUCT:
        for (uint32_t at = 1; at < tree->size; at += tree[at].size)
            fields++;
        return ArrowSchemaSetTypeStruct(schema, fields) == 0;
    default:
        return ArrowSchemaSetType(schema, type) == 0;
    }
}

static bool add_node(struct arrow_writer *w, const struct type_node *tree, const char *name,
                     enum arrow_mapping mapping, struct ArrowSchema *schema)
{
    struct node *node = &w->nodes[w->node_count++];

    node->type = arrow_type_of(tree->type, mapping);
    node->size = tree->size;
    vector_init(&node->text, (struct column_type){.kind = TYPE_STRING});
    if (!set_type(schema, node, tree) || (name[0] != 0 && ArrowSchemaSetName(schema, name) != 0))
        return false;
    if (node->type == NANOARROW_TYPE_MAP)
        schema = schema->children[0];
    if (mapping == ARROW_CONNECTOR)
        mapping = ARROW_NATURAL;
    for (uint32_t at = 1, i = 0; at < tree->size; at += tree[at].size)
        if (!add_node(w, &tree[at], tree[at].name, mapping, schema->children[i++]))
            return false;
    return true;
}

static void attach(struct ArrowArrayView *view, const struct ArrowArray *array)
{
    view->array = array;
    for (int64_t i = 0; i < view->n_children; i++)
        attach(view->children[i], array->children[i]);
}

int arrow_writer_open(const struct result_column *columns, uint32_t count,
                      enum arrow_mapping mapping, struct arrow_writer **writer)
{
    size_t nodes = 0;

    for (uint32_t i = 0; i < count; i++) {
        TG_CHECK(type_is_nested(columns[i].type) == (columns[i].tree != NULL));
        nodes += columns[i].tree != NULL ? columns[i].tree->size : 1;
    }
    /* A statement can repeat a nested column, so no schema limits `nodes`. */
    struct arrow_writer *w = *writer = memory_calloc(sizeof *w + nodes * sizeof *w->nodes);
    if (w == NULL)
        return TG_NOMEM;
    ArrowSchemaInit(&w->schema);
    ArrowBufferInit(&w->header);
    if (!memory_charge_set(&w->library, nodes * LIBRARY_NODE_BYTES))
        return TG_NOMEM;
    bool ok = ArrowSchemaSetTypeStruct(&w->schema, count) == 0;
    for (uint32_t i = 0; ok && i < count; i++) {
        const struct type_node scalar = {.type = columns[i].type, .size = 1};
        struct node *node = &w->nodes[w->node_count];

        node->zone = columns[i].zone;
        node->tree = columns[i].tree;
        /* A column of a query may have an empty name, which nanoarrow cannot do without. */
        ok = ArrowSchemaSetName(w->schema.children[i], "") == 0 &&
             add_node(w, node->tree != NULL ? node->tree : &scalar, columns[i].name, mapping,
                      w->schema.children[i]) &&
             (node->tree == NULL || packed_column_open(&node->split, node->tree) == 0);
    }
    if (!ok || ArrowArrayViewInitFromSchema(&w->view, &w->schema, NULL) != 0 ||
        ArrowArrayInitFromArrayView(&w->empty, &w->view, NULL) != 0 ||
        ArrowIpcEncoderInit(&w->encoder) != 0)
        return TG_NOMEM;
    attach(&w->view, &w->empty);
    return 0;
}

static bool set_field_ids(struct ArrowSchema *schema, const uint32_t **id)
{
    struct ArrowBuffer metadata;
    char text[16];

    snprintf(text, sizeof text, "%u", *(*id)++);
    bool ok = ArrowMetadataBuilderInit(&metadata, NULL) == 0 &&
              ArrowMetadataBuilderAppend(&metadata, ArrowCharView("PARQUET:field_id"),
                                         ArrowCharView(text)) == 0 &&
              ArrowSchemaSetMetadata(schema, (const char *)metadata.data) == 0;
    ArrowBufferReset(&metadata);
    if (strcmp(schema->format, "+m") == 0)
        schema = schema->children[0];
    for (int64_t i = 0; ok && i < schema->n_children; i++)
        ok = set_field_ids(schema->children[i], id);
    return ok;
}

int arrow_writer_set_field(struct arrow_writer *w, uint32_t column, const uint32_t *ids,
                           bool required)
{
    if (required)
        w->schema.children[column]->flags &= ~ARROW_FLAG_NULLABLE;
    return set_field_ids(w->schema.children[column], &ids) ? 0 : TG_NOMEM;
}

void arrow_writer_close(struct arrow_writer *w)
{
    if (w == NULL)
        return;
    for (struct node *node = w->nodes; node < w->nodes + w->node_count; node++) {
        packed_column_close(&node->split);
        vector_close(&node->text);
        buf_close(&node->validity);
        buf_close(&node->converted);
    }
    buf_close(&w->packed);
    ArrowBufferReset(&w->header);
    ArrowIpcEncoderReset(&w->encoder);
    ArrowArrayViewReset(&w->view);
    if (w->empty.release != NULL)
        ArrowArrayRelease(&w->empty);
    if (w->schema.release != NULL)
        ArrowSchemaRelease(&w->schema);
    memory_charge_set(&w->library, 0);
    memory_free(w);
}

/* ---- Splitting nested values ---- */

static void renew_budget(struct arrow_writer *w, const struct buf *out)
{
    w->budget = (struct packed_split){
        .pads = true,
        .padding_left = MAX(PADDING_BYTES_MAX - (int64_t)out->len, PADDING_BYTES_MIN)};
}

void arrow_writer_take_split(struct arrow_writer *w, struct packed_column *split, struct buf *out)
{
    struct node *node = w->nodes;

    renew_budget(w, out);
    for (int64_t i = 0; out->err == 0 && i < w->view.n_children; i++, node += node->size) {
        if (split[i].tag == PACKED_NULL)
            continue;
        TG_CHECK(node->tree != NULL && node->taken_rows == 0);
        packed_column_clear(&node->split);
        node->taken_rows = split[i].values.rows;
        out->err = packed_column_take(&w->budget, &node->split, &split[i]);
    }
}

/* Makes the next rows of node->split those of the batch. */
static int split_column(struct arrow_writer *w, struct node *node, const struct vector *from,
                        uint32_t begin, uint32_t rows)
{
    int err = 0;

    if (node->taken_rows > 0) {
        TG_CHECK(rows <= node->taken_rows);
        node->taken_rows -= rows;
        return 0;
    }
    packed_column_clear(&node->split);
    for (uint32_t row = begin; err == 0 && row < begin + rows; row++) {
        struct slice value = vector_bytes(from, row);

        if (value.len > 0 && !packed_is_value(value)) {
            if ((err = type_reshape(value, node->tree, &w->packed)) == 0)
                err = buf_reserve(&w->packed, PACKED_SPLIT_SLACK);
            value = buf_slice(&w->packed);
        }
        if (err == 0)
            err = packed_split(&w->budget, &node->split, value);
    }
    return err;
}

/* ---- Buffers ---- */

static void set_buffer(struct ArrowArrayView *view, int index, const void *data, size_t bytes)
{
    view->buffer_views[index] =
        (struct ArrowBufferView){.data.data = bytes > 0 ? data : "", .size_bytes = (int64_t)bytes};
}

/* Makes `scratch` a buffer of the view. Returns its bytes to be filled, or NULL. */
static void *new_buffer(struct ArrowArrayView *view, int index, struct buf *scratch, size_t bytes)
{
    buf_clear(scratch);
    if (buf_reserve(scratch, bytes + 1) != 0)
        return NULL;
    set_buffer(view, index, scratch->data, bytes);
    return scratch->data;
}

/* Sets a bit for each byte whose truth is `wanted`. Returns the number of other bytes. */
static uint32_t pack_bits(uint8_t *bits, const uint8_t *bytes, uint32_t count, bool wanted)
{
    const uint64_t ones = UINT64_C(0x0101010101010101), sevens = 0x7F * ones;
    uint32_t others = count, i = 0;

    for (; i + 8 <= count; i += 8) {
        const uint64_t eight = load_u64le(bytes + i);
        const uint64_t truths = (((eight & sevens) + sevens) | eight) >> 7 & ones;
        const uint64_t matches = wanted ? truths : truths ^ ones; /* each byte is 0 or 1 */

        /* In the top byte, one product has the bytes as bits, and the other their sum. */
        bits[i / 8] = (uint8_t)(matches * UINT64_C(0x0102040810204080) >> 56);
        others -= (uint32_t)(matches * ones >> 56);
    }
    if (i < count)
        bits[i / 8] = 0;
    for (; i < count; i++) {
        unsigned bit = (bytes[i] != 0) == wanted;

        bits[i / 8] |= (uint8_t)(bit << i % 8);
        others -= bit;
    }
    return others;
}

/* calendar_days for a packed date, in unsigned 32-bit steps that vectorize. The year is raised by
 * one era to keep it positive. */
static inline int32_t days_of(uint32_t date)
{
    uint32_t month = date >> 5 & 15, is_early = month <= 2;
    uint32_t year = (date >> 9) + 400 - is_early, centuries = year / 100;
    uint32_t day_of_year = (979 * (month + 12 * is_early) - 2919) / 32 + (date & 31) - 1;
    uint32_t days = year * 365 + year / 4 - centuries + centuries / 4 + day_of_year;

    return date == 0 ? 0 : (int32_t)(days - CALENDAR_ERA_DAYS - CALENDAR_EPOCH_DAY);
}

WIDE_LOOPS static int view_fixed(struct node *node, const struct vector *from, uint32_t begin,
                                 uint32_t rows, struct ArrowArrayView *view)
{
    const void *values = rows > 0 ? vector_fixed(from, begin) : "";
    size_t bits = (size_t)view->layout.element_size_bits[1];
    bool is_time = node->type == NANOARROW_TYPE_DATE32 || node->type == NANOARROW_TYPE_TIMESTAMP;

    if (rows == 0 || (bits == from->width * 8U && !is_time)) {
        set_buffer(view, 1, values, (size_t)rows * from->width);
        return 0;
    }
    void *to = new_buffer(view, 1, &node->converted, (rows * bits + 7) / 8);
    if (to == NULL)
        return TG_NOMEM;
    if (node->type == NANOARROW_TYPE_BOOL) {
        pack_bits(to, values, rows, true);
    } else if (node->type == NANOARROW_TYPE_INT32) {
        for (uint32_t i = 0; i < rows; i++)
            ((int32_t *)to)[i] =
                from->width == 1 ? ((const int8_t *)values)[i] : ((const int16_t *)values)[i];
    } else if (node->type == NANOARROW_TYPE_DATE32) {
        for (uint32_t i = 0; i < rows; i++)
            ((int32_t *)to)[i] = days_of(((const uint32_t *)values)[i]);
    } else if (node->type == NANOARROW_TYPE_TIMESTAMP) {
        for (uint32_t i = 0; i < rows; i++) {
            int64_t time = ((const int64_t *)values)[i];

            ((int64_t *)to)[i] =
                (int64_t)days_of(type_datetime_date(time)) * SECONDS_PER_DAY * 1000000 +
                (int64_t)type_datetime_us(time);
        }
        if (node->zone != NULL)
            time_zone_to_instants(node->zone, to, rows);
    } else {
        for (uint32_t i = 0; i < rows; i++)
            ((__int128 *)to)[i] = ((const int64_t *)values)[i];
    }
    return 0;
}

static struct slice bytes_of(const struct vector *from, uint32_t begin, uint32_t rows)
{
    uint32_t first = begin > 0 ? from->ends[begin - 1] : 0;

    return rows > 0 ? slice_of(from->bytes + first, from->ends[begin + rows - 1] - first)
                    : slice_str("");
}

static bool is_utf8(const struct vector *from, uint32_t begin, uint32_t rows)
{
    return utf8_valid_parts(from->bytes, begin > 0 ? from->ends[begin - 1] : 0, from->ends + begin,
                            rows);
}

/* Arrow's readers trust text to be UTF-8. Other bytes become U+FFFD, as they do in JSON. */
static int append_text(struct node *node, const struct vector *from, uint32_t row)
{
    char printed[TYPE_TEXT_MAX];
    struct buf *text = &node->converted;

    if (vector_is_null(from, row))
        return vector_append_null(&node->text);
    if (from->width > 0)
        return vector_append_bytes(&node->text, printed,
                                   type_print(from->type, vector_fixed(from, row), printed));
    struct slice bytes = vector_bytes(from, row);
    buf_clear(text);
    for (size_t at = 0; at < bytes.len;) {
        size_t len = utf8_char_len(bytes.data + at, bytes.len - at);

        if (len > 0)
            buf_append(text, bytes.data + at, len);
        else
            buf_append_str(text, "\xEF\xBF\xBD");
        at += len > 0 ? len : 1;
    }
    return text->err != 0 ? text->err : vector_append_bytes(&node->text, text->data, text->len);
}

static int view_text(struct node *node, const struct vector *from, uint32_t begin, uint32_t rows,
                     struct ArrowArrayView *view)
{
    if (from->width > 0 || (node->type == NANOARROW_TYPE_STRING && !is_utf8(from, begin, rows))) {
        vector_clear(&node->text);
        for (uint32_t row = begin; row < begin + rows; row++) {
            int err = append_text(node, from, row);
            if (err != 0)
                return err;
        }
        from = &node->text;
        begin = 0;
    }
    uint32_t *offsets = new_buffer(view, 1, &node->converted, (rows + 1) * sizeof *offsets);
    uint32_t first = begin > 0 ? from->ends[begin - 1] : 0;
    struct slice all = bytes_of(from, begin, rows);

    if (offsets == NULL)
        return TG_NOMEM;
    offsets[0] = 0;
    for (size_t i = 0; i < rows; i++)
        offsets[i + 1] = from->ends[begin + i] - first;
    set_buffer(view, 2, all.data, all.len);
    return 0;
}

static int view_offsets(struct node *node, const struct vector *lengths, uint32_t begin,
                        uint32_t rows, struct ArrowArrayView *view)
{
    uint32_t *offsets = new_buffer(view, 1, &node->converted, (rows + 1) * sizeof *offsets);

    if (offsets == NULL)
        return TG_NOMEM;
    offsets[0] = 0;
    for (uint32_t i = 0; i < rows; i++)
        offsets[i + 1] = offsets[i] + load_u32le(vector_fixed(lengths, begin + i));
    return 0;
}

static void set_length(struct ArrowArrayView *view, uint32_t rows)
{
    view->length = rows;
    view->null_count = 0;
    set_buffer(view, 0, NULL, 0);
}

static int view_node(struct node *node, const struct vector *from, uint32_t begin, uint32_t rows,
                     struct ArrowArrayView *view)
{
    set_length(view, rows);
    if (from->has_nulls) {
        uint8_t *bits = new_buffer(view, 0, &node->validity, (rows + 7) / 8);

        if (bits == NULL)
            return TG_NOMEM;
        view->null_count = pack_bits(bits, from->nulls + begin, rows, false);
    }
    if (node->type == NANOARROW_TYPE_STRING || node->type == NANOARROW_TYPE_BINARY)
        return view_text(node, from, begin, rows, view);
    if (node->size == 1)
        return view_fixed(node, from, begin, rows, view);
    return node->type == NANOARROW_TYPE_STRUCT ? 0 : view_offsets(node, from, begin, rows, view);
}

/* Views the next rows of the column, and advances past them. */
static int view_nested(struct node *node, struct packed_column *column, uint32_t rows,
                       struct ArrowArrayView *view)
{
    TG_CHECK(rows <= column->values.rows - column->next);
    int err = view_node(node, &column->values, column->next, rows, view);

    column->next += rows;
    if (err == 0 && node->size > 1 && node->type != NANOARROW_TYPE_STRUCT)
        rows = view->buffer_views[1].data.as_uint32[rows];
    if (node->type == NANOARROW_TYPE_MAP) {
        view = view->children[0];
        set_length(view, rows);
    }
    for (uint32_t at = 1, i = 0; err == 0 && at < node->size; at += node[at].size, i++)
        err = view_nested(&node[at], &column->children[i], rows, view->children[i]);
    return err;
}

/* ---- Messages ---- */

static bool finish_header(struct arrow_writer *w, ArrowErrorCode encoded, struct buf *out)
{
    w->header.size_bytes = 0;
    if (encoded != 0 || ArrowIpcEncoderFinalizeBuffer(&w->encoder, true, &w->header) != 0)
        out->err = TG_NOMEM;
    return out->err == 0;
}

void arrow_writer_schema(struct arrow_writer *w, struct buf *out)
{
    if (finish_header(w, ArrowIpcEncoderEncodeSchema(&w->encoder, &w->schema, NULL), out))
        buf_append(out, w->header.data, (size_t)w->header.size_bytes);
}

static void measure(const struct ArrowArrayView *view, size_t *header, size_t *body)
{
    *header += HEADER_ENTRY_BYTES * (size_t)(1 + view->array->n_buffers);
    for (int64_t i = 0; i < view->array->n_buffers; i++)
        *body += ((size_t)view->buffer_views[i].size_bytes + 7) / 8 * 8;
    for (int64_t i = 0; i < view->n_children; i++)
        measure(view->children[i], header, body);
}

/* nanoarrow encodes the body before the header that precedes it. To save a copy, the body goes
 * straight to its place after the largest possible header, and the header is padded to that size. */
static void append_batch(struct arrow_writer *w, struct buf *out)
{
    size_t header = HEADER_FIXED_BYTES, bytes = 0;

    measure(&w->view, &header, &bytes);
    uint8_t *to = buf_extend(out, header + bytes);
    if (to == NULL)
        return;
    struct ArrowBuffer body = {.data = to + header, .capacity_bytes = (int64_t)bytes};
    if (!finish_header(
            w, ArrowIpcEncoderEncodeSimpleRecordBatch(&w->encoder, &w->view, &body, NULL), out))
        return;
    TG_CHECK((size_t)w->header.size_bytes <= header && (size_t)body.size_bytes == bytes);
    memset(to, 0, header);
    memcpy(to, w->header.data, (size_t)w->header.size_bytes);
    store_u32le(to + 4, (uint32_t)header - 8);
}

void arrow_writer_batch(struct arrow_writer *w, const struct vector *columns, uint32_t begin,
                        uint32_t rows, struct buf *out)
{
    struct node *node = w->nodes;

    if (rows == 0)
        return;
    renew_budget(w, out);
    set_length(&w->view, rows);
    for (int64_t i = 0; out->err == 0 && i < w->view.n_children; i++, node += node->size) {
        TG_CHECK(begin + rows <= columns[i].rows);
        if (node->size == 1)
            out->err = view_node(node, &columns[i], begin, rows, w->view.children[i]);
        else if ((out->err = split_column(w, node, &columns[i], begin, rows)) == 0)
            out->err = view_nested(node, &node->split, rows, w->view.children[i]);
    }
    if (out->err == 0)
        append_batch(w, out);
}

void arrow_writer_end(struct buf *out)
{
    buf_append_u32le(out, UINT32_MAX);
    buf_append_u32le(out, 0);
}
