/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the cheapest encoding for an integer column. The choice is deterministic. */
#ifndef TG_PARTICIPANT_STORAGE_BLOCK_BLOCK_CHOOSE_H
#define TG_PARTICIPANT_STORAGE_BLOCK_BLOCK_CHOOSE_H

#include <stdbool.h>
#include <stdint.h>

#include "participant/storage/block/block_bitpack.h"
#include "participant/storage/block/block_format.h"
#include "participant/storage/block/rowset_block.h"

enum { BLOCK_NUMBERS_STRIDE = 8 /* values that vectorized loops take at once */ };

/* Integers and their statistics. If all are within 32 signed bits of `origin`, `narrow` holds the
 * differences, which halves the memory and vectorizes well. */
struct block_numbers {
    uint32_t count;
    bool is_narrow;
    bool is_codes;         /* dictionary codes; DELTA is not tried */
    const int32_t *narrow; /* value - origin; valid from index -1 to the end of the last stride */
    int64_t origin;
    const any_i64 *wide; /* the values, unless is_narrow */
    int64_t min;
    int64_t max;
    uint32_t runs;
    /* If is_narrow: the minimum and maximum in `narrow` of each group. */
    int32_t group_min[BLOCK_GROUPS_MAX], group_max[BLOCK_GROUPS_MAX];
};

/* Loads `count` integers of `width` bytes (1, 2, 4 or 8) and computes their statistics. `scratch`
 * must be writable from index -1 to `count` rounded up to a whole stride. */
void block_numbers_load(struct block_numbers *numbers, const void *values, unsigned width,
                        uint32_t count, int32_t *scratch);
/* The same for dictionary codes that are already in `scratch`. */
void block_numbers_load_codes(struct block_numbers *numbers, uint32_t count, int32_t *scratch);

static inline int64_t block_numbers_at(const struct block_numbers *numbers, uint32_t i)
{
    if (numbers->is_narrow)
        return (int64_t)((uint64_t)numbers->origin + (uint64_t)(int64_t)numbers->narrow[i]);
    return numbers->wide[i];
}

static inline unsigned block_numbers_group_bits(const struct block_numbers *numbers, uint32_t group)
{
    return block_bitpack_width((uint32_t)numbers->group_max[group] -
                               (uint32_t)numbers->group_min[group]);
}

struct block_choice {
    enum block_encoding encoding; /* any but DICTIONARY */
    unsigned bits;                /* of value - min, or of a difference for DELTA */
    unsigned length_bits;         /* RLE: of run length - 1 */
    uint64_t delta_min;           /* DELTA: the minimum delta, modulo 2^64 */
    uint64_t cost;                /* the size of the values in bits, without headers */
};

/* Chooses for values of `width` bytes. For RLE, fills run_starts (numbers->runs + 1 entries). */
struct block_choice block_choose(const struct block_numbers *numbers, unsigned width,
                                 uint32_t *run_starts);

#endif
