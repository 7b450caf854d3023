/* SPDX-License-Identifier: Apache-2.0 */
/* One node encodes a float and another decodes it, perhaps on another architecture, so both must compute
 * the same bits. Decoding therefore rounds only in a conversion and a division, whose results IEEE 754 defines
 * exactly. No result is subnormal. The encoder repeats that division for each integer and compares the bits, so
 * its other arithmetic need not be exact. */
#include "participant/storage/block/block_scale.h"

#include <fenv.h>
#include <float.h>
#include <math.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/wide_loops.h"
#include "participant/storage/block/block_format.h"

#if FLT_EVAL_METHOD != 0 || defined(__FAST_MATH__) || defined(__RECIPROCAL_MATH__)
#error \
    "stored floats need IEEE 754 arithmetic; build without -ffast-math and without x87 instructions"
#endif

enum {
    SAMPLES = 32,
    DIGIT_DECIBITS = 33, /* a decimal digit takes 3.3 bits */
    ROW_BITS = 16,       /* of an exception */
    /* Any small FLOAT is a multiple of 1e-9, but its integer is as long as the float. Finding that out from all
     * values would take a third of the time of a load of embeddings. */
    SAVED_BITS_MIN = 4
};

typedef float any_f32 __attribute__((aligned(1), may_alias));
typedef double any_f64 __attribute__((aligned(1), may_alias));

/* All are exact. */
static const double powers[BLOCK_EXPONENT_MAX + 1] = {1e0,  1e1,  1e2,  1e3,  1e4,  1e5,  1e6,
                                                      1e7,  1e8,  1e9,  1e10, 1e11, 1e12, 1e13,
                                                      1e14, 1e15, 1e16, 1e17, 1e18};

/* Sets the rounding mode that the format requires, and returns the previous one. The arithmetic cannot be
 * moved across these calls, because it reads and writes memory that they might use. */
static int round_to_nearest(void)
{
    const int mode = fegetround();

    if (mode != FE_TONEAREST)
        fesetround(FE_TONEAREST);
    return mode;
}

static void restore_rounding(int mode)
{
    if (mode != FE_TONEAREST)
        fesetround(mode);
}

/* (double)integer, in steps that AVX2 has. Only the sum is rounded, so the result is the same. */
static inline double to_double(int64_t integer)
{
    return (double)(int32_t)(integer >> 32) * 0x1p32 + (double)(uint32_t)integer;
}

static inline uint64_t bits_of_double(double value)
{
    uint64_t bits;

    memcpy(&bits, &value, sizeof bits);
    return bits;
}

static inline uint32_t bits_of_float(float value)
{
    uint32_t bits;

    memcpy(&bits, &value, sizeof bits);
    return bits;
}

/* Sets *integer to the scaled value of a row. Returns false for an exception. It has no branches, so that a
 * loop over it vectorizes. */
static inline bool scale(const void *values, unsigned width, size_t row, double power,
                         int64_t *integer)
{
    /* Adding this rounds a number below 2^51, and leaves the integer in the low bits of the sum. */
    const double rounder = 0x1.8p52;
    const bool is_float = width == sizeof(float);
    const double value = is_float ? ((const any_f32 *)values)[row] : ((const any_f64 *)values)[row];
    const double scaled = power * value, sum = scaled + rounder, back = (sum - rounder) / power;
    const bool fits = isless(fabs(scaled), is_float ? INT32_MAX : 0x1p51); /* not a NaN */
    const bool comes_back = is_float ? bits_of_float((float)back) == bits_of_float((float)value)
                                     : bits_of_double(back) == bits_of_double(value);

    *integer = (int64_t)(bits_of_double(sum) - bits_of_double(rounder));
    return ((unsigned)fits & (unsigned)comes_back) != 0;
}

static uint32_t range_bits(int64_t min, int64_t max)
{
    return max > min ? 64 - (uint32_t)__builtin_clzll((uint64_t)(max - min)) : 0;
}

