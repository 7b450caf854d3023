/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for sorted arrays. */
#ifndef TG_COMMON_BASE_SEARCH_H
#define TG_COMMON_BASE_SEARCH_H

#include <stdint.h>

/* For qsort() and bsearch() over uint64_t, such as ids and versions. */
static inline int compare_u64(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

    return (x > y) - (x < y);
}

/* Binary search for a position, which bsearch() cannot report.
 * Sets the uint32_t variable `at` to the first index below `count` for which `is_before` is false, or to
 * `count`. `is_before` is an expression in `at`. It must be true up to some index, and false from there on. */
#define BINARY_SEARCH(at, count, is_before)                     \
    do {                                                        \
        uint32_t search_low = 0, search_high = (count);         \
        while (search_low < search_high) {                      \
            (at) = search_low + (search_high - search_low) / 2; \
            if (is_before)                                      \
                search_low = (at) + 1;                          \
            else                                                \
                search_high = (at);                             \
        }                                                       \
        (at) = search_low;                                      \
    } while (0)

#endif
