/* SPDX-License-Identifier: Apache-2.0 */
/* A merge cursor allocates vectors for every input and copies from each separately, which for a rowset of a
 * few rows costs far more than the rows do. Here an input is only a range of row numbers.
 *
 * Every such range is sorted, and the ranges are in (version, ordinal) order, so a stable merge sort by key
 * gives the order of a run. */
#include "participant/storage/compact/flush_batch.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/endian.h"
#include "common/base/hash.h"
#include "common/base/memory_account.h"
#include "common/catalog/row_key.h"
#include "common/types/type_widen.h"
#include "participant/storage/rowset/run_cursor.h"

enum { UNSUITABLE = 1, FULL }; /* results besides 0 and errors */
enum { GATHER_ROWS = 1024 };

struct block_id {
    rowset_id rowset;
    struct digest digest;
};

struct decoded_block {
    struct block_id id;
    uint32_t first_row; /* in the vectors */
    uint32_t rows;
    UT_hash_handle hh;
};

/* The rows that the tablet has in one block. */
struct piece {
    version_t version;
    uint64_t ordinal;   /* of the first row */
    uint32_t first_row; /* in the vectors */
    uint32_t first_item, rows;
};

struct item {
    uint64_t prefix; /* a lower one means a lower key */
    uint32_t row;    /* in the vectors */
    uint32_t piece;
};

struct flush_batch {
    struct memory_account *account;
    struct block_decoder *decoder;
    struct buf scratch;
    size_t bytes_max;
    uint64_t decoded_blocks;

    uint32_t column_count;
    uint32_t ids[COLUMNS_MAX + 1];
    struct vector *columns;
    struct decoded_block *blocks; /* only shared ones, by id */
    size_t bytes;                 /* of the vectors' rows, and of `blocks` */

    /* The current read. */
    uint32_t key_count;
    const struct vector *keys[COLUMNS_MAX];
    struct buf pieces;
    struct item *items; /* twice item_count; the second half is for merging */
    uint32_t item_count, next_item;
};

struct flush_batch *flush_batch_open(struct memory_budget *memory, size_t bytes_max)
{
    struct flush_batch *b = tg_must_calloc(1, sizeof *b);

    b->account = memory_account_open_unlimited(memory);
    b->decoder = block_decoder_open();
    b->bytes_max = bytes_max;
    return b;
}

static void clear_rows(struct flush_batch *b)
{
    struct decoded_block *block = b->blocks;

    HASH_CLEAR(hh, b->blocks);
    for (struct decoded_block *next; block != NULL; block = next) {
        next = block->hh.next;
        memory_free(block);
    }
    for (uint32_t i = 0; i < b->column_count; i++)
        vector_clear(&b->columns[i]);
    b->bytes = 0;
}

static void close_columns(struct flush_batch *b)
{
    clear_rows(b);
    for (uint32_t i = 0; i < b->column_count; i++)
        vector_close(&b->columns[i]);
    free(b->columns);
    b->columns = NULL;
    b->column_count = 0;
}

/* Frees large vectors, or each column would keep the most that it ever held. */
static void forget_rows(struct flush_batch *b)
{
    (b->bytes > b->bytes_max / 32 ? close_columns : clear_rows)(b);
}

void flush_batch_close(struct flush_batch *b)
{
    close_columns(b);
    block_decoder_close(b->decoder);
    buf_close(&b->scratch);
    buf_close(&b->pieces);
    memory_free(b->items);
    memory_account_close(b->account);
    free(b);
}

uint64_t flush_batch_decoded_blocks(const struct flush_batch *b)
{
    return b->decoded_blocks;
}

/* ---- decoding ---- */

static void use_schema(struct flush_batch *b, const struct schema *schema)
{
    bool same = b->column_count == schema_stored_count(schema);

    for (uint32_t i = 0; i < b->column_count && same; i++)
        same = b->ids[i] == schema_stored_id(schema, i) &&
               type_equal(b->columns[i].type, schema_stored_type(schema, i));
    if (!same) {
        close_columns(b);
        b->column_count = schema_stored_count(schema);
        b->columns = tg_must_calloc(b->column_count, sizeof *b->columns);
        for (uint32_t i = 0; i < b->column_count; i++) {
            b->ids[i] = schema_stored_id(schema, i);
            vector_init(&b->columns[i], schema_stored_type(schema, i));
        }
    }
    b->key_count = schema->key_count;
    for (uint32_t i = 0; i < b->key_count; i++)
        b->keys[i] = &b->columns[i];
}

static int decode_column(struct flush_batch *b, const struct block *block, uint32_t column,
                         struct tg_errmsg *msg)
{
    struct vector *out = &b->columns[column];
    const size_t before = out->bytes_len;
    const int at = block_find(block, b->ids[column]);
    struct block_column stored;

