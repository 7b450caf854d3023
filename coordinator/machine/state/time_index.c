/* SPDX-License-Identifier: Apache-2.0 */
/* A segment stores each time as an offset from its first. The offset's low bits are packed as they
 * are. Its high bits select a bucket, and the bucket sizes follow in unary: a one bit for each time,
 * then a zero bit. So the i-th time, if in bucket b, is the one bit at position b + i. */
#include "coordinator/machine/state/time_index.h"

#include <stdbool.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/endian.h"
#include "common/codec/msgpack.h"

enum {
    TIMES = TIME_SEGMENT_TIMES,
    BUCKET_BITS = 11, /* one to two buckets per time minimize the size */
    BUCKETS = 1 << BUCKET_BITS,
    LOW_BITS_MAX = 64 - BUCKET_BITS,
    SAMPLE_BUCKETS = 64,
    SAMPLES = BUCKETS / SAMPLE_BUCKETS,
    RANKS = sizeof *(struct time_index){0}.ranks,
    RANK_UNIT = TIMES / 256
};
_Static_assert(LOW_BITS_MAX + 7 <= 64, "one unaligned load covers a value's low bits");

struct time_segment {
    uint8_t *packed; /* low bits, then unary bits; little-endian; owned */
    uint16_t last_bucket;
    uint8_t low_bits;
    uint16_t before[SAMPLES]; /* number of times below bucket i * SAMPLE_BUCKETS */
};

/* ---- Bits ---- */

#define EACH_BYTE(value) (UINT64_C(0x0101010101010101) * (value))

/* Byte i of the result counts the one bits in bytes 0..i. This and select_bit follow S. Vigna,
 * "Broadword implementation of rank/select queries", WEA 2008. */
static inline uint64_t byte_sums(uint64_t word)
{
    word -= word >> 1 & EACH_BYTE(0x55);
    word = (word & EACH_BYTE(0x33)) + (word >> 2 & EACH_BYTE(0x33));
    return EACH_BYTE((word + (word >> 4)) & EACH_BYTE(0x0f));
}

/* Index of the first byte above `limit`. There must be one, and all values are below 128. */
static inline unsigned first_byte_above(uint64_t bytes, unsigned limit)
{
    return (unsigned)__builtin_ctzll((bytes + EACH_BYTE(127 - limit)) & EACH_BYTE(0x80)) / 8;
}

/* Position of the n-th (from 0) bit at or after `from` that equals `value`. It must exist. */
static inline unsigned select_bit(const uint8_t *bits, bool value, unsigned from, unsigned n)
{
    uint64_t invert = value ? 0 : UINT64_MAX;
    unsigned at = from / 64 * 64;
    uint64_t word = (load_u64le(bits + at / 8) ^ invert) & (UINT64_MAX << from % 64);
    uint64_t sums;

    while ((sums = byte_sums(word)) >> 56 <= n) {
        n -= (unsigned)(sums >> 56);
        at += 64;
        word = load_u64le(bits + at / 8) ^ invert;
    }
    unsigned shift = first_byte_above(sums, n) * 8;
    n -= (uint8_t)(sums << 8 >> shift);
    /* Spread that byte's bits over eight bytes and search again. */
    uint64_t spread = EACH_BYTE(word >> shift & 0xff) & UINT64_C(0x8040201008040201);
    sums = EACH_BYTE((spread + EACH_BYTE(0x7f)) >> 7 & EACH_BYTE(1));
    return at + shift + first_byte_above(sums, n);
}

static bool test_bit(const uint8_t *bits, size_t position)
{
    return (bits[position / 8] >> position % 8 & 1) != 0;
}

static uint64_t low_part(uint64_t value, unsigned low_bits)
{
    return value & ((UINT64_C(1) << low_bits) - 1);
}

/* May read into the unary bits, which always follow. */
static uint64_t load_low(const uint8_t *packed, unsigned low_bits, unsigned i)
{
    return low_part(load_u64le(packed + i * low_bits / 8) >> i * low_bits % 8, low_bits);
}

/* ---- Segments ---- */

static size_t unary_offset(unsigned low_bits)
{
    return (size_t)low_bits * TIMES / 8;
}

