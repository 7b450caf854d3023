/* SPDX-License-Identifier: Apache-2.0 */
/* Decodes the fixed-width columns of a block, and the packed integers, runs and frames that
 * variable-length columns also have. As in block_decode.c, every count and width is checked before use. */
#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/endian.h"
#include "common/base/wide_loops.h"
#include "participant/storage/block/block_bitpack.h"
#include "participant/storage/block/block_decode.h"
#include "participant/storage/block/block_scale.h"

const uint8_t *block_decode_packed(struct cursor *cursor, uint32_t count, unsigned bits_max,
                                   unsigned *bits)
{
    *bits = cursor_u8(cursor);
    if (*bits == 0 || *bits > bits_max)
        cursor_fail(cursor, TG_CORRUPT);
    if (cursor->err != 0)
        return NULL;
    struct slice packed = cursor_bytes(cursor, block_bitpack_size(count, *bits));
    return cursor->err != 0 ? NULL : packed.data;
}

uint32_t block_decode_runs(struct block_decoder *decoder, struct cursor *cursor, uint32_t rows,
                           unsigned bits_max)
{
    uint32_t runs = cursor_u32le(cursor);
    unsigned bits = cursor_u8(cursor);
    unsigned length_bits = cursor_u8(cursor);
    if (runs == 0 || runs > rows || bits == 0 || bits > bits_max || length_bits > 16)
        cursor_fail(cursor, TG_CORRUPT);
    if (cursor->err != 0)
        return 0;
    struct slice values = cursor_bytes(cursor, block_bitpack_size(runs, bits));
    struct slice lengths = cursor_bytes(cursor, block_bitpack_size(runs, length_bits));
    if (cursor->err != 0)
        return 0;
    block_bitpack_decode64(values.data, runs, bits, decoder->run_values);
    block_bitpack_decode(lengths.data, runs, length_bits, decoder->run_lengths);
    uint64_t sum = 0;
    for (uint32_t i = 0; i < runs; i++)
        sum += ++decoder->run_lengths[i];
    if (sum != rows)
        cursor_fail(cursor, TG_CORRUPT);
    return cursor->err != 0 ? 0 : runs;
}

void block_decode_select_runs(const struct block_decoder *decoder, struct block_window window)
{
    uint32_t run = 0;
    uint32_t end = decoder->run_lengths[0];

    for (uint32_t i = 0; i < window.count; i++) {
        while (window.selected[i] >= end)
            end += decoder->run_lengths[++run];
        decoder->small[i] = run;
    }
}

void block_decode_frames(const struct block_frames *frames, uint8_t *to, struct cursor *cursor)
{
    const int err = cursor->err == 0 ? block_frames_unpack(frames, to) : 0;

    if (err != 0)
        cursor_fail(cursor, err);
}

struct slice block_decode_to_scratch(struct block_decoder *decoder,
                                     const struct block_frames *frames, struct cursor *cursor)
{
    buf_clear(&decoder->dictionary);
    uint8_t *all = buf_extend(&decoder->dictionary, frames->bytes + COPY_BYTES);
    if (all == NULL)
        cursor_fail(cursor, TG_NOMEM);
    block_decode_frames(frames, all, cursor);
    return slice_of(all, all != NULL ? frames->bytes : 0);
}

/* ---- fixed-width columns ---- */

/* Defines the decoders for one width. 128-bit columns use FOR, RLE or DELTA only if all values fit
 * 64 bits, so sums wrap modulo 2^64 and are then sign-extended. */
