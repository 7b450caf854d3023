/* SPDX-License-Identifier: Apache-2.0 */
/* Computes column statistics and chooses an encoding. */
#include "participant/storage/block/block_choose.h"

#include <stddef.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/wide_loops.h"
#include "participant/storage/block/block_bitpack.h"

enum {
    SAMPLES = 64,        /* deltas sampled before all are measured */
    WIDE_PACKED_MAX = 56 /* bits; a 64-bit value is packed only if that saves an eighth */
};

/* Subtracts `origin` from a group of 8-byte values. Nonzero if a result exceeds 32 bits. */
static uint64_t narrow_group8(const any_i64 *restrict values, int64_t origin, int32_t *restrict out)
{
    uint64_t wide = 0;
    for (int i = 0; i < BITPACK_GROUP; i++) {
        uint64_t difference = (uint64_t)values[i] - (uint64_t)origin;
        out[i] = (int32_t)(uint32_t)difference;
        wide |= (difference + 0x80000000u) >> 32;
    }
    return wide;
}

/* Returns false if a difference from `origin` exceeds 32 bits. */
WIDE_LOOPS static bool narrow8(const any_i64 *values, uint32_t count, int64_t origin, int32_t *out)
{
    /* Differences wrap modulo 2^64, so near one limit the opposite limit would look close. */
    if (origin < INT64_MIN - (int64_t)INT32_MIN || origin > INT64_MAX - INT32_MAX)
        return false;
    uint32_t at = 0;
    for (; count - at >= BITPACK_GROUP; at += BITPACK_GROUP)
        if (narrow_group8(values + at, origin, out + at) != 0)
            return false;
    for (; at < count; at++) {
        uint64_t difference = (uint64_t)values[at] - (uint64_t)origin;
        if ((difference + 0x80000000u) >> 32 != 0)
            return false;
        out[at] = (int32_t)(uint32_t)difference;
    }
    return true;
}

/* Smaller values are only widened. */
#define WIDEN(bytes, type)                                                                       \
    static void widen_group##bytes(const type *restrict values, int32_t *restrict out)           \
    {                                                                                            \
        for (int i = 0; i < BITPACK_GROUP; i++)                                                  \
            out[i] = values[i];                                                                  \
    }                                                                                            \
    static void widen##bytes(const type *restrict values, uint32_t count, int32_t *restrict out) \
    {                                                                                            \
        uint32_t at = 0;                                                                         \
        for (; count - at >= BITPACK_GROUP; at += BITPACK_GROUP)                                 \
            widen_group##bytes(values + at, out + at);                                           \
        for (; at < count; at++)                                                                 \
            out[at] = values[at];                                                                \
    }
WIDEN(1, any_i8)
WIDEN(2, any_i16)
WIDEN(4, any_i32)
#undef WIDEN

typedef int32_t i32x4 __attribute__((vector_size(16)));
typedef int32_t i32x4_unaligned __attribute__((vector_size(16), aligned(1), may_alias));

static inline i32x4 i32x4_min(i32x4 a, i32x4 b)
{
    i32x4 a_less = a < b;
    return (a & a_less) | (b & ~a_less);
}

static inline i32x4 i32x4_max(i32x4 a, i32x4 b)
{
    i32x4 a_more = a > b;
    return (a & a_more) | (b & ~a_more);
}

/* Per lane: minimum, maximum, and the negated count of values equal to their predecessor. */
struct stats {
    i32x4 min;
    i32x4 max;
    i32x4 same;
};

static inline void add_stats(struct stats *stats, const int32_t *values)
{
    i32x4 v = *(const i32x4_unaligned *)values;
    i32x4 before = *(const i32x4_unaligned *)(values - 1);
    stats->min = i32x4_min(stats->min, v);
    stats->max = i32x4_max(stats->max, v);
    stats->same += v == before;
}

