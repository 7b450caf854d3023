/* SPDX-License-Identifier: Apache-2.0 */
/* Separator bit masks, with SSE2 where available (AVX2 measured little faster). Each loop is
 * compiled with and without POPCNT/BMI, and the variant is chosen at run time. */
#include "formats/text/csv_scan.h"

#include <string.h>

#ifdef __SSE2__
#include <emmintrin.h>

/* Named members stay in registers; an array would be spilled. */
struct lane {
    __m128i a, b, c, d;
};

static inline struct lane lane_load(const uint8_t *at)
{
    const __m128i *from = (const __m128i *)(const void *)at;
    return (struct lane){_mm_loadu_si128(from), _mm_loadu_si128(from + 1),
                         _mm_loadu_si128(from + 2), _mm_loadu_si128(from + 3)};
}

static inline uint64_t part_equal(__m128i part, __m128i wanted)
{
    return (uint64_t)(uint32_t)_mm_movemask_epi8(_mm_cmpeq_epi8(part, wanted));
}

static inline uint64_t lane_equal(const struct lane *lane, uint8_t byte)
{
    __m128i wanted = _mm_set1_epi8((char)byte);
    return part_equal(lane->a, wanted) | part_equal(lane->b, wanted) << 16 |
           part_equal(lane->c, wanted) << 32 | part_equal(lane->d, wanted) << 48;
}

static inline uint64_t lane_high(const struct lane *lane)
{
    __m128i any = _mm_or_si128(_mm_or_si128(lane->a, lane->b), _mm_or_si128(lane->c, lane->d));
    return (uint64_t)(uint32_t)_mm_movemask_epi8(any);
}
#define HAVE_POPCNT_VARIANT 1
#else
struct lane {
    uint8_t bytes[64];
};

static inline struct lane lane_load(const uint8_t *at)
{
    struct lane lane;
    memcpy(lane.bytes, at, sizeof lane.bytes);
    return lane;
}

static inline uint64_t lane_equal(const struct lane *lane, uint8_t byte)
{
    uint64_t mask = 0;
    for (int i = 0; i < 64; i++)
        mask |= (uint64_t)(lane->bytes[i] == byte) << i;
    return mask;
}

static inline uint64_t lane_high(const struct lane *lane)
{
    uint8_t any = 0;
    for (int i = 0; i < 64; i++)
        any |= lane->bytes[i];
    return any >> 7;
}
#define HAVE_POPCNT_VARIANT 0
#endif

#define ALWAYS_INLINE static inline __attribute__((always_inline))

/* A mask of the first n bytes. */
static inline uint64_t low_bits(size_t n)
{
    return n >= 64 ? ~UINT64_C(0) : (UINT64_C(1) << n) - 1;
}

/* Writes the positions of the set bits in groups, so that the number of branches is predictable. Surplus
 * entries are overwritten by the next call or land in CSV_SCAN_SLACK. */
ALWAYS_INLINE void write_positions(uint64_t mask, uint32_t base, uint32_t count, uint32_t *ends)
{
#define WRITE_POSITION(i)                                                     \
    do {                                                                      \
        ends[i] = base + (uint32_t)__builtin_ctzll(mask | UINT64_C(1) << 63); \
        mask &= mask - 1;                                                     \
    } while (0)
    for (uint32_t done = 0; done < count; done += 6, ends += 6) {
        WRITE_POSITION(0);
        WRITE_POSITION(1);
        WRITE_POSITION(2);
        WRITE_POSITION(3);
        WRITE_POSITION(4);
        WRITE_POSITION(5);
    }
#undef WRITE_POSITION
}

/* Works in groups of constant size, which the compiler vectorizes. May overrun into CSV_SCAN_SLACK. */
static void begins_from_ends(size_t from, const uint32_t *restrict ends, uint32_t count,
                             uint32_t *restrict begins)
{
    enum { GROUP = 32 };

    begins[0] = (uint32_t)from;
    for (size_t at = 0; at < count; at += GROUP)
        for (size_t i = 0; i < GROUP; i++)
            begins[at + i + 1] = ends[at + i] + 1;
}

