/* SPDX-License-Identifier: Apache-2.0 */
/* Internals shared by the block decoder's source files. */
#ifndef TG_COMMON_MODEL_BLOCK_DECODE_H
#define TG_COMMON_MODEL_BLOCK_DECODE_H

#include <stdint.h>

#include "common/base/buf.h"
#include "common/model/block_bitpack.h"
#include "common/model/block_format.h"
#include "common/model/rowset_block.h"

struct block_decoder {
    uint32_t rows; /* capacity of the arrays */
    void *memory;
    uint64_t *run_values;
    uint32_t *run_lengths;
    uint32_t *small;                         /* string lengths or dictionary codes */
    struct buf dictionary;                   /* dictionary values, plus 16 bytes of padding */
    uint32_t entry_at[BLOCK_DICTIONARY_MAX]; /* offsets in `dictionary` */
    uint32_t entry_len[BLOCK_DICTIONARY_MAX];
};

/* The rows to decode, aligned to bit-packing groups. */
struct block_window {
    uint32_t rows; /* of the block */
    uint32_t begin;
    uint32_t count;
};

/* Decodes runs into decoder->run_values (below 2^bits_max) and run_lengths (positive, summing to
 * `rows`). Returns the run count. Errors are set in the cursor. */
uint32_t block_decode_runs(struct block_decoder *decoder, struct cursor *cursor, uint32_t rows,
                           unsigned bits_max);
/* Consumes a width byte (1..bits_max) and `count` packed values. Returns them, or NULL on error. */
const uint8_t *block_decode_packed(struct cursor *cursor, uint32_t count, unsigned bits_max,
                                   unsigned *bits);

/* Writes the window's values to `to` (count × width bytes). The cursor is past the null bitmap. */
void block_decode_fixed(struct block_decoder *decoder, const struct block_column *column,
                        struct block_window window, struct cursor *cursor, uint8_t *to);
/* Appends the window's strings to `out`, whose rows are reserved; the caller updates out->rows.
 * `nulls` has one byte per row, or is NULL. Returns allocation errors; corruption is set in the
 * cursor. */
int block_decode_bytes(struct block_decoder *decoder, const struct block_column *column,
                       struct block_window window, const uint8_t *nulls, struct cursor *cursor,
                       struct vector *out);

#endif