static size_t packed_size(unsigned low_bits, unsigned last_bucket)
{
    return unary_offset(low_bits) + ((size_t)(TIMES + last_bucket) / 64 + 1) * 8;
}

static void segment_build(const uint64_t times[TIMES], struct time_segment *segment)
{
    uint64_t span = times[TIMES - 1] - times[0];
    unsigned low_bits = 0;

    while (span >> low_bits >= BUCKETS)
        low_bits++;
    segment->low_bits = (uint8_t)low_bits;
    segment->last_bucket = (uint16_t)(span >> low_bits);
    segment->packed = tg_must_calloc(packed_size(low_bits, segment->last_bucket), 1);

    uint8_t *unary = segment->packed + unary_offset(low_bits);
    unsigned sample = 0;
    for (unsigned i = 0; i < TIMES; i++) {
        uint64_t offset = times[i] - times[0];
        unsigned bucket = (unsigned)(offset >> low_bits);
        uint8_t *low = segment->packed + i * low_bits / 8;

        store_u64le(low, load_u64le(low) | low_part(offset, low_bits) << i * low_bits % 8);
        unary[(bucket + i) / 8] |= (uint8_t)(1u << (bucket + i) % 8);
        while (sample <= bucket / SAMPLE_BUCKETS)
            segment->before[sample++] = (uint16_t)i;
    }
    while (sample < SAMPLES)
        segment->before[sample++] = TIMES;
}

static uint64_t segment_get(const struct time_segment *segment, unsigned i)
{
    uint64_t low = load_low(segment->packed, segment->low_bits, i);
    unsigned sample = 0;

    for (unsigned step = SAMPLES / 2; step > 0; step /= 2)
        sample += segment->before[sample + step] <= i ? step : 0;
    unsigned before = segment->before[sample];
    unsigned position = select_bit(segment->packed + unary_offset(segment->low_bits), true,
                                   sample * SAMPLE_BUCKETS + before, i - before);
    return (uint64_t)(position - i) << segment->low_bits | low;
}

static unsigned segment_rank(const struct time_segment *segment, uint64_t offset)
{
    unsigned low_bits = segment->low_bits;

    if (offset >> low_bits > segment->last_bucket)
        return TIMES;
    const uint8_t *unary = segment->packed + unary_offset(low_bits);
    unsigned bucket = (unsigned)(offset >> low_bits);
    unsigned skip = bucket % SAMPLE_BUCKETS;
    unsigned before = segment->before[bucket / SAMPLE_BUCKETS];

    /* Overlap the cache miss on the low bits with the one on the unary bits. */
    __builtin_prefetch(segment->packed + (before + skip * TIMES / (segment->last_bucket + 1u)) %
                                             TIMES * low_bits / 8);
    unsigned rank = select_bit(unary, false, bucket - skip + before, skip) - bucket;
    /* Step back over the bucket's later times. The first offset is 0, so rank stays positive. */
    while (test_bit(unary, bucket + rank - 1) &&
           load_low(segment->packed, low_bits, rank - 1) > low_part(offset, low_bits))
        rank--;
    return rank;
}

/* ---- The index ---- */

void time_index_close(struct time_index *index)
{
    for (size_t i = 0; i < index->count / TIMES - index->evicted; i++)
        free(index->segments[i].packed);
    free(index->ranks);
    free(index->segments);
    free(index->bases);
    free(index->tail);
    *index = (struct time_index){0};
}

#define RESIZE(list, count) ((list) = tg_must_reallocarray(list, MAX(count, 1), sizeof *(list)))

static void seal_tail(struct time_index *index, size_t at)
{
    RESIZE(index->bases, at + 1);
    RESIZE(index->segments, at + 1 - index->evicted);
    struct time_segment *segment = &index->segments[at - index->evicted];
    segment_build(index->tail, segment);
    index->bases[at] = index->tail[0];
    index->packed_bytes += packed_size(segment->low_bits, segment->last_bucket);
    index->tail_capacity = 0;
    free(index->tail);
    index->tail = NULL;
}

void time_index_append(struct time_index *index, uint64_t time)
{
    size_t at = index->count % TIMES;

    TG_CHECK(time > index->last);
    if (at == index->tail_capacity) {
        index->tail_capacity = at > 0 ? at * 2 : 4;
        index->tail = tg_must_reallocarray(index->tail, index->tail_capacity, sizeof *index->tail);
    }
    index->tail[at] = index->last = time;
    if (at == TIMES - 1)
        seal_tail(index, index->count / TIMES);
    index->count++;
}

