/* SPDX-License-Identifier: Apache-2.0 */
/* The layout of a block: header, directory, null bitmaps and checksum around the encoded columns.
 *
 *   0        24                    24 + 24 n                                      length - 8 length
 *   ┌────────┬────────┬───┬────────┬──────────────┬──────────────┬───┬────────────┬───────────┐
 *   │ header │ column │ … │ column │ column 0     │ column 1     │ … │ column n-1 │ XXH3-64   │
 *   │        │ 0      │   │ n-1    │ data         │ data         │   │ data       │ of all    │
 *   └────────┴────────┴───┴────────┴──────────────┴──────────────┴───┴────────────┴───────────┘
 *             directory: id, type, encoding, flags, offset, len
 *
 *   column data:  [null bitmap or runs] [min, max: fixed width only] [values as the encoding says]
 *
 * Columns are contiguous, so validation accounts for every byte.
 */
#include "participant/storage/block/rowset_block.h"

#include <lz4.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/activity.h"
#include "common/base/check.h"
#include "common/base/checksum.h"
#include "common/base/endian.h"
#include "common/base/knob.h"
#include "participant/storage/block/block_bitpack.h"
#include "participant/storage/block/block_encode.h"
#include "participant/storage/block/block_format.h"
#include "participant/storage/block/block_scale.h"

enum {
    SPARSE_ROWS_MIN = 64,
    SPARSE_NULL_SHARE = 8, /* a column is sparse if one row in so many is null */
    /* Smaller blocks use LZ4. They come from small loads, which may run on the event loop, and are
     * compressed together when they are packed. */
    ZSTD_BLOCK_BYTES_MIN = 32 * 1024
};

struct block_encoder *block_encoder_open(void)
{
    struct block_encoder *encoder = tg_must_calloc(1, sizeof *encoder);
    encoder->lz4_state = tg_must_malloc((size_t)LZ4_sizeofState());
    return encoder;
}

void block_encoder_close(struct block_encoder *encoder)
{
    if (encoder == NULL)
        return;
    free(encoder->memory);
    free(encoder->slots);
    free(encoder->entries);
    free(encoder->lz4_state);
    free(encoder);
}

/* One allocation for all arrays; each starts at a cache line. */
static int reserve_rows(struct block_encoder *encoder, uint32_t rows)
{
    if (rows <= encoder->rows)
        return 0;
    enum { LINE = 64 };
    size_t n = rows <= ENCODER_ROWS_SMALL ? ENCODER_ROWS_SMALL
               : rows <= BLOCK_ROWS       ? BLOCK_ROWS
                                          : BLOCK_ROWS_MAX;
    size_t narrow_bytes = n * sizeof(int32_t) + LINE;
    size_t starts_bytes = n * sizeof(uint32_t) + LINE;
    size_t small_bytes = n * sizeof(uint32_t);
    size_t size = n * 16 + n * 8 + narrow_bytes + starts_bytes + n * 8 + small_bytes;
    uint8_t *memory = aligned_alloc(LINE, size);
    if (memory == NULL)
        return TG_NOMEM;
    free(encoder->memory);
    encoder->memory = memory;
    encoder->rows = (uint32_t)n;

    encoder->filled = memory;
    memory += n * 16;
    encoder->wide = (int64_t *)(void *)memory;
    memory += n * 8;
    encoder->narrow = (int32_t *)(void *)(memory + LINE); /* index -1 is used */
    memory += narrow_bytes;
    encoder->run_starts = (uint32_t *)(void *)memory;
    memory += starts_bytes;
    encoder->run_values = (uint64_t *)(void *)memory;
    memory += n * 8;
    encoder->small = (uint32_t *)(void *)memory;
    return 0;
}

#define BYTE_ONES UINT64_C(0x0101010101010101)

/* The first row from `at` on whose flag differs from is_null, or `count`. */
static uint32_t skip_flags(const uint8_t *nulls, uint32_t at, uint32_t count, bool is_null)
{
    while (count - at >= 8 && load_u64le(nulls + at) == is_null * BYTE_ONES)
        at += 8;
    while (at < count && (nulls[at] != 0) == is_null)
        at++;
    return at;
}