/* Computes the ranges and the run count. Two accumulators shorten the dependency chain. */
WIDE_LOOPS static void measure_narrow(struct block_numbers *numbers, int32_t *values)
{
    enum { STRIDE = BLOCK_NUMBERS_STRIDE, LANES = STRIDE / 2 };
    uint32_t count = numbers->count;
    values[-1] = values[0];
    for (uint32_t i = count; i % STRIDE != 0; i++)
        values[i] = values[count - 1]; /* pad the last stride without affecting the statistics */

    uint32_t groups = block_bitpack_groups(count);
    uint32_t filled = (count + STRIDE - 1) / STRIDE * STRIDE;
    uint32_t changes = filled;
    int32_t min = values[0];
    int32_t max = values[0];
    for (uint32_t group = 0; group < groups; group++) {
        const int32_t *from = values + (size_t)group * BITPACK_GROUP;
        const size_t end = MIN(filled - group * BITPACK_GROUP, BITPACK_GROUP);
        i32x4 first = *(const i32x4_unaligned *)from;
        struct stats a = {first, first, {0}};
        struct stats b = a;
#pragma GCC unroll 4
        for (size_t at = 0; at < end; at += STRIDE) {
            add_stats(&a, from + at);
            add_stats(&b, from + at + LANES);
        }
        a.min = i32x4_min(a.min, b.min);
        a.max = i32x4_max(a.max, b.max);
        a.same += b.same;
        numbers->group_min[group] = MIN(MIN(a.min[0], a.min[1]), MIN(a.min[2], a.min[3]));
        numbers->group_max[group] = MAX(MAX(a.max[0], a.max[1]), MAX(a.max[2], a.max[3]));
        min = MIN(min, numbers->group_min[group]);
        max = MAX(max, numbers->group_max[group]);
        changes += (uint32_t)(a.same[0] + a.same[1] + a.same[2] + a.same[3]);
    }
    numbers->is_narrow = true;
    numbers->narrow = values;
    numbers->min = (int64_t)((uint64_t)numbers->origin + (uint64_t)(int64_t)min);
    numbers->max = (int64_t)((uint64_t)numbers->origin + (uint64_t)(int64_t)max);
    numbers->runs = changes + 1;
}

WIDE_LOOPS static void measure_wide(struct block_numbers *numbers, const any_i64 *values)
{
    int64_t min = values[0];
    int64_t max = values[0];
    uint32_t runs = 1;
    for (size_t i = 1; i < numbers->count; i++) {
        min = values[i] < min ? values[i] : min;
        max = values[i] > max ? values[i] : max;
        runs += values[i] != values[i - 1];
    }
    numbers->is_narrow = false;
    numbers->wide = values;
    numbers->min = min;
    numbers->max = max;
    numbers->runs = runs;
}

/* Clearing the groups would cost more than measuring a small column. */
static void start_numbers(struct block_numbers *numbers, uint32_t count, bool is_codes)
{
    memset(numbers, 0, offsetof(struct block_numbers, group_min));
    numbers->count = count;
    numbers->is_codes = is_codes;
}

void block_numbers_load(struct block_numbers *numbers, const void *values, unsigned width,
                        uint32_t count, int32_t *scratch)
{
    TG_CHECK(count > 0);
    start_numbers(numbers, count, false);
    switch (width) {
    case 1:
        widen1(values, count, scratch);
        break;
    case 2:
        widen2(values, count, scratch);
        break;
    case 4:
        widen4(values, count, scratch);
        break;
    case 8:
        numbers->origin = *(const any_i64 *)values;
        if (!narrow8(values, count, numbers->origin, scratch)) {
            measure_wide(numbers, values);
            return;
        }
        break;
    default:
        TG_NOT_REACHED();
    }
    measure_narrow(numbers, scratch);
}

void block_numbers_load_codes(struct block_numbers *numbers, uint32_t count, int32_t *scratch)
{
    TG_CHECK(count > 0);
    start_numbers(numbers, count, true);
    measure_narrow(numbers, scratch);
}

/* The minimum and maximum delta over every step-th pair, modulo 2^64. */
#define DIFFERENCES(name, type)                                                               \
    static void name(const type *values, uint32_t count, uint32_t step, int64_t *min,         \
                     int64_t *max)                                                            \
    {                                                                                         \
        for (uint32_t i = 1; i < count; i += step) {                                          \
            uint64_t delta = (uint64_t)(int64_t)values[i] - (uint64_t)(int64_t)values[i - 1]; \
            *min = (int64_t)delta < *min ? (int64_t)delta : *min;                             \
            *max = (int64_t)delta > *max ? (int64_t)delta : *max;                             \
        }                                                                                     \
    }
DIFFERENCES(differences_narrow, int32_t)
DIFFERENCES(differences_wide, any_i64)
#undef DIFFERENCES

