/* SPDX-License-Identifier: Apache-2.0 */
/* Encodes the nulls of a flat column, and passes its values to the encoder of their type. */
#include "participant/storage/block/block_encode.h"

#include <lz4.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/endian.h"
#include "common/base/knob.h"

enum {
    SPARSE_ROWS_MIN = 64,
    SPARSE_NULL_SHARE = 8 /* a column is sparse if one row in so many is null */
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

int block_encode_flat(struct block_encoder *encoder, const struct vector *vector, uint32_t begin,
                      uint32_t count, struct buf *out, struct block_encoded *encoded)
{
    if (reserve_rows(encoder, count) != 0)
        return TG_NOMEM;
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