/* Appends nothing and returns false unless the runs take at most half as much as a bitmap. */
static bool append_null_runs(const uint8_t *nulls, uint32_t count, struct buf *out)
{
    size_t start = out->len;
    uint32_t runs = 0;
    buf_append_u16le(out, 0);
    for (uint32_t at = 0, end; (at = skip_flags(nulls, at, count, false)) < count; at = end) {
        if (NULL_RUNS_HEADER_BYTES + ++runs * NULL_RUN_BYTES > count / 16) {
            out->len = start;
            return false;
        }
        end = skip_flags(nulls, at, count, true);
        buf_append_u32le(out, at | (end - 1) << 16);
    }
    if (out->err == 0)
        store_u16le(out->data + start, (uint16_t)runs);
    return true;
}

/* Packs null flags into a bitmap, lowest bit first. */
static void append_bitmap(const uint8_t *nulls, uint32_t count, struct buf *out)
{
    uint8_t *to = buf_extend(out, (count + 7) / 8);
    if (to == NULL)
        return;
    for (uint32_t i = 0; i < count; i += 8) {
        uint64_t eight = 0;
        memcpy(&eight, nulls + i, count - i < 8 ? count - i : 8);
        uint64_t low7 = 0x7F * BYTE_ONES;
        eight = ((((eight & low7) + low7) | eight) >> 7) & BYTE_ONES; /* normalize to 0 or 1 */
        *to++ = (uint8_t)((eight * UINT64_C(0x0102040810204080)) >> 56);
    }
}

static bool is_sparse(const uint8_t *nulls, uint32_t count)
{
    uint32_t null_count = 0;

    for (uint32_t i = 0; i < count; i++)
        null_count += nulls[i] != 0;
    return count >= KNOB(SPARSE_ROWS_MIN) && null_count >= count / SPARSE_NULL_SHARE;
}

/* Copies the values that are not null, and returns their count. Inlined for each width. */
static inline uint32_t gather_present(const uint8_t *values, const uint8_t *nulls, uint32_t count,
                                      size_t width, uint8_t *to)
{
    uint32_t present = 0;

    for (size_t i = 0; i < count; i++) {
        memcpy(to + present * width, values + i * width, width);
        present += nulls[i] == 0;
    }
    return present;
}

/* Returns a view of the rows that are not null, which borrows from `vector` and encoder->filled. */
static struct vector without_nulls(struct block_encoder *encoder, const struct vector *vector,
                                   uint32_t begin, uint32_t count)
{
    const uint8_t *nulls = vector->nulls + begin;
    const unsigned width = vector->width;
    struct vector view = {.type = vector->type, .width = vector->width};

    if (width > 0) {
        const uint8_t *values = vector_fixed(vector, begin);

        view.fixed = encoder->filled;
        view.rows = width == 4   ? gather_present(values, nulls, count, 4, view.fixed)
                    : width == 8 ? gather_present(values, nulls, count, 8, view.fixed)
                                 : gather_present(values, nulls, count, width, view.fixed);
        return view;
    }
    const uint32_t from = begin == 0 ? 0 : vector->ends[begin - 1];
    bool null_has_bytes = false;

    view.ends = (uint32_t *)(void *)encoder->filled;
    view.bytes = vector->bytes == NULL ? NULL : vector->bytes + from;
    for (uint32_t i = 0, previous = from; i < count; previous = vector->ends[begin + i++]) {
        null_has_bytes |= (nulls[i] != 0) & (vector->ends[begin + i] != previous);
        view.ends[view.rows] = vector->ends[begin + i] - from;
        view.rows += nulls[i] == 0;
    }
    TG_CHECK(!null_has_bytes); /* they would become part of the next value */
    return view;
}

static int encode_values(struct block_encoder *encoder, const struct vector *vector, uint32_t begin,
                         uint32_t count, bool has_nulls, struct buf *out,
                         struct block_encoded *encoded)
{
    if (vector->width > 0)
        return block_encode_fixed(encoder, vector, begin, count, has_nulls, out, encoded);
    return block_encode_bytes(encoder, vector, begin, count, has_nulls, out, encoded);
}

