/* SPDX-License-Identifier: Apache-2.0 */
/* A block is its decoded size as a varint, and then elements: literal bytes, or copies of earlier
 * output. The low two bits of an element's first byte give its kind (format_description.txt in Snappy).
 *
 * Most elements are a few bytes long, so they are moved in pieces of a fixed size, which may reach past
 * the element. That is done only where both buffers have the room. */
#include "formats/parquet/snappy_block.h"

#include <endian.h>
#include <stdbool.h>
#include <string.h>

enum element { LITERAL, COPY_SHORT, COPY_NEAR, COPY_FAR };
enum {
    TAG_LENGTH_MAX = 60
}; /* a larger length in the tag of a literal counts bytes that hold it */
enum { COPY_BYTES_MAX = 64, WORD = 8, PIECE = 16 };

struct decoder {
    const uint8_t *in, *in_end;
    uint8_t *start, *out, *out_end;
};

static inline size_t in_left(const struct decoder *d)
{
    return (size_t)(d->in_end - d->in);
}

static inline size_t out_left(const struct decoder *d)
{
    return (size_t)(d->out_end - d->out);
}

/* Reads a little-endian number of 1 to 4 bytes. */
static inline bool read_number(struct decoder *d, size_t bytes, uint64_t *number)
{
    uint32_t value = 0;

    if (in_left(d) < bytes)
        return false;
    memcpy(&value, d->in, bytes);
    *number = le32toh(value);
    d->in += bytes;
    return true;
}

static inline bool read_size(struct decoder *d, uint64_t *size)
{
    *size = 0;
    for (unsigned shift = 0; shift < 32 && in_left(d) > 0; shift += 7) {
        const uint8_t byte = *d->in++;

        *size |= (uint64_t)(byte & 0x7F) << shift;
        if (byte < 0x80)
            return true;
    }
    return false;
}

static inline bool decode_literal(struct decoder *d, uint64_t len)
{
    if (len <= PIECE && in_left(d) >= PIECE && out_left(d) >= PIECE) {
        memcpy(d->out, d->in, PIECE);
    } else {
        if (len > TAG_LENGTH_MAX) {
            if (!read_number(d, len - TAG_LENGTH_MAX, &len))
                return false;
            len++;
        }
        if (len > in_left(d) || len > out_left(d))
            return false;
        memcpy(d->out, d->in, len);
    }
    d->in += len;
    d->out += len;
    return true;
}

/* A copy may be longer than its distance, and then repeats what it has just written. */
static inline bool decode_copy(struct decoder *d, uint64_t distance, size_t len)
{
    uint8_t *const to = d->out;

    if (distance == 0 || distance > (size_t)(to - d->start) || len > out_left(d))
        return false;
    const uint8_t *const from = to - distance;
    const bool has_room = out_left(d) >= COPY_BYTES_MAX;

    if (has_room && distance >= PIECE) {
        for (size_t i = 0; i < len; i += PIECE)
            memcpy(to + i, from + i, PIECE);
    } else if (has_room && distance >= WORD) {
        for (size_t i = 0; i < len; i += WORD)
            memcpy(to + i, from + i, WORD);
    } else {
        for (size_t i = 0; i < len; i++)
            to[i] = from[i];
    }
    d->out += len;
    return true;
}

static inline bool decode_element(struct decoder *d)
{
    const unsigned tag = *d->in++, len = (tag >> 2) + 1;
    const enum element kind = tag & 3;
    uint64_t distance;

    if (kind == LITERAL)
        return decode_literal(d, len);
    if (kind == COPY_SHORT) /* the tag has three bits of the distance, and three of the length */
        return read_number(d, 1, &distance) &&
               decode_copy(d, (tag >> 5) << 8 | distance, 4 + (tag >> 2 & 7));
    if (kind == COPY_NEAR)
        return read_number(d, 2, &distance) && decode_copy(d, distance, len);
    return read_number(d, 4, &distance) && decode_copy(d, distance, len);
}

int64_t snappy_block_decode(const uint8_t *block, size_t len, uint8_t *out, size_t cap)
{
    struct decoder d = {.in = block, .in_end = block + len, .start = out, .out = out};
    uint64_t size;

    if (!read_size(&d, &size) || size > cap)
        return -1;
    d.out_end = out + size;
    while (in_left(&d) > 0)
        if (!decode_element(&d))
            return -1;
    return out_left(&d) == 0 ? (int64_t)size : -1;
}