/* A rank in an evicted segment is out of date by at most this, which bounds how late versions expire. */
static uint64_t rank_step(const struct time_index *index, size_t at)
{
    return (index->bases[at + 1] - index->bases[at]) / (RANKS + 1) + 1;
}

/* Raises index->evicted to `end`. */
static void evict_segments(struct time_index *index, size_t end)
{
    const size_t sealed = index->count / TIMES;
    const struct time_segment *segment = index->segments;

    if (end <= index->evicted)
        return;
    RESIZE(index->ranks, end);
    for (size_t at = index->evicted; at < end; at++, segment++) {
        for (unsigned i = 0; i < RANKS && at + 1 < sealed; i++)
            index->ranks[at][i] =
                (uint8_t)((segment_rank(segment, (i + 1) * rank_step(index, at)) - 1) / RANK_UNIT);
        index->packed_bytes -= packed_size(segment->low_bits, segment->last_bucket);
        free(segment->packed);
    }
    memmove(index->segments, segment, (sealed - end) * sizeof *segment);
    RESIZE(index->segments, sealed - end);
    index->evicted = end;
}

void time_index_evict(struct time_index *index, uint64_t count)
{
    evict_segments(index, MIN(count, index->count - MIN(index->count, TIMES)) / TIMES);
}

uint64_t time_index_trim(struct time_index *index, uint64_t count)
{
    TG_CHECK(count <= index->count);
    size_t dropped = count / TIMES;

    if (dropped == 0)
        return 0;
    evict_segments(index, dropped);
    index->evicted -= dropped;
    index->count -= dropped * TIMES;
    memmove(index->bases, index->bases + dropped, index->count / TIMES * sizeof *index->bases);
    memmove(index->ranks, index->ranks + dropped, index->evicted * sizeof *index->ranks);
    return dropped * TIMES;
}

uint64_t time_index_get(const struct time_index *index, uint64_t position)
{
    size_t at = position / TIMES;

    TG_CHECK(position < index->count);
    if (at == index->count / TIMES)
        return index->tail[position % TIMES];
    if (at < index->evicted)
        return index->bases[at] + position % TIMES;
    return index->bases[at] + segment_get(&index->segments[at - index->evicted], position % TIMES);
}

/* Index of the last value <= time; values[0] must be one. Compiles to conditional moves. */
static size_t find_floor(const uint64_t *values, size_t count, uint64_t time)
{
    size_t at = 0;

    for (; count > 1; count -= count / 2)
        at = values[at + count / 2] <= time ? at + count / 2 : at;
    return at;
}

uint64_t time_index_rank(const struct time_index *index, uint64_t time)
{
    size_t sealed = index->count / TIMES;
    size_t tail = index->count % TIMES;

    if (tail > 0 && time >= index->tail[0])
        return sealed * TIMES + find_floor(index->tail, tail, time) + 1;
    if (sealed == 0 || time < index->bases[0])
        return 0;
    size_t at = find_floor(index->bases, sealed, time);
    uint64_t offset = time - index->bases[at];
    if (at >= index->evicted)
        return at * TIMES + segment_rank(&index->segments[at - index->evicted], offset);
    uint64_t steps = offset / rank_step(index, at);
    return at * TIMES + 1 + (steps > 0 ? (size_t)index->ranks[at][steps - 1] * RANK_UNIT : 0);
}

uint64_t time_index_rank_max(const struct time_index *index, uint64_t time)
{
    const uint64_t rank = time_index_rank(index, time);

    if (rank == 0 || rank > index->evicted * TIMES)
        return rank;
    const size_t at = (rank - 1) / TIMES;
    const uint64_t steps = (time - index->bases[at]) / rank_step(index, at);
    return at * TIMES + (steps < RANKS ? ((size_t)index->ranks[at][steps] + 1) * RANK_UNIT : TIMES);
}

size_t time_index_bytes(const struct time_index *index)
{
    return index->packed_bytes + index->tail_capacity * sizeof *index->tail +
           index->count / TIMES * sizeof *index->bases + index->evicted * sizeof *index->ranks +
           (index->count / TIMES - index->evicted) * sizeof *index->segments;
}

