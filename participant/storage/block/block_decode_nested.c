/* SPDX-License-Identifier: Apache-2.0 */
/* Reads BLOCK_NESTED; block_nested.h has the layout.
 *
 * The wanted rows of a container select ranges of its children's rows. Each column decodes only its ranges,
 * so that joining can take the rows of all columns in order.
 *
 * A few bytes of a damaged block can claim millions of elements. Every row of every column is therefore
 * charged to the size that the packed values are said to have, before anything is allocated for it. */
#include <sys/param.h>

#include "common/base/check.h"
#include "common/types/packed.h"
#include "participant/storage/block/block_nested.h"

/* Rows [begin, end) of a column. Lists of them ascend and have no empty range. */
struct range {
    uint32_t begin, end;
};

struct reading {
    struct block_decoder *decoder;
    struct cursor in;
    int64_t bytes_left; /* of the packed values */
    uint32_t columns;
    struct buf selected; /* uint32_t: rows of a piece */
};

static void add_range(struct buf *list, uint32_t begin, uint32_t end)
{
    struct range *last =
        list->len > 0 ? (struct range *)(void *)(list->data + list->len) - 1 : NULL;

    if (last != NULL && last->end == begin)
        last->end = end;
    else if (begin < end)
        buf_append(list, &(struct range){begin, end}, sizeof(struct range));
}

/* The ranges of a list that have not been passed yet. */
struct ranges {
    const struct range *at;
    size_t count;
};

static struct ranges ranges_of(const struct buf *list)
{
    return (struct ranges){(const void *)list->data, list->len / sizeof(struct range)};
}

/* Whether a row is wanted. The rows must be given in order. */
static bool is_wanted(struct ranges *wanted, uint32_t row)
{
    for (; wanted->count > 0 && wanted->at->end <= row; wanted->count--)
        wanted->at++;
    return wanted->count > 0 && wanted->at->begin <= row;
}

static int charge(struct reading *r, uint64_t bytes)
{
    r->bytes_left -= (int64_t)bytes;
    return r->bytes_left < 0 ? TG_CORRUPT : 0;
}

/* ---- Pieces ---- */

/* Selects the wanted rows of the piece that has `rows` rows from `first` on. */
static int select_rows(struct reading *r, struct ranges *wanted, uint32_t first, uint32_t rows,
                       struct block_window *window)
{
    const uint32_t end = first + rows;

    *window = (struct block_window){.rows = rows};
    if (is_wanted(wanted, first) && wanted->at->end >= end) {
        window->count = rows;
        return 0;
    }
    if (wanted->count == 0 || wanted->at->begin >= end)
        return 0;
    buf_clear(&r->selected);
    uint32_t *selected = (void *)buf_extend(&r->selected, rows * sizeof *selected);
    if (selected == NULL)
        return TG_NOMEM;
    for (size_t i = 0; i < wanted->count && wanted->at[i].begin < end; i++)
        for (uint32_t row = MAX(wanted->at[i].begin, first); row < MIN(wanted->at[i].end, end);
             row++)
            selected[window->count++] = row - first;
    window->selected = selected;
    return 0;
}

/* Consumes a piece of window.rows rows, and appends its window. */
static int read_piece(struct reading *r, struct block_window window, struct vector *out)
{
    struct block_column column = {.type = out->type};

    column.encoding = cursor_u8(&r->in);
    column.flags = cursor_u8(&r->in);
    column.len = cursor_u32le(&r->in);
    const struct block piece = {.data = cursor_bytes(&r->in, column.len).data, .rows = window.rows};
    const size_t bytes_before = out->bytes_len;

    if (r->in.err != 0 || !block_flat_is_valid(&piece, &column))
        return TG_CORRUPT;
    const int err =
        window.count > 0 ? block_decode_flat(r->decoder, &piece, &column, window, out) : 0;
    return err != 0 ? err : charge(r, out->bytes_len - bytes_before);
}

