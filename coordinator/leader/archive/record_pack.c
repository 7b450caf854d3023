/* SPDX-License-Identifier: Apache-2.0 */
/* Splits records into a table of integers, a list of UUIDs and a skeleton, and joins them again. */
#include "coordinator/leader/archive/record_pack.h"

#include <stdlib.h>
#include <string.h>
#include <zstd.h>
#include <zstd_errors.h>

#include "common/base/check.h"
#include "common/base/err.h"
#include "common/base/uuid.h"
#include "common/codec/msgpack.h"

enum {
    COLUMNS_MAX = 64,   /* a record's further integers stay in the skeleton */
    UUID_MARKER = 0xC1, /* msgpack does not use this byte */
    ZSTD_LEVEL = 3,
    UNARY_MAX = 8,
    DISTANCE_BITS = 3,
    SHIFT_NONE = 64 /* all differences are zero and take no bits */
};

/* What a value is predicted from. Lower numbers name an earlier column of the same record. */
enum { FROM_ZERO = COLUMNS_MAX, FROM_PREVIOUS, FROM_RECENT /* for interleaved counters */ };

struct parts {
    uint32_t rows, columns;
    uint64_t (*cells)[COLUMNS_MAX]; /* [row][column] */
    struct buf skeleton, uuids;
};

static void close_parts(struct parts *parts)
{
    free(parts->cells);
    buf_close(&parts->skeleton);
    buf_close(&parts->uuids);
}

bool is_uuid_prefix(struct slice text)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.data[i];
        bool is_digit = (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f');

        if (i == 8 || i == 13 || i == 18 || i == 23 ? c != '-' : !is_digit)
            return false;
    }
    return text.len <= UUID_CHARS;
}

bool ends_with_uuid(struct slice text)
{
    return text.len >= UUID_CHARS &&
           is_uuid_prefix(slice_of(text.data + text.len - UUID_CHARS, UUID_CHARS));
}

/* ---- Bit streams, least significant bit first ---- */

struct bits {
    struct buf *out;   /* when writing */
    struct cursor *in; /* when reading */
    unsigned byte, count;
};

static unsigned bit_length(uint64_t value)
{
    return value == 0 ? 0 : 64 - (unsigned)__builtin_clzll(value);
}

static void put_bits(struct bits *bits, uint64_t value, unsigned count)
{
    while (count > 0) {
        unsigned n = count < 8 - bits->count ? count : 8 - bits->count;

        bits->byte |= ((unsigned)value & ((1u << n) - 1)) << bits->count;
        bits->count += n;
        value >>= n;
        count -= n;
        if (bits->count == 8) {
            buf_append_u8(bits->out, (uint8_t)bits->byte);
            bits->byte = bits->count = 0;
        }
    }
}

static uint64_t get_bits(struct bits *bits, unsigned count)
{
    uint64_t value = 0;

    for (unsigned at = 0, n; at < count; at += n) {
        if (bits->count == 0) {
            bits->byte = cursor_u8(bits->in);
            bits->count = 8;
        }
        n = count - at < bits->count ? count - at : bits->count;
        value |= (uint64_t)(bits->byte & ((1u << n) - 1)) << at;
        bits->byte >>= n;
        bits->count -= n;
    }
    return value;
}

/* An exponential Golomb code of order `shift`, with an escape that keeps outliers short. */
static void put_number(struct bits *bits, uint64_t value, unsigned shift)
{
    unsigned length = bit_length(value >> shift);

    if (length < UNARY_MAX)
        put_bits(bits, 1u << length, length + 1);
    else
        put_bits(bits, (length - UNARY_MAX) << UNARY_MAX, UNARY_MAX + 6);
    put_bits(bits, value, length > 0 ? shift + length - 1 : shift);
}