static int encode_column(struct block_encoder *encoder, const struct vector *vector, uint32_t begin,
                         uint32_t count, struct buf *out, struct block_encoded *encoded)
{
    const uint8_t *nulls = vector->has_nulls ? vector->nulls + begin : NULL;
    if (nulls != NULL && skip_flags(nulls, 0, count, true) == count) {
        *encoded = (struct block_encoded){BLOCK_CONSTANT, BLOCK_ALL_NULL};
        return 0;
    }
    bool has_nulls = nulls != NULL && skip_flags(nulls, 0, count, false) < count;
    encoded->flags = has_nulls ? BLOCK_HAS_NULLS : 0;
    if (has_nulls && append_null_runs(nulls, count, out))
        encoded->flags |= BLOCK_NULL_RUNS;
    else if (has_nulls)
        append_bitmap(nulls, count, out);
    if (!has_nulls || !encoder->allows_sparse_and_scaled || !is_sparse(nulls, count))
        return encode_values(encoder, vector, begin, count, has_nulls, out, encoded);

    const struct vector present = without_nulls(encoder, vector, begin, count);
    const int err = encode_values(encoder, &present, 0, present.rows, false, out, encoded);
    /* A constant has the same bytes either way, and decodes faster without the flag. */
    if (encoded->encoding != BLOCK_CONSTANT || (encoded->flags & BLOCK_SCALED) != 0)
        encoded->flags |= BLOCK_SPARSE;
    return err;
}

static void write_entry(uint8_t *to, uint32_t id, struct column_type type,
                        struct block_encoded encoded, size_t offset, size_t len)
{
    memset(to, 0, ENTRY_BYTES);
    store_u32le(to + ENTRY_AT_ID, id);
    to[ENTRY_AT_KIND] = type.kind;
    to[ENTRY_AT_PRECISION] = type.precision;
    to[ENTRY_AT_SCALE] = type.scale;
    to[ENTRY_AT_ENCODING] = encoded.encoding;
    store_u32le(to + ENTRY_AT_TYPE_LENGTH, type.length);
    to[ENTRY_AT_FLAGS] = encoded.flags;
    store_u32le(to + ENTRY_AT_OFFSET, (uint32_t)offset);
    store_u32le(to + ENTRY_AT_LEN, (uint32_t)len);
}

static int append_block(struct block_encoder *encoder, const struct vector *const *columns,
                        const uint32_t *ids, uint32_t column_count, uint32_t begin, uint32_t count,
                        struct buf *out)
{
    size_t start = out->len;
    uint8_t *header = buf_extend(out, BLOCK_HEADER_BYTES + (size_t)column_count * ENTRY_BYTES);
    if (header == NULL)
        return TG_NOMEM;
    for (uint32_t i = 0; i < column_count; i++) {
        struct block_encoded encoded = {0};
        size_t offset = out->len - start;
        int err = encode_column(encoder, columns[i], begin, count, out, &encoded);
        if (err == 0)
            err = out->err;
        if (err != 0)
            return err;
        size_t len = out->len - start - offset;
        if (offset + len + BLOCK_TRAILER_BYTES > BLOCK_BYTES_MAX)
            return TG_LIMIT;
        write_entry(out->data + start + BLOCK_HEADER_BYTES + (size_t)i * ENTRY_BYTES, ids[i],
                    columns[i]->type, encoded, offset, len);
    }
    header = out->data + start;
    size_t sum_at = out->len - start;
    memset(header, 0, BLOCK_HEADER_BYTES);
    memcpy(header + BLOCK_AT_MAGIC, BLOCK_MAGIC, 4);
    store_u16le(header + BLOCK_AT_VERSION, BLOCK_VERSION);
    store_u32le(header + BLOCK_AT_LENGTH, (uint32_t)(sum_at + BLOCK_TRAILER_BYTES));
    store_u32le(header + BLOCK_AT_ROWS, count);
    store_u32le(header + BLOCK_AT_COLUMNS, column_count);
    buf_append_u64le(out, checksum64(header, sum_at));
    return out->err;
}

uint64_t block_decoded_bytes(const struct vector *const *columns, uint32_t column_count,
                             uint32_t begin, uint32_t count)
{
    uint64_t bytes = 0;

    for (uint32_t i = 0; i < column_count; i++) {
        const struct vector *column = columns[i];

        if (column->width > 0)
            bytes += (uint64_t)column->width * count;
        else
            bytes += column->ends[begin + count - 1] - (begin == 0 ? 0 : column->ends[begin - 1]);
    }
    return bytes;
}