static int read_leaf(struct reading *r, uint32_t rows, struct ranges wanted, struct vector *out)
{
    int err = 0;

    for (uint32_t first = 0; err == 0 && first < rows; first += BLOCK_PIECE_ROWS) {
        struct block_window window;

        err = select_rows(r, &wanted, first, MIN(rows - first, BLOCK_PIECE_ROWS), &window);
        if (err == 0)
            err = read_piece(r, window, out);
    }
    return err;
}

/* ---- Columns ---- */

/* What the lengths of a container say of its children. */
struct children {
    uint32_t rows;
    struct buf wanted; /* struct range */
};

/* Reads all lengths of a container, and keeps the wanted ones. */
static int read_lengths(struct reading *r, uint32_t rows, struct ranges wanted,
                        struct packed_column *column, struct children *children)
{
    const uint32_t length_max = column->tag == PACKED_STRUCT ? 1 : VECTOR_ROWS_MAX;
    const uint32_t length_min = column->tag == PACKED_STRUCT ? 1 : 0;
    const struct range all = {0, rows};
    struct vector lengths;
    uint64_t total = 0;
    uint32_t row = 0;

    vector_init(&lengths, column->values.type);
    int err = read_leaf(r, rows, (struct ranges){&all, 1}, &lengths);
    const uint32_t *values = (const void *)lengths.fixed;

    for (uint32_t i = 0; err == 0 && i < rows; i++)
        if (values[i] > length_max || (values[i] < length_min && !vector_is_null(&lengths, i)))
            err = TG_CORRUPT;
    for (size_t i = 0; err == 0 && i < wanted.count; i++) {
        const struct range range = wanted.at[i];

        for (; row < range.begin; row++)
            total += values[row];
        const uint64_t first = total;
        for (; row < range.end; row++)
            total += values[row];
        add_range(&children->wanted, (uint32_t)first, (uint32_t)total);
        err = vector_append_range(&column->values, &lengths, range.begin, range.end - range.begin);
    }
    for (; err == 0 && row < rows; row++)
        total += values[row];
    vector_close(&lengths);
    children->rows = (uint32_t)total;
    if (err == 0 && total > VECTOR_ROWS_MAX)
        return TG_CORRUPT;
    return err != 0 ? err : children->wanted.err;
}

static int read_tag(struct reading *r, struct packed_column *column, unsigned depth)
{
    const uint8_t tag = cursor_u8(&r->in);
    const uint32_t fields = tag == PACKED_STRUCT ? cursor_u16le(&r->in) : 0;

    if (r->in.err != 0 || fields > TYPE_NODES_MAX ||
        (packed_is_container(tag) && depth == TYPE_DEPTH_MAX))
        return TG_CORRUPT;
    const int err = tag != PACKED_NULL ? packed_column_set_tag(column, tag, fields) : 0;

    r->columns += column->child_count;
    return r->columns > TYPE_NODES_MAX ? TG_CORRUPT : err;
}

static int read_name(struct reading *r, uint32_t rows, struct packed_column *field)
{
    const struct slice name = cursor_bytes(&r->in, cursor_u8(&r->in));

    if (name.len == 0 || name.len >= NAME_BYTES) /* also after an error of the cursor */
        return TG_CORRUPT;
    packed_column_set_name(field, name);
    return charge(r, (uint64_t)rows * (1 + name.len));
}

static int read_column(struct reading *r, uint32_t rows, struct ranges wanted,
                       struct packed_column *column, unsigned depth)
{
    struct children children = {.wanted = BUF_INIT};
    int err = read_tag(r, column, depth);

    if (err != 0 || column->child_count == 0)
        return err != 0 ? err : read_leaf(r, rows, wanted, &column->values);
    err = read_lengths(r, rows, wanted, column, &children);
    for (uint32_t i = 0; err == 0 && i < column->child_count; i++) {
        struct packed_column *child = &column->children[i];

        err = charge(r, children.rows); /* each takes a byte at least */
        if (err == 0 && column->tag == PACKED_STRUCT)
            err = read_name(r, children.rows, child);
        if (err == 0)
            err = read_column(r, children.rows, ranges_of(&children.wanted), child, depth + 1);
    }
    buf_close(&children.wanted);
    return err;
}

/* ---- Rows ---- */