/* The bit width of delta - minimum delta. */
static unsigned measure_deltas(const struct block_numbers *numbers, uint32_t step,
                               uint64_t *min_delta)
{
    int64_t min = INT64_MAX;
    int64_t max = INT64_MIN;
    if (numbers->is_narrow)
        differences_narrow(numbers->narrow, numbers->count, step, &min, &max);
    else
        differences_wide(numbers->wide, numbers->count, step, &min, &max);
    *min_delta = (uint64_t)min;
    return block_bitpack_width((uint64_t)max - (uint64_t)min);
}

/* Records where each run starts and returns the longest run length. */
static uint32_t find_runs(const struct block_numbers *numbers, uint32_t *starts)
{
    uint32_t runs = 1;
    starts[0] = 0;
    /* Branch-free: always store the index, and advance only at a new run. */
    if (numbers->is_narrow) {
        for (uint32_t i = 1; i < numbers->count; i++) {
            starts[runs] = i;
            runs += numbers->narrow[i] != numbers->narrow[i - 1];
        }
    } else {
        for (uint32_t i = 1; i < numbers->count; i++) {
            starts[runs] = i;
            runs += numbers->wide[i] != numbers->wide[i - 1];
        }
    }
    starts[runs] = numbers->count;
    uint32_t longest = 0;
    for (uint32_t i = 0; i < runs; i++)
        longest = starts[i + 1] - starts[i] > longest ? starts[i + 1] - starts[i] : longest;
    return longest;
}

static uint64_t groups_cost(const struct block_numbers *numbers, unsigned bits)
{
    uint64_t cost = 0;
    for (uint32_t at = 0; at < numbers->count; at += BITPACK_GROUP)
        cost += bits + BLOCK_GROUP_WIDTH_BITS +
                MIN(numbers->count - at, BITPACK_GROUP) *
                    block_numbers_group_bits(numbers, at / BITPACK_GROUP);
    return cost;
}

/* Costs are in bits. The baseline is frame of reference, whole or by group, or plain if packing gains too little. RLE
 * and delta decode more slowly, so each must save an eighth over the best so far. Deltas are
 * measured in full only if a sample saves a quarter. */
struct block_choice block_choose(const struct block_numbers *numbers, unsigned width,
                                 uint32_t *run_starts)
{
    uint64_t n = numbers->count;
    unsigned bits = block_bitpack_width((uint64_t)numbers->max - (uint64_t)numbers->min);
    struct block_choice choice = {.encoding = BLOCK_FOR, .bits = bits};
    if (bits == 0) {
        choice.encoding = BLOCK_CONSTANT;
        return choice;
    }
    if (bits >= 8 * width || (width == 8 && bits > WIDE_PACKED_MAX)) {
        choice.encoding = BLOCK_PLAIN;
        choice.bits = 8 * width;
    }
    uint64_t base_cost = n * choice.bits;
    if (numbers->is_narrow && !numbers->is_codes && n > BITPACK_GROUP) {
        uint64_t cost = groups_cost(numbers, bits);
        if (cost < base_cost / 32 * 31) {
            choice = (struct block_choice){.encoding = BLOCK_GROUPS, .bits = bits};
            base_cost = cost;
        }
    }
    choice.cost = base_cost;

    if (numbers->runs <= n / 2) {
        uint64_t runs = numbers->runs;
        uint64_t estimate = runs * (bits + block_bitpack_width(n / runs) + 1);
        if (estimate < base_cost / 8 * 7) {
            unsigned length_bits = block_bitpack_width(find_runs(numbers, run_starts) - 1);
            uint64_t cost = runs * (bits + length_bits);
            if (cost < base_cost / 8 * 7)
                choice = (struct block_choice){BLOCK_RLE, bits, length_bits, 0, cost};
        }
    }
    if (numbers->is_codes || n == 1)
        return choice;
    uint64_t min_delta;
    uint32_t step = n <= SAMPLES ? 1 : (uint32_t)(n / SAMPLES);
    if (n * measure_deltas(numbers, step, &min_delta) < base_cost / 4 * 3) {
        unsigned delta_bits = measure_deltas(numbers, 1, &min_delta);
        if (delta_bits <= BLOCK_DELTA_BITS_MAX && n * delta_bits < choice.cost / 8 * 7)
            choice = (struct block_choice){BLOCK_DELTA, delta_bits, 0, min_delta, n * delta_bits};
    }
    return choice;
}
