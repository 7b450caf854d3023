/* SPDX-License-Identifier: Apache-2.0 */
/* One loop, which the compiler copies for each layout and direction. */
#include "common/types/vector_extreme.h"

#include <math.h>

#define INLINE inline __attribute__((always_inline))

enum layout { BYTES, INT32, INT64, FLOAT, DOUBLE, OTHER };

static INLINE bool is_less(const struct vector *v, enum layout layout, uint32_t a, uint32_t b)
{
    const void *fixed = v->fixed;

    if (layout == INT32)
        return ((const int32_t *)fixed)[a] < ((const int32_t *)fixed)[b];
    if (layout == INT64)
        return ((const int64_t *)fixed)[a] < ((const int64_t *)fixed)[b];
    if (layout == OTHER)
        return vector_compare(v, a, v, b) < 0;
    if (layout == BYTES) {
        const struct slice x = vector_bytes(v, a), y = vector_bytes(v, b);

        if (x.len > 0 && y.len > 0 && x.data[0] != y.data[0])
            return x.data[0] < y.data[0];
        return slice_compare(x, y) < 0;
    }
    const double x =
        layout == FLOAT ? (double)((const float *)fixed)[a] : ((const double *)fixed)[a];
    const double y =
        layout == FLOAT ? (double)((const float *)fixed)[b] : ((const double *)fixed)[b];
    return !(x >= y) && !isnan(x); /* NaN is the greatest */
}

/* Row `best` has a value. */
static INLINE uint32_t search(const struct vector *v, enum layout layout, uint32_t best,
                              uint32_t end, bool greatest)
{
    if (greatest) {
        for (uint32_t row = best + 1; row < end; row++)
            if (__builtin_expect(is_less(v, layout, best, row), 0) && !vector_is_null(v, row))
                best = row;
    } else {
        for (uint32_t row = best + 1; row < end; row++)
            if (__builtin_expect(is_less(v, layout, row, best), 0) && !vector_is_null(v, row))
                best = row;
    }
    return best;
}

uint32_t vector_extreme(const struct vector *vector, uint32_t begin, uint32_t end, bool greatest)
{
    while (begin < end && vector_is_null(vector, begin))
        begin++;
    if (begin == end)
        return end;
    if (vector->type.kind == TYPE_FLOAT)
        return search(vector, FLOAT, begin, end, greatest);
    if (vector->type.kind == TYPE_DOUBLE)
        return search(vector, DOUBLE, begin, end, greatest);
    switch (vector->width) {
    case 0:
        return search(vector, BYTES, begin, end, greatest);
    case sizeof(int32_t):
        return search(vector, INT32, begin, end, greatest);
    case sizeof(int64_t):
        return search(vector, INT64, begin, end, greatest);
    default:
        return search(vector, OTHER, begin, end, greatest);
    }
}