#define DECODE(bytes, type)                                                                        \
    static void add_group##bytes(const uint32_t *restrict rest, uint64_t base, type *restrict to)  \
    {                                                                                              \
        for (int i = 0; i < BITPACK_GROUP; i++)                                                    \
            to[i] = (type)(int64_t)(base + rest[i]);                                               \
    }                                                                                              \
    static void add_base##bytes(const uint32_t *rest, uint32_t rows, uint64_t base, type *to)      \
    {                                                                                              \
        for (size_t i = 0; i < rows; i++)                                                          \
            to[i] = (type)(int64_t)(base + rest[i]);                                               \
    }                                                                                              \
    WIDE_LOOPS static void add_packed##bytes(const uint8_t *in, uint32_t rows, unsigned bits,      \
                                             uint64_t base, type *to)                              \
    {                                                                                              \
        uint32_t rest[BITPACK_GROUP];                                                              \
        for (; rows >= BITPACK_GROUP; rows -= BITPACK_GROUP, to += BITPACK_GROUP) {                \
            block_bitpack_decode_group(in, bits, rest);                                            \
            add_group##bytes(rest, base, to);                                                      \
            in += block_bitpack_size(BITPACK_GROUP, bits);                                         \
        }                                                                                          \
        block_bitpack_decode(in, rows, bits, rest);                                                \
        add_base##bytes(rest, rows, base, to);                                                     \
    }                                                                                              \
    static void add_indexed##bytes(const uint64_t *values, const uint32_t *indexes, uint32_t rows, \
                                   uint64_t base, type *to)                                        \
    {                                                                                              \
        for (size_t i = 0; i < rows; i++)                                                          \
            to[i] = (type)(int64_t)(base + values[indexes[i]]);                                    \
    }                                                                                              \
    static void repeat##bytes(const uint64_t *values, const uint32_t *lengths, uint32_t rows,      \
                              uint64_t base, type *to)                                             \
    {                                                                                              \
        uint32_t at = 0;                                                                           \
        for (uint32_t run = 0; at < rows; run++) {                                                 \
            type value = (type)(int64_t)(base + values[run]);                                      \
            uint32_t length = lengths[run] < rows - at ? lengths[run] : rows - at;                 \
            /* Short runs always store eight values; the next run overwrites the excess. */        \
            if (length <= 8 && rows - at >= 8) {                                                   \
                for (int i = 0; i < 8; i++)                                                        \
                    (to + at)[i] = value;                                                          \
            } else {                                                                               \
                for (uint32_t i = 0; i < length; i++)                                              \
                    (to + at)[i] = value;                                                          \
            }                                                                                      \
            at += length;                                                                          \
        }                                                                                          \
    }                                                                                              \
    static void add_deltas##bytes(const uint8_t *in, uint32_t rows, unsigned bits, uint64_t value, \
                                  uint64_t min_delta, type *to)                                    \
    {                                                                                              \
        uint32_t rest[BITPACK_GROUP];                                                              \
        while (rows > 0) {                                                                         \
            uint32_t n = rows < BITPACK_GROUP ? rows : BITPACK_GROUP;                              \
            block_bitpack_decode(in, n, bits, rest);                                               \
            for (uint32_t i = 0; i < n; i++) {                                                     \
                value += min_delta + rest[i];                                                      \
                to[i] = (type)(int64_t)value;                                                      \
            }                                                                                      \
            in += block_bitpack_size(n, bits);                                                     \
            to += n;                                                                               \
            rows -= n;                                                                             \
        }                                                                                          \
    }                                                                                              \
    static void fill##bytes(const void *value, uint32_t rows, type *to)                            \
    {                                                                                              \
        type one = *(const type *)value;                                                           \
        for (uint32_t i = 0; i < rows; i++)                                                        \
            to[i] = one;                                                                           \
    }                                                                                              \
    static void clear##bytes(const uint8_t *nulls, uint32_t rows, type *to)                        \
    {                                                                                              \
        for (uint32_t i = 0; i < rows; i++)                                                        \
            to[i] = nulls[i] != 0 ? 0 : to[i];                                                     \
    }                                                                                              \
    static void spread##bytes(const uint8_t *nulls, uint32_t rows, uint32_t present, type *to)     \
    {                                                                                              \
        while (rows-- > 0) {                                                                       \
            present -= nulls[rows] == 0;                                                           \
            to[rows] = (type)(to[present] & -(type)(nulls[rows] == 0));                            \
        }                                                                                          \
    }
DECODE(1, any_i8)
DECODE(2, any_i16)
DECODE(4, any_i32)
DECODE(8, any_i64)
DECODE(16, any_i128)
#undef DECODE

/* Calls name<width>(…) with the destination as its last argument. */
#define BY_WIDTH(width, name, to, ...)                       \
    do {                                                     \
        switch (width) {                                     \
        case 1:                                              \
            name##1(__VA_ARGS__, (any_i8 *)(to));            \
            break;                                           \
        case 2:                                              \
            name##2(__VA_ARGS__, (any_i16 *)(void *)(to));   \
            break;                                           \
        case 4:                                              \
            name##4(__VA_ARGS__, (any_i32 *)(void *)(to));   \
            break;                                           \
        case 8:                                              \
            name##8(__VA_ARGS__, (any_i64 *)(void *)(to));   \
            break;                                           \
        case 16:                                             \
            name##16(__VA_ARGS__, (any_i128 *)(void *)(to)); \
            break;                                           \
        default:                                             \
            TG_NOT_REACHED();                                \
        }                                                    \
    } while (0)