ALWAYS_INLINE void scan_plain(const uint8_t *text, size_t from, size_t len, uint8_t column,
                              uint8_t line, uint32_t *ends, uint32_t capacity,
                              struct csv_found *found)
{
    uint32_t count = 0;
    uint32_t lines = 0;
    uint64_t high = 0;
    size_t at = from;

    for (; at < len && count + 64 <= capacity; at += 64) {
        struct lane lane = lane_load(text + at);
        uint64_t lines_here = lane_equal(&lane, line);
        uint64_t mask = lane_equal(&lane, column) | lines_here;
        high |= lane_high(&lane);
        if (len - at < 64) {
            mask &= low_bits(len - at);
            lines_here &= low_bits(len - at);
        }
        uint32_t here = (uint32_t)__builtin_popcountll(mask);
        write_positions(mask, (uint32_t)at, here, ends + count);
        count += here;
        lines += (uint32_t)__builtin_popcountll(lines_here);
    }
    found->count = count;
    found->lines = lines;
    found->scanned = at < len ? at : len;
    found->high = high != 0;
}

/* Bit i of the result is the parity of bits 0..i. */
static inline uint64_t prefix_xor(uint64_t bits)
{
    bits ^= bits << 1;
    bits ^= bits << 2;
    bits ^= bits << 4;
    bits ^= bits << 8;
    bits ^= bits << 16;
    bits ^= bits << 32;
    return bits;
}

/* Each quote toggles "inside". This is correct if every opening quote starts a field or directly
 * follows a closing quote (a doubled quote). */
struct quoting {
    uint64_t inside_before;   /* all ones while inside */
    uint64_t may_open_before; /* the byte before this lane ended a field or closed a quote */
    uint64_t misplaced;
};

/* Returns those of a lane's separators that are not inside quotes. */
ALWAYS_INLINE uint64_t unquoted(struct quoting *q, uint64_t quotes, uint64_t separators)
{
    uint64_t inside = prefix_xor(quotes) ^ q->inside_before;
    uint64_t may_open = (separators | quotes) & ~inside;

    q->misplaced |= (quotes & inside) & ~(may_open << 1 | q->may_open_before);
    q->inside_before = 0 - (inside >> 63);
    q->may_open_before = may_open >> 63;
    return separators & ~inside;
}

ALWAYS_INLINE void scan_quoted(const uint8_t *text, size_t from, size_t len, uint8_t column,
                               uint8_t line, uint8_t enclose, uint32_t *ends, uint32_t capacity,
                               struct csv_found *found)
{
    struct quoting quoting = {.may_open_before = 1};
    uint32_t count = 0;
    uint32_t lines = 0;
    uint64_t high = 0;
    size_t at = from;

    for (; at < len && count + 64 <= capacity; at += 64) {
        struct lane lane = lane_load(text + at);
        uint64_t valid = low_bits(len - at);
        uint64_t quotes = lane_equal(&lane, enclose) & valid;
        uint64_t delimiters = lane_equal(&lane, line);
        uint64_t mask =
            unquoted(&quoting, quotes, (lane_equal(&lane, column) | delimiters) & valid);

        high |= lane_high(&lane);
        uint32_t here = (uint32_t)__builtin_popcountll(mask);
        write_positions(mask, (uint32_t)at, here, ends + count);
        count += here;
        lines += (uint32_t)__builtin_popcountll(mask & delimiters);
    }
    found->count = count;
    found->lines = lines;
    found->scanned = at < len ? at : len;
    found->high = high != 0;
    found->irregular = quoting.misplaced != 0;
}

size_t csv_scan_last_line(const uint8_t *text, size_t from, size_t len, uint8_t column,
                          uint8_t line, uint8_t enclose)
{
    struct quoting quoting = {.may_open_before = 1};
    size_t last = 0;

    for (size_t at = from; at < len; at += 64) {
        struct lane lane = lane_load(text + at);
        uint64_t valid = low_bits(len - at);
        uint64_t delimiters = lane_equal(&lane, line);
        uint64_t lines = delimiters & unquoted(&quoting, lane_equal(&lane, enclose) & valid,
                                               (lane_equal(&lane, column) | delimiters) & valid);

        last = lines != 0 ? at + 64 - (size_t)__builtin_clzll(lines) : last;
    }
    return quoting.misplaced == 0 ? last : 0;
}