static uint64_t get_number(struct bits *bits, unsigned shift)
{
    unsigned length = 0;

    while (length < UNARY_MAX && get_bits(bits, 1) == 0)
        length++;
    if (length == UNARY_MAX)
        length += (unsigned)get_bits(bits, 6);
    if (length == 0)
        return get_bits(bits, shift);
    if (shift + length > 64) {
        cursor_fail(bits->in, TG_CORRUPT);
        return 0;
    }
    return UINT64_C(1) << (shift + length - 1) | get_bits(bits, shift + length - 1);
}

/* What put_number writes for a value of `length` bits. */
static unsigned number_bits(unsigned length, unsigned shift)
{
    if (length <= shift)
        return 1 + shift;
    return (length - shift < UNARY_MAX ? length - shift + 1 : UNARY_MAX + 6) + length - 1;
}

static uint64_t zigzag(uint64_t difference)
{
    return difference << 1 ^ (0 - (difference >> 63));
}

static uint64_t unzigzag(uint64_t number)
{
    return number >> 1 ^ (0 - (number & 1));
}

/* ---- Columns ---- */

/* `distance` counts the rows back, from 1; only FROM_RECENT uses it. */
static uint64_t predict(const struct parts *parts, uint32_t row, uint32_t column, unsigned from,
                        uint32_t distance)
{
    if (from < COLUMNS_MAX)
        return parts->cells[row][from];
    if (from == FROM_ZERO || row == 0)
        return 0;
    return parts->cells[row - (from == FROM_RECENT ? distance : 1)][column];
}

struct prediction {
    unsigned from;
    uint64_t center; /* a typical difference */
    uint64_t cost;   /* roughly, in bits */
    uint64_t numbers[PACK_RECORDS_MAX];
    uint8_t distances[PACK_RECORDS_MAX];
};

static uint8_t nearest_row(const struct parts *parts, uint32_t row, uint32_t column)
{
    uint64_t least = UINT64_MAX;
    uint8_t nearest = 1;

    for (uint8_t distance = 1; distance <= 1 << DISTANCE_BITS && distance <= row; distance++) {
        uint64_t gap = zigzag(parts->cells[row][column] - parts->cells[row - distance][column]);

        if (gap < least) {
            least = gap;
            nearest = distance;
        }
    }
    return nearest;
}

static uint64_t median_of_three(uint64_t a, uint64_t b, uint64_t c)
{
    bool ab = (int64_t)a < (int64_t)b, bc = (int64_t)b < (int64_t)c, ac = (int64_t)a < (int64_t)c;

    return ab == bc ? b : ab == ac ? c : a;
}

/* Needs two rows or more. */
static void try_prediction(const struct parts *parts, uint32_t column, unsigned from,
                           struct prediction *p)
{
    uint32_t rows = parts->rows;

    p->from = from;
    for (uint32_t row = 0; row < rows; row++) {
        p->distances[row] = from == FROM_RECENT ? nearest_row(parts, row, column) : 1;
        p->numbers[row] =
            parts->cells[row][column] - predict(parts, row, column, from, p->distances[row]);
    }
    p->center =
        median_of_three(p->numbers[rows / 2], p->numbers[rows * 3 / 4], p->numbers[rows - 1]);
    p->numbers[0] = zigzag(p->numbers[0]);
    p->cost = bit_length(p->numbers[0]) + bit_length(zigzag(p->center)) +
              (from == FROM_RECENT ? DISTANCE_BITS * rows : 0);
    for (uint32_t row = 1; row < rows; row++) {
        p->numbers[row] = zigzag(p->numbers[row] - p->center);
        p->cost += bit_length(p->numbers[row]);
    }
}

static unsigned choose_shift(const uint64_t *numbers, uint32_t count)
{
    unsigned of_length[65] = {0}, longest = 0, best = SHIFT_NONE, least = UINT32_MAX;

    for (uint32_t i = 0; i < count; i++) {
        unsigned length = bit_length(numbers[i]);

        of_length[length]++;
        longest = length > longest ? length : longest;
    }
    for (unsigned shift = 0; shift < longest; shift++) {
        unsigned cost = 0;

        for (unsigned length = 0; length <= longest; length++)
            cost += of_length[length] * number_bits(length, shift);
        if (cost < least) {
            least = cost;
            best = shift;
        }
    }
    return best;
}

