/* SPDX-License-Identifier: Apache-2.0 */
/* Converts floats with few decimal digits to integers and back: 12.34 is 1234 with the exponent 2. A value
 * that does not come back bit for bit, such as -0.0, a NaN or an infinity, is an *exception*, which the caller
 * stores as it is. See Afroozeh, Kuffo and Boncz, "ALP: Adaptive Lossless floating-Point Compression",
 * SIGMOD 2024. Unlike ALP, decoding divides, which needs only one exponent.
 *
 * `width` is 4 for FLOAT and 8 for DOUBLE, and the integers have the same width. No pointer needs to be
 * aligned. The results do not depend on the thread's rounding mode. */
#ifndef TG_PARTICIPANT_STORAGE_BLOCK_BLOCK_SCALE_H
#define TG_PARTICIPANT_STORAGE_BLOCK_BLOCK_SCALE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/types/types.h"

static inline bool block_scale_applies(struct column_type type)
{
    return type.kind == TYPE_FLOAT || type.kind == TYPE_DOUBLE;
}

/* Returns the exponent that suits a sample of the values best, or -1 if none suits. */
int block_scale_choose(const void *values, unsigned width, uint32_t count);
/* Writes an integer for each value, and the ascending rows of the exceptions, whose count it returns. The
 * integer of an exception repeats a neighbour. */
uint32_t block_scale_encode(const void *values, unsigned width, uint32_t count, unsigned exponent,
                            void *integers, uint32_t *exceptions);
/* Replaces any integers with their floats. `exponent` is at most BLOCK_EXPONENT_MAX. */
void block_scale_decode(void *values, unsigned width, uint32_t count, unsigned exponent);

#endif
