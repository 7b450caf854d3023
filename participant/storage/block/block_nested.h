/* SPDX-License-Identifier: Apache-2.0 */
/* The encoding BLOCK_NESTED, which stores packed values as the columns of packed_columns.h. Names and tags
 * are then stored once, and each leaf gets the encoding that suits its type.
 *
 *   data:    u32 bytes of the packed values, u8 whether a NULL of the root is an empty value, the root column
 *   column:  u8 tag, [u16 fields], pieces, and for each child: [u8 length, name] column
 *   piece:   u8 encoding, u8 flags, u32 length, a flat column of BLOCK_PIECE_ROWS rows or the last ones
 *
 * The parts in brackets are those of a STRUCT. The root has the rows of the block, and a child as many as the
 * lengths of its parent add up to. A read of a few rows decodes all lengths, but only their own elements.
 *
 * The encoder needs no feature level: only a load at level 6 stores packed values. */
#ifndef TG_PARTICIPANT_STORAGE_BLOCK_BLOCK_NESTED_H
#define TG_PARTICIPANT_STORAGE_BLOCK_BLOCK_NESTED_H

#include "common/types/packed_columns.h"
#include "participant/storage/block/block_decode.h"
#include "participant/storage/block/block_encode.h"

enum { BLOCK_PIECE_ROWS = 8192, BLOCK_PIECE_HEADER_BYTES = 6 };

/* Appends rows [begin, begin+count) of a nested column. Returns false and appends nothing if they are not all
 * packed values of one type, or if there is too little memory. */
bool block_encode_nested(struct block_encoder *encoder, const struct vector *vector, uint32_t begin,
                         uint32_t count, struct buf *out);
/* Like block_decode_flat. Its memory is bounded by the size that the column states. */
int block_decode_nested(struct block_decoder *decoder, const struct block *block,
                        const struct block_column *column, struct block_window window,
                        struct vector *out);

/* ---- Deferred columns ----
 *
 * Arrow wants the columns that a block already has, so joining them only to split them again is wasted. A read
 * can therefore pass a whole column on as it is stored. Its vector has all rows of the block: the first holds
 * the column behind a mark that begins no value, and the others are empty. Such rows must stay together. */

/* The size of the packed values that a column states, or 0 unless it is BLOCK_NESTED. */
uint32_t block_nested_bytes(const struct block *block, const struct block_column *column);
/* Makes `out` the deferred form of a BLOCK_NESTED column. Returns 0, TG_NOMEM or TG_LIMIT. */
int block_defer_nested(const struct block *block, const struct block_column *column,
                       struct vector *out);
bool block_is_deferred(const struct vector *vector);
/* Initializes `root`, which must be closed in either case. Fails as block_decode_nested does. */
int block_decode_deferred(struct block_decoder *decoder, const struct vector *deferred,
                          struct packed_column *root);

#endif