/* `varying` has a bit for each earlier column that is not constant. Returns whether this one is not. */
static bool put_column(const struct parts *parts, uint32_t column, uint64_t varying,
                       struct bits *bits)
{
    struct prediction both[2] = {{.cost = UINT64_MAX}}, *best = &both[0], *next = &both[1];
    bool varies = false;

    for (uint32_t row = 1; row < parts->rows && !varies; row++)
        varies = parts->cells[row][column] != parts->cells[0][column];
    put_bits(bits, varies, 1);
    if (!varies) {
        put_number(bits, parts->cells[0][column], 0);
        return false;
    }
    for (unsigned from = 0; from <= FROM_RECENT; from++) {
        if (from < COLUMNS_MAX && (varying >> from & 1) == 0)
            continue;
        try_prediction(parts, column, from, next);
        if (next->cost < best->cost) {
            struct prediction *worse = best;

            best = next;
            next = worse;
        }
    }
    unsigned shift = choose_shift(best->numbers + 1, parts->rows - 1);
    put_bits(bits, best->from, 7);
    put_bits(bits, shift, 7);
    put_number(bits, zigzag(best->center), 0);
    put_number(bits, best->numbers[0], 0);
    for (uint32_t row = 1; row < parts->rows; row++) {
        if (best->from == FROM_RECENT)
            put_bits(bits, best->distances[row] - 1u, DISTANCE_BITS);
        if (shift != SHIFT_NONE)
            put_number(bits, best->numbers[row], shift);
    }
    return true;
}

static void get_column(struct parts *parts, uint32_t column, struct bits *bits)
{
    if (get_bits(bits, 1) == 0) {
        uint64_t value = get_number(bits, 0);

        for (uint32_t row = 0; row < parts->rows; row++)
            parts->cells[row][column] = value;
        return;
    }
    unsigned from = (unsigned)get_bits(bits, 7);
    unsigned shift = (unsigned)get_bits(bits, 7);
    uint64_t center = unzigzag(get_number(bits, 0));

    if ((from >= column && from < COLUMNS_MAX) || from > FROM_RECENT || shift > SHIFT_NONE) {
        cursor_fail(bits->in, TG_CORRUPT);
        return;
    }
    parts->cells[0][column] = predict(parts, 0, column, from, 1) + unzigzag(get_number(bits, 0));
    for (uint32_t row = 1; row < parts->rows; row++) {
        uint32_t distance = from == FROM_RECENT ? (uint32_t)get_bits(bits, DISTANCE_BITS) + 1 : 1;

        if (distance > row) {
            cursor_fail(bits->in, TG_CORRUPT);
            return;
        }
        parts->cells[row][column] = predict(parts, row, column, from, distance) + center +
                                    (shift != SHIFT_NONE ? unzigzag(get_number(bits, shift)) : 0);
    }
}

/* ---- Splitting and joining ---- */

/* Visits the msgpack items of a sequence of records, and those within their arrays. */
struct walk {
    struct cursor in;
    uint64_t pending; /* items that the current record still has */
    uint32_t rows;    /* records begun */
    uint32_t column;  /* integers taken from the current one */
};

/* Returns the first byte of the next item without consuming it, or -1 at the end. */
static int next_item(struct walk *walk, uint32_t rows_max)
{
    if (walk->in.err != 0 || cursor_left(&walk->in) == 0)
        return -1;
    if (walk->pending > 0) {
        walk->pending--;
    } else if (walk->rows < rows_max) {
        walk->rows++;
        walk->column = 0;
    } else {
        cursor_fail(&walk->in, TG_CORRUPT);
        return -1;
    }
    return walk->in.data[walk->in.at];
}