/* Skips the runs before the window, shortening the one it starts in. */
static void skip_runs(const struct block_decoder *decoder, uint32_t begin, const uint64_t **values,
                      const uint32_t **lengths)
{
    uint32_t run = 0;

    while (begin >= decoder->run_lengths[run] && begin > 0)
        begin -= decoder->run_lengths[run++];
    decoder->run_lengths[run] -= begin;
    *values = decoder->run_values + run;
    *lengths = decoder->run_lengths + run;
}

/* Returns the value that precedes the window's first row. */
static uint64_t skip_deltas(const uint8_t *in, uint32_t rows, unsigned bits, uint64_t value,
                            uint64_t min_delta)
{
    uint32_t rest[BITPACK_GROUP];

    for (uint32_t at = 0; at < rows; at += BITPACK_GROUP) {
        block_bitpack_decode_group(in, bits, rest);
        for (int i = 0; i < BITPACK_GROUP; i++)
            value += min_delta + rest[i];
        in += block_bitpack_size(BITPACK_GROUP, bits);
    }
    return value;
}

/* Frame of reference wider than 32 bits, using run_values as scratch. */
static void decode_for_wide(struct block_decoder *decoder, const uint8_t *in,
                            struct block_window window, unsigned bits, uint64_t base,
                            unsigned width, uint8_t *to)
{
    block_bitpack_decode64(in, window.rows, bits, decoder->run_values);
    const uint64_t *values = decoder->run_values + window.begin;
    if (window.selected != NULL) {
        BY_WIDTH(width, add_indexed, to, values, window.selected, window.count, base);
    } else if (width == 8) {
        any_i64 *out = (any_i64 *)(void *)to;
        for (uint32_t i = 0; i < window.count; i++)
            out[i] = (int64_t)(base + values[i]);
    } else {
        any_i128 *out = (any_i128 *)(void *)to;
        for (uint32_t i = 0; i < window.count; i++)
            out[i] = (int64_t)(base + values[i]);
    }
}

static void decode_runs(struct block_decoder *decoder, struct block_window window,
                        unsigned value_bits, uint64_t base, unsigned width, struct cursor *cursor,
                        uint8_t *to)
{
    const uint64_t *values;
    const uint32_t *lengths;

    (void)block_decode_runs(decoder, cursor, window.rows, value_bits);
    if (cursor->err != 0)
        return;
    if (window.selected != NULL) {
        block_decode_select_runs(decoder, window);
        BY_WIDTH(width, add_indexed, to, decoder->run_values, decoder->small, window.count, base);
        return;
    }
    skip_runs(decoder, window.begin, &values, &lengths);
    BY_WIDTH(width, repeat, to, values, lengths, window.count, base);
}

static void decode_delta(const struct block_decoder *decoder, struct block_window window,
                         unsigned width, const uint8_t *no_deltas, struct cursor *cursor,
                         uint8_t *to)
{
    uint64_t before = cursor_u64le(cursor);
    uint64_t min_delta = cursor_u64le(cursor);
    unsigned bits = cursor_u8(cursor);

    if (bits > BLOCK_DELTA_BITS_MAX)
        cursor_fail(cursor, TG_CORRUPT);
    if (cursor->err != 0)
        return;
    /* Zero-width deltas occupy no bytes, but the pointer must not be NULL. */
    struct slice deltas = cursor_bytes(cursor, block_bitpack_size(window.rows, bits));
    if (cursor->err != 0)
        return;
    const uint8_t *in = bits == 0 ? no_deltas : deltas.data;
    if (window.selected != NULL) {
        uint32_t rows = MIN((window.selected[window.count - 1] / BITPACK_GROUP + 1) * BITPACK_GROUP,
                            window.rows);

        add_deltas8(in, rows, bits, before, min_delta, (any_i64 *)decoder->run_values);
        BY_WIDTH(width, add_indexed, to, decoder->run_values, window.selected, window.count, 0);
        return;
    }
    before = skip_deltas(in, window.begin, bits, before, min_delta);
    in += block_bitpack_size(window.begin, bits);
    BY_WIDTH(width, add_deltas, to, in, window.count, bits, before, min_delta);
}