    if (at < 0)
        return UNSUITABLE;
    block_column_at(block, (uint32_t)at, &stored);
    if (!type_same_layout(stored.type, out->type))
        return UNSUITABLE;
    int err = block_decode_column(b->decoder, block, (uint32_t)at, out, msg);
    b->bytes += out->bytes_len - before +
                (size_t)block->rows * (out->width > 0 ? out->width : sizeof *out->ends);
    return err == 0 && b->bytes > b->bytes_max ? FULL : err;
}

/* Unless this returns 0, the vectors may differ in length. */
static int decode_block(struct flush_batch *b, struct rowset_reader *reader, uint32_t index,
                        uint32_t rows, struct tg_errmsg *msg)
{
    struct slice bytes;
    struct block block = {0};
    int err = rowset_reader_block(reader, index, &b->scratch, &bytes);

    if (err != 0)
        return tg_fail(msg, err, "could not read block: %s", tg_strerror(err));
    err = block_open(&block, bytes.data, bytes.len, msg);
    if (err == 0 && block.rows != rows)
        err = tg_fail(msg, TG_CORRUPT, "block has %u rows, but the rowset metadata specifies %u",
                      block.rows, rows);
    if (err == 0 && rows > VECTOR_ROWS_MAX - b->columns[0].rows)
        return FULL;
    for (uint32_t i = 0; i < b->column_count && err == 0; i++)
        err = decode_column(b, &block, i, msg);
    b->decoded_blocks++;
    return err;
}

/* Finds the tablet's first row of a block in the vectors, decoding the block if necessary. */
static int find_block(struct flush_batch *b, struct rowset_reader *reader, uint32_t index,
                      uint32_t *first_row, struct tg_errmsg *msg)
{
    const struct rowset_meta *meta = reader->meta;
    struct decoded_block *found;
    const struct block_id id = {meta->rowset, meta->digest};
    const unsigned hash = load_u32le(meta->digest.bytes) + (unsigned)meta->rowset;

    *first_row = b->columns[0].rows;
    if (!rowset_is_shared(meta))
        return decode_block(b, reader, index, meta->blocks[index].rows, msg);
    HASH_FIND_BYHASHVALUE(hh, b->blocks, &id, sizeof id, hash, found);
    if (found == NULL) {
        int err = decode_block(b, reader, index, meta->shared_rows, msg);

        if (err != 0 || (found = memory_alloc(sizeof *found)) == NULL)
            return err != 0 ? err : TG_NOMEM;
        *found =
            (struct decoded_block){.id = id, .first_row = *first_row, .rows = meta->shared_rows};
        HASH_ADD_BYHASHVALUE(hh, b->blocks, id, sizeof id, hash, found);
        b->bytes += sizeof *found;
    }
    *first_row = found->first_row + meta->first_row;
    return found->rows == meta->shared_rows ? 0 : UNSUITABLE;
}

/* `load` is the rowset's index in its version. */
static int add_rowset(struct flush_batch *b, struct rowset_reader *reader, version_t version,
                      uint64_t load, struct tg_errmsg *msg)
{
    const struct rowset_meta *meta = reader->meta;

    if (meta->rules.len > 0)
        return UNSUITABLE;
    for (uint32_t i = 0; i < meta->block_count; i++) {
        struct piece piece = {.version = version,
                              .ordinal = load << ORDINAL_LOAD_SHIFT | (uint64_t)i
                                                                          << ORDINAL_BLOCK_SHIFT,
                              .first_item = b->item_count,
                              .rows = meta->blocks[i].rows};
        int err = find_block(b, reader, i, &piece.first_row, msg);

        if (err < 0)
            tg_wrap(msg, err, "tablet %lu, rowset %lu, block %u", meta->tablet, meta->rowset, i);
        if (err != 0)
            return err;
        buf_append(&b->pieces, &piece, sizeof piece);
        b->item_count += piece.rows;
    }
    return b->item_count * 2 * sizeof *b->items > b->bytes_max ? UNSUITABLE : b->pieces.err;
}

static int add_inputs(struct flush_batch *b, struct store *store, tablet_id tablet,
                      const struct merge_input *inputs, uint32_t count, struct tg_errmsg *msg)
{
    int err = 0;

    buf_clear(&b->pieces);
    b->item_count = b->next_item = 0;
    for (uint32_t i = 0, load = 0; i < count && err == 0; i++) {
        struct rowset_reader reader;

        TG_CHECK(!is_run_part(inputs[i].rowset));
        TG_CHECK(i == 0 || inputs[i - 1].version <= inputs[i].version);
        load = i > 0 && inputs[i - 1].version == inputs[i].version ? load + 1 : 0;
        err =
            rowset_reader_open_version(store, tablet, inputs[i].version, inputs[i].rowset, &reader);
        if (err != 0)
            return tg_fail(msg, err, "could not read tablet %lu, rowset %lu: %s", tablet,
                           inputs[i].rowset, tg_strerror(err));
        err = add_rowset(b, &reader, inputs[i].version, load, msg);
        rowset_reader_close(&reader);
    }
    return err;
}

/* ---- sorting ---- */