typedef void plain_function(const uint8_t *, size_t, size_t, uint8_t, uint8_t, uint32_t *, uint32_t,
                            struct csv_found *);
typedef void quoted_function(const uint8_t *, size_t, size_t, uint8_t, uint8_t, uint8_t, uint32_t *,
                             uint32_t, struct csv_found *);

static void plain_generic(const uint8_t *text, size_t from, size_t len, uint8_t column,
                          uint8_t line, uint32_t *ends, uint32_t capacity, struct csv_found *found)
{
    scan_plain(text, from, len, column, line, ends, capacity, found);
}

static void quoted_generic(const uint8_t *text, size_t from, size_t len, uint8_t column,
                           uint8_t line, uint8_t enclose, uint32_t *ends, uint32_t capacity,
                           struct csv_found *found)
{
    scan_quoted(text, from, len, column, line, enclose, ends, capacity, found);
}

#if HAVE_POPCNT_VARIANT
#define WITH_POPCNT __attribute__((target("popcnt,bmi")))

WITH_POPCNT static void plain_popcnt(const uint8_t *text, size_t from, size_t len, uint8_t column,
                                     uint8_t line, uint32_t *ends, uint32_t capacity,
                                     struct csv_found *found)
{
    scan_plain(text, from, len, column, line, ends, capacity, found);
}

WITH_POPCNT static void quoted_popcnt(const uint8_t *text, size_t from, size_t len, uint8_t column,
                                      uint8_t line, uint8_t enclose, uint32_t *ends,
                                      uint32_t capacity, struct csv_found *found)
{
    scan_quoted(text, from, len, column, line, enclose, ends, capacity, found);
}

static bool has_popcnt(void)
{
    return __builtin_cpu_supports("popcnt") && __builtin_cpu_supports("bmi");
}
#else
#define plain_popcnt  plain_generic
#define quoted_popcnt quoted_generic

static bool has_popcnt(void)
{
    return false;
}
#endif

void csv_scan_plain(const uint8_t *text, size_t from, size_t len, uint8_t column, uint8_t line,
                    uint32_t *begins, uint32_t *ends, uint32_t capacity, struct csv_found *found)
{
    plain_function *scan = has_popcnt() ? plain_popcnt : plain_generic;

    *found = (struct csv_found){0};
    scan(text, from, len, column, line, ends, capacity, found);
    begins_from_ends(from, ends, found->count, begins);
}

void csv_scan_quoted(const uint8_t *text, size_t from, size_t len, uint8_t column, uint8_t line,
                     uint8_t enclose, uint32_t *begins, uint32_t *ends, uint32_t capacity,
                     struct csv_found *found)
{
    quoted_function *scan = has_popcnt() ? quoted_popcnt : quoted_generic;

    *found = (struct csv_found){0};
    scan(text, from, len, column, line, enclose, ends, capacity, found);
    begins_from_ends(from, ends, found->count, begins);
}

uint32_t csv_scan_candidates(const uint8_t *text, size_t from, size_t len, const uint8_t *pattern,
                             uint32_t pattern_len, uint32_t *positions, uint32_t capacity,
                             size_t *scanned)
{
    uint32_t count = 0;
    size_t at = from;
    size_t limit = len >= pattern_len ? len - pattern_len + 1 : 0; /* exclusive */

    for (; at < limit && count + 64 <= capacity; at += 64) {
        struct lane lane = lane_load(text + at);
        uint64_t mask = lane_equal(&lane, pattern[0]) & low_bits(limit - at);
        if (pattern_len > 1 && mask != 0) {
            struct lane next = lane_load(text + at + 1);
            mask &= lane_equal(&next, pattern[1]);
        }
        for (; mask != 0; mask &= mask - 1)
            positions[count++] = (uint32_t)(at + (size_t)__builtin_ctzll(mask));
    }
    *scanned = at < limit ? at : len;
    return count;
}

bool csv_scan_high(const uint8_t *text, size_t len)
{
    uint64_t high = 0;
    size_t at = 0;

    for (; at + 64 <= len; at += 64) {
        struct lane lane = lane_load(text + at);
        high |= lane_high(&lane);
    }
    for (; at < len; at++)
        high |= text[at] >> 7;
    return high != 0;
}