static void copy_item(struct walk *walk, int first, struct buf *out)
{
    size_t start = walk->in.at;

    if ((first & 0xF0) == 0x90 || first == 0xDC || first == 0xDD)
        walk->pending += mp_read_array(&walk->in, UINT32_MAX);
    else
        mp_skip(&walk->in);
    buf_append(out, walk->in.data + start, walk->in.at - start);
}

/* Returns false if the next item is not a string that ends with a UUID. */
static bool split_uuid(struct walk *walk, struct parts *parts)
{
    struct cursor after = walk->in;
    struct slice text = mp_read_str(&after, UINT8_MAX);
    char digits[UUID_TEXT_SIZE] = {0};
    struct uuid uuid;

    if (!ends_with_uuid(text))
        return false;
    text.len -= UUID_CHARS;
    memcpy(digits, text.data + text.len, UUID_CHARS);
    TG_CHECK(uuid_parse(digits, &uuid) == 0);
    buf_append(&parts->uuids, uuid.bytes, sizeof uuid.bytes);
    buf_append_u8(&parts->skeleton, UUID_MARKER);
    mp_str_slice(&parts->skeleton, text);
    walk->in = after;
    return true;
}

static void join_uuid(struct walk *walk, struct cursor *uuids, struct buf *out)
{
    char text[UINT8_MAX + 1];
    struct uuid uuid;

    cursor_u8(&walk->in);
    mp_read_cstr(&walk->in, text, sizeof text - UUID_CHARS);
    struct slice bytes = cursor_bytes(uuids, sizeof uuid.bytes);
    if (walk->in.err != 0 || uuids->err != 0)
        return;
    memcpy(uuid.bytes, bytes.data, sizeof uuid.bytes);
    uuid_print(&uuid, text + strlen(text));
    mp_str(out, text);
}

static bool split(struct slice records, struct parts *parts)
{
    struct walk walk = {0};
    uint32_t count = 0;

    for (cursor_init(&walk.in, records.data, records.len);
         walk.in.err == 0 && cursor_left(&walk.in) > 0; count++)
        mp_skip(&walk.in);
    if (walk.in.err != 0 || count == 0 || count > PACK_RECORDS_MAX)
        return false;
    parts->rows = count;
    parts->cells = tg_must_calloc(count, sizeof *parts->cells);
    walk.in.at = 0;
    for (int first; (first = next_item(&walk, count)) >= 0;) {
        uint64_t *row = parts->cells[walk.rows - 1];

        if ((first < 0x80 || (first >= 0xCC && first <= 0xCF)) && walk.column < COLUMNS_MAX) {
            if (walk.column == 0 && walk.rows > 1) /* repeat what a shorter record lacks */
                memcpy(row, parts->cells[walk.rows - 2], sizeof *parts->cells);
            row[walk.column++] = mp_read_uint(&walk.in);
            parts->columns = walk.column > parts->columns ? walk.column : parts->columns;
            buf_append_u8(&parts->skeleton, 0);
        } else if (first != 0xD9 /* a string of 32 to 255 bytes */ || !split_uuid(&walk, parts)) {
            copy_item(&walk, first, &parts->skeleton);
        }
    }
    return parts->skeleton.err == 0 && parts->uuids.err == 0;
}

static int join(const struct parts *parts, struct slice uuid_bytes, size_t bytes_max,
                struct buf *out)
{
    struct walk walk = {0};
    struct cursor uuids;

    cursor_init(&walk.in, parts->skeleton.data, parts->skeleton.len);
    cursor_init(&uuids, uuid_bytes.data, uuid_bytes.len);
    for (int first; out->len <= bytes_max && (first = next_item(&walk, parts->rows)) >= 0;) {
        if (first == 0 && walk.column < parts->columns) {
            cursor_u8(&walk.in);
            mp_uint(out, parts->cells[walk.rows - 1][walk.column++]);
        } else if (first == UUID_MARKER) {
            join_uuid(&walk, &uuids, out);
        } else {
            copy_item(&walk, first, out);
        }
    }
    if (walk.in.err != 0 || walk.pending > 0 || walk.rows != parts->rows || out->len > bytes_max ||
        cursor_finish(&uuids) != 0)
        return TG_CORRUPT;
    return out->err;
}