static inline bool is_below(const struct flush_batch *b, const struct item *x, const struct item *y)
{
    if (x->prefix != y->prefix)
        return x->prefix < y->prefix;
    return row_key_compare(b->keys, x->row, b->keys, y->row, b->key_count) < 0;
}

/* Merges the sorted items [begin, middle) and [middle, end). Keys that grow with time mostly are in place,
 * so the items before and after the overlap are not touched. */
static void merge_items(struct flush_batch *b, uint32_t begin, uint32_t middle, uint32_t end)
{
    struct item *items = b->items, *left = items + b->item_count;

    for (uint32_t high = middle; begin < high;) {
        const uint32_t probe = begin + (high - begin) / 2;

        if (is_below(b, &items[middle], &items[probe]))
            high = probe;
        else
            begin = probe + 1;
    }
    const struct item *left_end = left + (middle - begin), *right = items + middle;
    struct item *to = items + begin;

    memcpy(left, to, (middle - begin) * sizeof *to);
    while (left < left_end && right < items + end) {
        const bool takes_right = is_below(b, right, left);

        *to++ = *(takes_right ? right : left);
        right += takes_right;
        left += !takes_right;
    }
    memcpy(to, left, (size_t)(left_end - left) * sizeof *to);
}

static void sort_pieces(struct flush_batch *b, const struct piece *pieces, size_t count)
{
    if (count < 2)
        return;
    sort_pieces(b, pieces, count / 2);
    sort_pieces(b, pieces + count / 2, count - count / 2);
    merge_items(b, pieces->first_item, pieces[count / 2].first_item,
                pieces[count - 1].first_item + pieces[count - 1].rows);
}

static int sort_rows(struct flush_batch *b)
{
    const struct piece *pieces = (const void *)b->pieces.data;
    const uint32_t count = (uint32_t)(b->pieces.len / sizeof *pieces);
    /* Such a key is a signed integer (type_can_be_key), whose last byte row_key_prefix would cut off. */
    const bool is_word = b->keys[0]->width == sizeof(uint64_t) && !b->keys[0]->has_nulls;

    memory_free(b->items);
    b->items = memory_alloc((size_t)b->item_count * 2 * sizeof *b->items);
    if (b->items == NULL)
        return TG_NOMEM;
    for (uint32_t p = 0, at = 0; p < count; p++)
        for (uint32_t row = pieces[p].first_row; row < pieces[p].first_row + pieces[p].rows; row++)
            b->items[at++] = (struct item){is_word ? load_u64le(vector_fixed(b->keys[0], row)) ^
                                                         UINT64_C(1) << 63
                                                   : row_key_prefix(b->keys, b->key_count, row),
                                           row, p};
    sort_pieces(b, pieces, count);
    return 0;
}

int flush_batch_start(struct flush_batch *b, struct store *store, tablet_id tablet,
                      const struct merge_input *inputs, uint32_t input_count,
                      const struct schema *schema, struct tg_errmsg *msg)
{
    struct memory_account *outer = memory_account_enter(b->account);

    if (b->blocks == NULL)
        forget_rows(b);
    use_schema(b, schema);
    const bool was_empty = b->bytes == 0;
    int err = add_inputs(b, store, tablet, inputs, input_count, msg);

    if (err == FULL && !was_empty) {
        forget_rows(b);
        use_schema(b, schema);
        err = add_inputs(b, store, tablet, inputs, input_count, msg);
    }
    if (err == 0)
        err = sort_rows(b);
    if (err != 0) {
        close_columns(b);
        b->item_count = 0;
    }
    memory_account_enter(outer);
    return err < 0 ? err : err == 0;
}

/* ---- reading ---- */

int flush_batch_next(struct flush_batch *b, uint32_t max, struct vector *out,
                     struct vector *versions, struct vector *ordinals, uint32_t *rows)
{
    const struct piece *pieces = (const void *)b->pieces.data;
    const struct item *items = b->items + b->next_item;
    const uint64_t fitting = 1 + (uint64_t)MERGE_BATCH_BYTES * b->columns[0].rows / (1 + b->bytes);
    const uint32_t count =
        (uint32_t)MIN(MIN(max, GATHER_ROWS), MIN(fitting, b->item_count - b->next_item));
    uint32_t order[GATHER_ROWS];
    int err = vector_reserve(versions, count, 0);

    if (err == 0 && ordinals != NULL)
        err = vector_reserve(ordinals, count, 0);
    if (err != 0)
        return err;
    for (uint32_t i = 0; i < count; i++) {
        const struct piece *piece = &pieces[items[i].piece];
        const uint64_t ordinal = piece->ordinal + (items[i].row - piece->first_row);

        order[i] = items[i].row;
        vector_push_fixed(versions, &piece->version);
        if (ordinals != NULL)
            vector_push_fixed(ordinals, &ordinal);
    }
    for (uint32_t i = 0; i < b->column_count && err == 0; i++)
        err = vector_gather(&out[i], &b->columns[i], order, count);
    b->next_item += count;
    *rows = count;
    return err;
}