int block_scale_choose(const void *values, unsigned width, uint32_t count)
{
    const uint32_t samples = MIN(count, SAMPLES);
    uint32_t best_cost = UINT32_MAX; /* in tenths of a bit */
    const int mode = round_to_nearest();
    bool best_saves = false;
    int best = -1;

    for (uint32_t exponent = 0; exponent <= BLOCK_EXPONENT_MAX; exponent++) {
        uint32_t cost = samples * exponent * DIGIT_DECIBITS, exceptions = 0;
        int64_t integer, min = INT64_MAX, max = INT64_MIN;

        if (cost >= best_cost)
            break;
        for (uint32_t i = 0; i < samples; i++) {
            /* Adding i keeps a period in the values from hiding their digits. */
            const uint32_t row = (i * (count / samples) + (count > samples ? i : 0)) % count;

            if (scale(values, width, row, powers[exponent], &integer)) {
                min = MIN(min, integer);
                max = MAX(max, integer);
            } else {
                exceptions++;
            }
        }
        const uint32_t exception_bits = exceptions * (ROW_BITS + 8 * width);

        cost += exception_bits * 10;
        if (exceptions <= samples / 2 && cost < best_cost) {
            best_cost = cost;
            best = (int)exponent;
            best_saves =
                range_bits(min, max) + exception_bits / samples < 8 * width - SAVED_BITS_MIN;
        }
    }
    restore_rounding(mode);
    return best_saves ? best : -1;
}

static inline int64_t integer_at(const void *integers, unsigned width, size_t row)
{
    return width == sizeof(float) ? ((const any_i32 *)integers)[row]
                                  : ((const any_i64 *)integers)[row];
}

static inline void store_integer(void *integers, unsigned width, size_t row, int64_t integer)
{
    if (width == sizeof(float))
        ((any_i32 *)integers)[row] = (int32_t)integer;
    else
        ((any_i64 *)integers)[row] = integer;
}

/* Inlined for each width. */
static inline uint32_t scale_all(const void *restrict values, unsigned width, uint32_t count,
                                 double power, void *restrict integers, uint32_t *exceptions)
{
    const int64_t mark = width == sizeof(float) ? INT32_MIN : INT64_MIN; /* of an exception */
    uint64_t marked = 0;

    for (size_t row = 0; row < count; row++) {
        int64_t integer;
        const bool is_scaled = scale(values, width, row, power, &integer);

        marked += !is_scaled;
        store_integer(integers, width, row, is_scaled ? integer : mark);
    }
    uint32_t found = 0, first = 0;

    while (first < count && integer_at(integers, width, first) == mark)
        first++;
    for (uint32_t row = 0; found < marked; row++) {
        if (integer_at(integers, width, row) != mark)
            continue;
        const uint32_t neighbour = row < first ? first : row - 1;

        exceptions[found++] = row;
        store_integer(integers, width, row,
                      first < count ? integer_at(integers, width, neighbour) : 0);
    }
    return found;
}

WIDE_LOOPS uint32_t block_scale_encode(const void *values, unsigned width, uint32_t count,
                                       unsigned exponent, void *integers, uint32_t *exceptions)
{
    const int mode = round_to_nearest();
    const double power = powers[exponent];
    const uint32_t exception_count =
        width == sizeof(float)
            ? scale_all(values, sizeof(float), count, power, integers, exceptions)
            : scale_all(values, sizeof(double), count, power, integers, exceptions);

    restore_rounding(mode);
    return exception_count;
}

WIDE_LOOPS void block_scale_decode(void *values, unsigned width, uint32_t count, unsigned exponent)
{
    const int mode = round_to_nearest();
    const double power = powers[exponent];

    if (width == sizeof(float)) {
        for (size_t i = 0; i < count; i++)
            ((any_f32 *)values)[i] = (float)((double)((const any_i32 *)values)[i] / power);
    } else {
        for (size_t i = 0; i < count; i++)
            ((any_f64 *)values)[i] = to_double(((const any_i64 *)values)[i]) / power;
    }
    restore_rounding(mode);
}