/* ---- The whole ---- */

static bool put_skeleton(struct slice skeleton, struct buf *out)
{
    struct buf frame = BUF_INIT;
    size_t len = ZSTD_compressBound(skeleton.len);
    bool ok = buf_reserve(&frame, len) == 0;

    if (ok) {
        len = ZSTD_compress(frame.data, len, skeleton.data, skeleton.len, ZSTD_LEVEL);
        ok = !ZSTD_isError(len);
    }
    if (ok)
        mp_bin(out, frame.data, len);
    buf_close(&frame);
    return ok;
}

static int get_skeleton(struct slice frame, size_t bytes_max, struct buf *skeleton)
{
    /* Errors are reported as very large sizes. */
    uint64_t size = frame.len > 0 ? ZSTD_getFrameContentSize(frame.data, frame.len) : 0;

    if (size == 0 || size > bytes_max)
        return TG_CORRUPT;
    if (buf_extend(skeleton, size) == NULL)
        return TG_NOMEM;
    size_t len = ZSTD_decompress(skeleton->data, size, frame.data, frame.len);
    if (len == size)
        return 0;
    return ZSTD_getErrorCode(len) == ZSTD_error_memory_allocation ? TG_NOMEM : TG_CORRUPT;
}

static bool unpacks_to(struct slice packed, struct slice records)
{
    struct buf again = BUF_INIT;
    struct cursor cursor;

    cursor_init(&cursor, packed.data, packed.len);
    record_unpack(&cursor, records.len, &again);
    bool same = cursor.err == 0 && slice_equal(buf_slice(&again), records);
    buf_close(&again);
    return same;
}

bool record_pack(struct slice records, struct buf *out)
{
    struct parts parts = {0};
    struct bits bits = {.out = out};
    size_t start = out->len;
    uint64_t varying = 0;
    bool ok = split(records, &parts);

    mp_uint(out, parts.rows);
    mp_uint(out, parts.columns);
    ok = ok && put_skeleton(buf_slice(&parts.skeleton), out);
    mp_bin(out, parts.uuids.data, parts.uuids.len);
    for (uint32_t column = 0; ok && column < parts.columns; column++)
        varying |= (uint64_t)put_column(&parts, column, varying, &bits) << column;
    put_bits(&bits, 0, (8 - bits.count) % 8);
    close_parts(&parts);
    return ok && out->err == 0 && out->len - start < records.len &&
           unpacks_to(slice_of(out->data + start, out->len - start), records);
}

uint32_t record_unpack(struct cursor *packed, size_t bytes_max, struct buf *records)
{
    struct parts parts = {0};
    struct bits bits = {.in = packed};

    parts.rows = (uint32_t)mp_read_uint_max(packed, PACK_RECORDS_MAX);
    parts.columns = (uint32_t)mp_read_uint_max(packed, COLUMNS_MAX);
    struct slice frame = mp_read_bin(packed, bytes_max);
    struct slice uuids = mp_read_bin(packed, bytes_max);
    if (parts.rows == 0 || packed->err != 0) {
        cursor_fail(packed, TG_CORRUPT);
        return 0;
    }
    parts.cells = tg_must_calloc(parts.rows, sizeof *parts.cells);
    for (uint32_t column = 0; column < parts.columns && packed->err == 0; column++)
        get_column(&parts, column, &bits);
    int err = cursor_finish(packed);
    if (err == 0)
        err = get_skeleton(frame, bytes_max, &parts.skeleton);
    if (err == 0)
        err = join(&parts, uuids, bytes_max, records);
    if (err != 0)
        cursor_fail(packed, err);
    close_parts(&parts);
    return err == 0 ? parts.rows : 0;
}