static void decode_groups(struct block_window window, unsigned value_bits, uint64_t base,
                          unsigned width, struct cursor *cursor, uint8_t *to)
{
    uint32_t groups = block_bitpack_groups(window.rows);
    uint32_t offsets[BLOCK_GROUPS_MAX], widths[BLOCK_GROUPS_MAX], rest[BITPACK_GROUP];
    unsigned bits;

    /* A range is written in whole groups, so one that ends within a group would overrun `to`. */
    TG_CHECK(groups <= BLOCK_GROUPS_MAX && window.begin % BITPACK_GROUP == 0);
    TG_CHECK(window.selected != NULL || window.count % BITPACK_GROUP == 0 ||
             window.begin + window.count == window.rows);
    const uint8_t *packed = block_decode_packed(cursor, groups, MIN(value_bits, 32), &bits);
    struct slice packed_widths =
        cursor_bytes(cursor, block_bitpack_size(groups, BLOCK_GROUP_WIDTH_BITS));
    if (cursor->err != 0)
        return;
    block_bitpack_decode(packed, groups, bits, offsets);
    block_bitpack_decode(packed_widths.data, groups, BLOCK_GROUP_WIDTH_BITS, widths);

    size_t size = 0;
    for (uint32_t group = 0; group < groups; group++) {
        if (widths[group] > bits)
            cursor_fail(cursor, TG_CORRUPT);
        size += (MIN(window.rows - group * BITPACK_GROUP, BITPACK_GROUP) * widths[group] + 7) / 8;
    }
    const uint8_t *in = packed_widths.data + packed_widths.len;
    cursor_bytes(cursor, size);
    if (cursor->err != 0)
        return;
    for (uint32_t group = 0, done = 0; done < window.count; group++) {
        uint32_t first = group * BITPACK_GROUP, rows = MIN(window.rows - first, BITPACK_GROUP);
        uint32_t n = 0, selected[BITPACK_GROUP];
        uint8_t *out = to + (size_t)done * width;

        if (window.selected == NULL && first >= window.begin) {
            n = rows;
            BY_WIDTH(width, add_packed, out, in, n, widths[group], base + offsets[group]);
        } else if (window.selected != NULL) {
            for (; n < rows && done + n < window.count && window.selected[done + n] < first + rows;
                 n++)
                selected[n] = window.selected[done + n] - first;
            if (n > 0 && widths[group] > 0)
                block_bitpack_select(in, rows, widths[group], selected, n, rest);
            else
                memset(rest, 0, n * sizeof *rest);
            BY_WIDTH(width, add_base, out, rest, n, base + offsets[group]);
        }
        done += n;
        in += (rows * widths[group] + 7) / 8;
    }
}

static void decode_plain_fixed(struct block_decoder *decoder, bool is_zstd,
                               struct block_window window, size_t width, struct cursor *cursor,
                               uint8_t *to)
{
    struct block_frames frames;

    if (is_zstd) {
        block_frames_open(&frames, cursor, window.rows * width, decoder->has_short_frames);
        if (cursor->err != 0)
            return;
        if (window.selected == NULL)
            block_frames_want(&frames, window.begin * width, window.count * width);
        for (uint32_t i = 0; window.selected != NULL && i < window.count; i++)
            block_frames_want(&frames, window.selected[i] * width, width);
    }
    const struct slice plain = is_zstd ? block_decode_to_scratch(decoder, &frames, cursor)
                                       : cursor_bytes(cursor, window.rows * width);
    if (cursor->err != 0)
        return;
    if (window.selected == NULL)
        memcpy(to, plain.data + window.begin * width, window.count * width);
    for (size_t i = 0; window.selected != NULL && i < window.count; i++)
        memcpy(to + i * width, plain.data + window.selected[i] * width, width);
}

/* `base` is the number that the minimum is encoded as. */
static void decode_numbers(struct block_decoder *decoder, const struct block_column *column,
                           struct block_window window, struct slice min, struct slice max,
                           uint64_t base, struct cursor *cursor, uint8_t *to)
{
    unsigned width = (unsigned)min.len;
    unsigned value_bits = width >= 8 ? 64 : 8 * width;
    unsigned bits;
    const uint8_t *packed;

    switch (column->encoding) {
    case BLOCK_PLAIN:
        decode_plain_fixed(decoder, (column->flags & BLOCK_ZSTD) != 0, window, width, cursor, to);
        return;
    case BLOCK_CONSTANT:
        if (memcmp(min.data, max.data, width) != 0)
            cursor_fail(cursor, TG_CORRUPT);
        else
            BY_WIDTH(width, fill, to, min.data, window.count);
        return;
    case BLOCK_FOR:
        packed = block_decode_packed(cursor, window.rows, value_bits, &bits);
        if (packed == NULL)
            return;
        if (bits > 32) {
            decode_for_wide(decoder, packed, window, bits, base, width, to);
        } else if (window.selected != NULL) {
            block_bitpack_select(packed, window.rows, bits, window.selected, window.count,
                                 decoder->small);
            BY_WIDTH(width, add_base, to, decoder->small, window.count, base);
        } else {
            packed += block_bitpack_size(window.begin, bits);
            BY_WIDTH(width, add_packed, to, packed, window.count, bits, base);
        }
        return;
    case BLOCK_GROUPS:
        decode_groups(window, value_bits, base, width, cursor, to);
        return;
    case BLOCK_RLE:
        decode_runs(decoder, window, value_bits, base, width, cursor, to);
        return;
    case BLOCK_DELTA:
        decode_delta(decoder, window, width, min.data, cursor, to);
        return;
    default:
        cursor_fail(cursor, TG_CORRUPT);
    }
}