int block_encode(struct block_encoder *encoder, enum compression compression,
                 const struct vector *const *columns, const uint32_t *ids, uint32_t column_count,
                 uint32_t begin, uint32_t count, struct buf *out)
{
    if (count == 0 || count > BLOCK_ROWS_MAX || column_count == 0 ||
        column_count > BLOCK_COLUMNS_MAX)
        return TG_LIMIT;
    for (uint32_t i = 0; i < column_count; i++)
        TG_CHECK(begin <= columns[i]->rows && count <= columns[i]->rows - begin);
    if (out->err != 0)
        return out->err;
    if (reserve_rows(encoder, count) != 0)
        return TG_NOMEM;
    encoder->allows_sparse_and_scaled = compression != COMPRESSION_UNSET;
    encoder->allows_zstd =
        compression == COMPRESSION_ZSTD &&
        block_decoded_bytes(columns, column_count, begin, count) >= KNOB(ZSTD_BLOCK_BYTES_MIN);
    size_t start = out->len;
    int err = append_block(encoder, columns, ids, column_count, begin, count, out);
    if (err != 0) {
        out->len = start;
        out->err = 0;
    }
    return err;
}

/* The size of the null bitmap or runs. The column must lie within the block. */
static uint32_t null_bytes(const struct block *block, const struct block_column *column)
{
    if ((column->flags & BLOCK_NULL_RUNS) == 0)
        return (column->flags & BLOCK_HAS_NULLS) != 0 ? (block->rows + 7) / 8 : 0;
    uint32_t runs =
        column->len >= NULL_RUNS_HEADER_BYTES ? load_u16le(block->data + column->offset) : 0;
    return NULL_RUNS_HEADER_BYTES + runs * NULL_RUN_BYTES;
}

/* Validates a directory entry. Returns the offset of the next column, or 0 if it is invalid. */
static uint64_t check_column(const struct block *block, const struct block_column *column,
                             const uint8_t *entry, uint64_t begin)
{
    const uint8_t *reserved = entry + ENTRY_AT_RESERVED;
    if (column->offset != begin || (reserved[0] | reserved[1] | reserved[2]) != 0)
        return 0;
    if (begin + column->len > block->len)
        return 0;
    if (column->type.kind < TYPE_BOOLEAN || column->type.kind > TYPE_KIND_LAST)
        return 0;
    if (column->encoding < BLOCK_PLAIN || column->encoding > BLOCK_GROUPS)
        return 0;
    unsigned flags = column->flags;
    if ((flags & (BLOCK_NULL_RUNS | BLOCK_SPARSE)) != 0 && (flags & BLOCK_HAS_NULLS) == 0)
        return 0;
    bool is_packed = column->encoding >= BLOCK_FOR && column->encoding != BLOCK_DICTIONARY;
    if ((flags & BLOCK_TIME_UNIT) != 0 && (column->type.kind != TYPE_DATETIME || !is_packed))
        return 0;
    bool is_bytes = type_is_bytes(column->type);
    if ((flags & BLOCK_ALL_NULL) != 0) {
        if (flags != BLOCK_ALL_NULL || column->encoding != BLOCK_CONSTANT || column->len != 0)
            return 0;
    } else {
        uint64_t min_len = is_bytes ? 0 : 2 * (uint64_t)type_width(column->type);
        if (column->len < null_bytes(block, column) + min_len)
            return 0;
    }
    if ((flags & BLOCK_LZ4) != 0 && (!is_bytes || column->encoding != BLOCK_PLAIN))
        return 0;
    if ((flags & BLOCK_ZSTD) != 0 &&
        (is_packed || column->encoding == BLOCK_CONSTANT || (flags & BLOCK_LZ4) != 0))
        return 0;
    if ((flags & BLOCK_SCALED) != 0 &&
        (!block_scale_applies(column->type) || column->encoding == BLOCK_PLAIN))
        return 0;
    if (is_bytes ? is_packed : column->encoding == BLOCK_DICTIONARY)
        return 0;
    return begin + column->len;
}