/* What precedes the root column. */
struct head {
    uint32_t bytes;
    uint8_t nulls_are_empty;
};

/* Initializes `root`, which must be closed in either case. */
static int read_root(struct block_decoder *decoder, struct slice data, struct block_window window,
                     struct head *head, struct packed_column *root)
{
    struct reading r = {.decoder = decoder};
    struct buf wanted = BUF_INIT;

    packed_column_init(root);
    cursor_init(&r.in, data.data, data.len);
    r.bytes_left = head->bytes = cursor_u32le(&r.in);
    head->nulls_are_empty = cursor_u8(&r.in);
    if (head->bytes > BLOCK_BYTES_MAX || head->nulls_are_empty > 1)
        return TG_CORRUPT;
    if (window.selected == NULL)
        add_range(&wanted, window.begin, window.begin + window.count);
    for (uint32_t i = 0; window.selected != NULL && i < window.count; i++)
        add_range(&wanted, window.selected[i], window.selected[i] + 1);
    int err =
        wanted.err != 0 ? wanted.err : read_column(&r, window.rows, ranges_of(&wanted), root, 0);

    if (err == 0)
        err = packed_is_container(root->tag) ? cursor_finish(&r.in) : TG_CORRUPT;
    buf_close(&wanted);
    buf_close(&r.selected);
    return err;
}

int block_decode_nested(struct block_decoder *decoder, const struct block *block,
                        const struct block_column *column, struct block_window window,
                        struct vector *out)
{
    const uint32_t rows_before = out->rows;
    const size_t bytes_before = out->bytes_len;
    struct packed_column root;
    struct head head;
    int err = read_root(decoder, slice_of(block->data + column->offset, column->len), window, &head,
                        &root);
    struct packed_join join = {.nulls_are_empty = head.nulls_are_empty != 0};

    if (err == 0)
        err = packed_join(&join, &root, out);
    if (err == 0 && out->bytes_len - bytes_before > head.bytes)
        err = TG_CORRUPT;
    if (err != 0) {
        out->rows = rows_before;
        out->bytes_len = bytes_before;
    }
    packed_column_close(&root);
    return err;
}

/* ---- Deferred columns ---- */

/* The mark, and whether the block has short frames. Neither a packed value nor JSON begins with that byte. */
enum { DEFERRED_MARK = PACKED_NULL, DEFERRED_HEAD_BYTES = 2 };

uint32_t block_nested_bytes(const struct block *block, const struct block_column *column)
{
    return column->encoding == BLOCK_NESTED && column->len >= sizeof(uint32_t)
               ? load_u32le(block->data + column->offset)
               : 0;
}

int block_defer_nested(const struct block *block, const struct block_column *column,
                       struct vector *out)
{
    vector_clear(out);
    const int err = vector_reserve(out, block->rows, DEFERRED_HEAD_BYTES + (size_t)column->len);

    if (err != 0)
        return err;
    out->bytes[0] = DEFERRED_MARK;
    out->bytes[1] = block->has_short_frames;
    memcpy(out->bytes + DEFERRED_HEAD_BYTES, block->data + column->offset, column->len);
    out->bytes_len = DEFERRED_HEAD_BYTES + (size_t)column->len;
    while (out->rows < block->rows)
        out->ends[out->rows++] = (uint32_t)out->bytes_len;
    return 0;
}

bool block_is_deferred(const struct vector *vector)
{
    return type_is_nested(vector->type) && vector->rows > 0 &&
           vector->ends[0] >= DEFERRED_HEAD_BYTES && vector->bytes[0] == DEFERRED_MARK;
}

int block_decode_deferred(struct block_decoder *decoder, const struct vector *deferred,
                          struct packed_column *root)
{
    const struct block_window all = {.rows = deferred->rows, .count = deferred->rows};
    struct head head;

    TG_CHECK(block_is_deferred(deferred));
    decoder->has_short_frames = deferred->bytes[1] != 0;
    return read_root(
        decoder,
        slice_of(deferred->bytes + DEFERRED_HEAD_BYTES, deferred->ends[0] - DEFERRED_HEAD_BYTES),
        all, &head, root);
}