static void expand_times(uint32_t count, struct block_time_unit unit, any_i64 *values)
{
#pragma GCC unroll 4
    for (size_t i = 0; i < count; i++)
        values[i] = block_time_expand((uint64_t)values[i], unit);
}

/* Copies the exceptions that are in the window to `to`. Each is a row and a value, and the rows ascend. */
static void patch_exceptions(struct slice exceptions, struct block_window window, size_t width,
                             struct cursor *cursor, uint8_t *to)
{
    uint32_t end = 0, next = 0;

    for (size_t at = 0; at < exceptions.len; at += sizeof(uint16_t) + width) {
        const uint32_t row = load_u16le(exceptions.data + at);

        if (row < end || row >= window.rows) {
            cursor_fail(cursor, TG_CORRUPT);
            return;
        }
        end = row + 1;
        if (window.selected == NULL)
            next = row - window.begin; /* wraps for a row before the window */
        while (next < window.count && window_row(window, next) < row)
            next++;
        if (next < window.count && window_row(window, next) == row)
            memcpy(to + next * width, exceptions.data + at + sizeof(uint16_t), width);
    }
}

/* Decodes the integers of a column with BLOCK_SCALED, and turns them into floats in place. */
static void decode_scaled(struct block_decoder *decoder, const struct block_column *column,
                          struct block_window window, struct cursor *cursor, uint8_t *to)
{
    const unsigned width = type_width(column->type);
    const unsigned exponent = cursor_u8(cursor);
    const struct slice min = cursor_bytes(cursor, width);
    const size_t exception_count = cursor_u16le(cursor);
    const struct slice exceptions =
        cursor_bytes(cursor, exception_count * (sizeof(uint16_t) + width));
    uint64_t base = 0;

    if (exponent > BLOCK_EXPONENT_MAX)
        cursor_fail(cursor, TG_CORRUPT);
    if (cursor->err != 0)
        return;
    memcpy(&base, min.data, width);
    decode_numbers(decoder, column, window, min, min, base, cursor, to);
    if (cursor->err != 0)
        return;
    block_scale_decode(to, width, window.count, exponent);
    patch_exceptions(exceptions, window, width, cursor, to);
}

void block_decode_fixed(struct block_decoder *decoder, const struct block_column *column,
                        struct block_window window, struct cursor *cursor, uint8_t *to)
{
    unsigned width = type_width(column->type);
    struct slice min = cursor_bytes(cursor, width);
    struct slice max = cursor_bytes(cursor, width);
    bool has_unit = (column->flags & BLOCK_TIME_UNIT) != 0;
    unsigned index = has_unit ? cursor_u8(cursor) : 0;
    if (index >= BLOCK_TIME_UNITS)
        cursor_fail(cursor, TG_CORRUPT);
    if (cursor->err != 0)
        return;
    if ((column->flags & BLOCK_SCALED) != 0) {
        decode_scaled(decoder, column, window, cursor, to);
        return;
    }
    const struct block_time_unit unit = block_time_units[index];
    uint64_t base = 0;
    memcpy(&base, min.data, width < 8 ? width : 8);
    if (has_unit)
        base = (base >> DATETIME_DAY_BITS << unit.bits) + type_datetime_us((int64_t)base) / unit.us;
    decode_numbers(decoder, column, window, min, max, base, cursor, to);
    if (has_unit && cursor->err == 0)
        expand_times(window.count, unit, (any_i64 *)(void *)to);
}

void block_decode_clear_nulls(size_t width, const uint8_t *nulls, uint32_t rows, uint8_t *to)
{
    BY_WIDTH(width, clear, to, nulls, rows);
}

void block_decode_spread(size_t width, const uint8_t *nulls, uint32_t rows, uint32_t present,
                         uint8_t *to)
{
    BY_WIDTH(width, spread, to, nulls, rows, present);
}
