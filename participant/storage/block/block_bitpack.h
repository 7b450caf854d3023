/* SPDX-License-Identifier: Apache-2.0 */
/* Bit packing of unsigned integers in groups of 256, in eight interleaved 32-bit lanes. A final
 * partial group is sequential. Part of the block format (docs/internals/formats.md). */
#ifndef TG_PARTICIPANT_STORAGE_BLOCK_BLOCK_BITPACK_H
#define TG_PARTICIPANT_STORAGE_BLOCK_BLOCK_BITPACK_H

#include <stddef.h>
#include <stdint.h>

enum { BITPACK_GROUP = 256 };

static inline uint32_t block_bitpack_groups(uint32_t count)
{
    return (count + BITPACK_GROUP - 1) / BITPACK_GROUP;
}

/* The bits needed for `value`, 0..64. */
static inline unsigned block_bitpack_width(uint64_t value)
{
    return value == 0 ? 0 : 64 - (unsigned)__builtin_clzll(value);
}

/* The packed size in bytes of `count` values of `bits` (0..64) bits. */
size_t block_bitpack_size(uint32_t count, unsigned bits);

/* One whole group of 256 numbers, each below 2^bits (0..32): 32 * bits bytes. */
void block_bitpack_encode_group(const uint32_t *values, unsigned bits, uint8_t *out);
void block_bitpack_decode_group(const uint8_t *in, unsigned bits, uint32_t *values);

/* Any count; bits 0..32. Exactly block_bitpack_size bytes are written or read. */
void block_bitpack_encode(const uint32_t *values, uint32_t count, unsigned bits, uint8_t *out);
void block_bitpack_decode(const uint8_t *in, uint32_t count, unsigned bits, uint32_t *values);

/* Decodes the numbers at the ascending positions rows[0..selected). */
void block_bitpack_select(const uint8_t *in, uint32_t count, unsigned bits, const uint32_t *rows,
                          uint32_t selected, uint32_t *values);

/* For bits 0..64: above 32 the low halves of all numbers come first, then the rest. */
void block_bitpack_encode64(const uint64_t *values, uint32_t count, unsigned bits, uint8_t *out);
void block_bitpack_decode64(const uint8_t *in, uint32_t count, unsigned bits, uint64_t *values);

#endif