int block_open(struct block *block, const void *data, size_t len, struct tg_errmsg *msg)
{
    const uint8_t *bytes = data;
    activity_note_progress();
    *block = (struct block){0};
    if (len < BLOCK_HEADER_BYTES + ENTRY_BYTES + BLOCK_TRAILER_BYTES || len > BLOCK_BYTES_MAX)
        return tg_fail(msg, TG_CORRUPT, "block: invalid length %zu", len);
    if (memcmp(bytes + BLOCK_AT_MAGIC, BLOCK_MAGIC, 4) != 0)
        return tg_fail(msg, TG_CORRUPT, "block: invalid magic number");
    if (load_u32le(bytes + BLOCK_AT_LENGTH) != len)
        return tg_fail(msg, TG_CORRUPT, "block: header length %u does not match actual length %zu",
                       load_u32le(bytes + BLOCK_AT_LENGTH), len);
    /* The length and checksum have the same position in every version. Checking them first keeps
     * corruption from being reported as an unknown version. */
    size_t sum_at = len - BLOCK_TRAILER_BYTES;
    if (checksum64(bytes, sum_at) != load_u64le(bytes + sum_at))
        return tg_fail(msg, TG_CORRUPT, "block: checksum mismatch (%zu bytes)", len);
    unsigned version = load_u16le(bytes + BLOCK_AT_VERSION);
    if (version != BLOCK_VERSION)
        return tg_fail(msg, TG_UNSUPPORTED, "block: unsupported format version %u (expected %u)",
                       version, (unsigned)BLOCK_VERSION);

    struct block opened = {
        .data = bytes,
        .len = (uint32_t)len,
        .rows = load_u32le(bytes + BLOCK_AT_ROWS),
        .column_count = load_u32le(bytes + BLOCK_AT_COLUMNS),
        .directory = bytes + BLOCK_HEADER_BYTES,
    };
    if (opened.rows == 0 || opened.rows > BLOCK_ROWS_MAX)
        return tg_fail(msg, TG_CORRUPT, "block: invalid row count %u", opened.rows);
    if (opened.column_count == 0 || opened.column_count > BLOCK_COLUMNS_MAX)
        return tg_fail(msg, TG_CORRUPT, "block: invalid column count %u", opened.column_count);
    if (load_u16le(bytes + BLOCK_AT_RESERVED) != 0 || load_u32le(bytes + BLOCK_AT_RESERVED2) != 0)
        return tg_fail(msg, TG_CORRUPT, "block: reserved bytes are not zero");

    uint64_t at = BLOCK_HEADER_BYTES + (uint64_t)opened.column_count * ENTRY_BYTES;
    if (at > sum_at)
        return tg_fail(msg, TG_CORRUPT, "block: directory is truncated");
    for (uint32_t i = 0; i < opened.column_count; i++) {
        struct block_column column;
        block_column_at(&opened, i, &column);
        at = check_column(&opened, &column, opened.directory + (size_t)i * ENTRY_BYTES, at);
        if (at == 0 || at > sum_at)
            return tg_fail(msg, TG_CORRUPT, "block: directory entry %u is invalid", i);
    }
    if (at != sum_at)
        return tg_fail(msg, TG_CORRUPT, "block: unexpected data after the last column");
    *block = opened;
    return 0;
}

int block_find(const struct block *block, uint32_t column_id)
{
    for (uint32_t i = 0; i < block->column_count; i++)
        if (load_u32le(block->directory + (size_t)i * ENTRY_BYTES + ENTRY_AT_ID) == column_id)
            return (int)i;
    return -1;
}

void block_column_at(const struct block *block, uint32_t index, struct block_column *column)
{
    TG_CHECK(index < block->column_count);
    const uint8_t *entry = block->directory + (size_t)index * ENTRY_BYTES;
    column->id = load_u32le(entry + ENTRY_AT_ID);
    column->type = (struct column_type){
        .kind = entry[ENTRY_AT_KIND],
        .precision = entry[ENTRY_AT_PRECISION],
        .scale = entry[ENTRY_AT_SCALE],
        .length = load_u32le(entry + ENTRY_AT_TYPE_LENGTH),
    };
    column->encoding = entry[ENTRY_AT_ENCODING];
    column->flags = entry[ENTRY_AT_FLAGS];
    column->offset = load_u32le(entry + ENTRY_AT_OFFSET);
    column->len = load_u32le(entry + ENTRY_AT_LEN);
}

bool block_column_range(const struct block *block, uint32_t index, union type_value *min,
                        union type_value *max)
{
    struct block_column column;
    block_column_at(block, index, &column);
    unsigned width = type_width(column.type);
    if (width == 0 || (column.flags & BLOCK_ALL_NULL) != 0)
        return false;
    const uint8_t *at = block->data + column.offset + null_bytes(block, &column);
    memset(min, 0, sizeof *min);
    memset(max, 0, sizeof *max);
    memcpy(min, at, width);
    memcpy(max, at + width, width);
    /* Floats are encoded by their bit patterns, which sort correctly only from 0 to infinity. */
    if (column.type.kind == TYPE_FLOAT)
        return min->i32 >= 0 && max->f32 == max->f32;
    if (column.type.kind == TYPE_DOUBLE)
        return min->i64 >= 0 && max->f64 == max->f64;
    return true;
}