/* ---- Encoding ---- */

void time_index_encode(const struct time_index *index, struct buf *out)
{
    mp_array(out, index->evicted > 0 ? 4 : 2);
    if (index->evicted > 0) {
        mp_bin(out, index->ranks, index->evicted * RANKS);
        mp_array(out, (uint32_t)index->evicted);
        for (size_t i = 0; i < index->evicted; i++)
            mp_uint(out, index->bases[i]);
    }
    mp_array(out, (uint32_t)(index->count / TIMES - index->evicted));
    for (size_t i = index->evicted; i < index->count / TIMES; i++) {
        const struct time_segment *segment = &index->segments[i - index->evicted];

        mp_array(out, 3);
        mp_uint(out, index->bases[i]);
        mp_uint(out, segment->low_bits);
        mp_bin(out, segment->packed, packed_size(segment->low_bits, segment->last_bucket));
    }
    mp_array(out, index->count % TIMES);
    for (size_t i = 0; i < index->count % TIMES; i++)
        mp_uint(out, index->tail[i]);
}

static void append_decoded(struct cursor *cursor, struct time_index *index, uint64_t time)
{
    if (time > index->last)
        time_index_append(index, time);
    else
        cursor_fail(cursor, TG_CORRUPT);
}

/* Rebuilds the segment from its times, so that lookups never run on unchecked bits. */
static void decode_segment(struct cursor *cursor, struct time_index *index)
{
    mp_expect_array(cursor, 3);
    uint64_t base = mp_read_uint(cursor);
    unsigned low_bits = (unsigned)mp_read_uint_max(cursor, LOW_BITS_MAX);
    struct slice packed = mp_read_bin(cursor, packed_size(low_bits, BUCKETS - 1));
    unsigned count = 0;
    uint64_t bucket = 0;

    if (packed.len < packed_size(low_bits, 0))
        cursor_fail(cursor, TG_CORRUPT);
    for (size_t bit = unary_offset(low_bits) * 8; cursor->err == 0 && bit < packed.len * 8; bit++) {
        if (!test_bit(packed.data, bit))
            bucket++;
        else if (count == TIMES || bucket >= BUCKETS)
            cursor_fail(cursor, TG_CORRUPT);
        else
            append_decoded(cursor, index,
                           base + (bucket << low_bits | load_low(packed.data, low_bits, count++)));
    }
    if (cursor->err == 0 && (count < TIMES || index->bases[index->count / TIMES - 1] != base))
        cursor_fail(cursor, TG_CORRUPT);
}

static void decode_evicted(struct cursor *cursor, struct time_index *index)
{
    const struct slice ranks = mp_read_bin(cursor, UINT32_MAX);

    index->evicted = ranks.len / RANKS;
    index->count = index->evicted * TIMES;
    RESIZE(index->bases, index->evicted);
    RESIZE(index->ranks, index->evicted);
    mp_expect_array(cursor, (uint32_t)index->evicted);
    for (size_t i = 0; i < index->evicted; i++) {
        memcpy(index->ranks[i], ranks.data + i * RANKS, RANKS);
        index->bases[i] = mp_read_uint_max(cursor, UINT64_MAX - TIMES);
        if (index->bases[i] <= index->last)
            cursor_fail(cursor, TG_CORRUPT);
        index->last = index->bases[i] + TIMES - 1;
    }
}

void time_index_decode(struct cursor *cursor, struct time_index *index)
{
    TG_CHECK(index->count == 0);
    const uint32_t parts = mp_read_array(cursor, 4);
    if (parts == 4)
        decode_evicted(cursor, index);
    for (uint32_t left = mp_read_array(cursor, UINT32_MAX); cursor->err == 0 && left > 0; left--)
        decode_segment(cursor, index);
    if (index->evicted == 0 ? parts != 2 : index->evicted == index->count / TIMES)
        cursor_fail(cursor, TG_CORRUPT);
    for (uint32_t left = mp_read_array(cursor, TIMES - 1); cursor->err == 0 && left > 0; left--)
        append_decoded(cursor, index, mp_read_uint(cursor));
}
