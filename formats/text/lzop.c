/* SPDX-License-Identifier: Apache-2.0 */
/* The lzop container and the LZO1X block format. */
#include "formats/text/lzop.h"

#include <string.h>
#include <zlib.h>

#include "common/base/err.h"

enum {
    ADLER_DATA = 0x1,
    ADLER_PACKED = 0x2,
    CRC_DATA = 0x100,
    CRC_PACKED = 0x200,
    CRC_HEADER = 0x1000,
    UNSUPPORTED_FLAGS = 0x40 | 0x400 | 0x800, /* extra field, multipart, filter */
    LONG_BASE = 16384                         /* of long distances; by itself it ends a block */
};

/* A length field of zero continues in the following bytes. */
static size_t read_length(struct cursor *in, unsigned op, unsigned mask)
{
    size_t length = mask;
    uint8_t byte;

    if ((op & mask) != 0)
        return op & mask;
    while ((byte = cursor_u8(in)) == 0 && in->err == 0)
        length += 255;
    return length + byte;
}

static bool decode(struct slice packed, uint8_t *out, size_t size)
{
    struct cursor in;
    size_t at = 0, literals = 0;

    cursor_init(&in, packed.data, packed.len);
    if (packed.data[0] > 17)
        literals = cursor_u8(&in) - 17u;
    for (;;) {
        struct slice run = cursor_bytes(&in, literals);
        unsigned op = cursor_u8(&in), operand = op;
        size_t length, distance;

        if (in.err != 0 || literals > size - at)
            return false;
        if (literals > 0)
            memcpy(out + at, run.data, literals);
        at += literals;
        if (op >= 64) {
            length = (op >> 5) + 1;
            distance = cursor_u8(&in) * 8u + (op >> 2 & 7) + 1;
        } else if (op >= 16) {
            length = 2 + read_length(&in, op, op >= 32 ? 31 : 7);
            operand = cursor_u16le(&in);
            distance = (operand >> 2) + (op >= 32 ? 1 : LONG_BASE + ((op & 8) << 11));
            if (op < 32 && distance == LONG_BASE)
                return at == size && cursor_finish(&in) == 0;
        } else if (literals > 0) {
            length = literals < 4 ? 2 : 3;
            distance = cursor_u8(&in) * 4u + (op >> 2) + (literals < 4 ? 1 : 2049);
        } else {
            literals = 3 + read_length(&in, op, 15);
            continue;
        }
        if (distance > at || length > size - at)
            return false;
        for (; length > 0; length--, at++) /* the ranges may overlap */
            out[at] = out[at - distance];
        literals = operand & 3;
    }
}

static uint32_t sum(bool crc, const uint8_t *data, size_t len)
{
    return (uint32_t)(crc ? crc32_z(0, data, len) : adler32_z(1, data, len));
}

static int read_header(struct lzop *lzop, struct cursor *in)
{
    static const uint8_t MAGIC[] = {0x89, 'L', 'Z', 'O', 0, '\r', '\n', 0x1A, '\n'};
    struct slice magic = cursor_bytes(in, sizeof MAGIC);

    cursor_bytes(in, 6); /* versions */
    uint8_t method = cursor_u8(in);
    cursor_u8(in); /* level */
    uint32_t flags = cursor_u32be(in);
    cursor_bytes(in, 12);            /* mode and time */
    cursor_bytes(in, cursor_u8(in)); /* name */
    size_t end = in->at;
    uint32_t checksum = cursor_u32be(in);
    if (in->err != 0)
        return TG_INCOMPLETE;
    if (!slice_equal(magic, slice_of(MAGIC, sizeof MAGIC)) || method < 1 || method > 3 ||
        (flags & UNSUPPORTED_FLAGS) ||
        checksum != sum(flags & CRC_HEADER, in->data + sizeof MAGIC, end - sizeof MAGIC))
        return TG_CORRUPT;
    *lzop = (struct lzop){.in_file = true, .flags = flags};
    return 0;
}

static int read_block(struct lzop *lzop, struct cursor *in, struct buf *out)
{
    static const uint32_t CHECKS[] = {ADLER_DATA, CRC_DATA, ADLER_PACKED, CRC_PACKED};
    uint32_t sums[4] = {0};
    const uint32_t size = cursor_u32be(in);

    if (in->err == 0 && size == 0) {
        lzop->in_file = false;
        return 0;
    }
    const uint32_t packed_size = cursor_u32be(in);
    if (in->err == 0 && (size > LZOP_BLOCK_MAX || packed_size == 0 || packed_size > size))
        return TG_CORRUPT;
    const int checks = packed_size < size ? 4 : 2;
    for (int i = 0; i < checks; i++)
        if (lzop->flags & CHECKS[i])
            sums[i] = cursor_u32be(in);
    struct slice packed = cursor_bytes(in, packed_size);
    if (in->err != 0)
        return TG_INCOMPLETE;
    uint8_t *data = buf_extend(out, size);
    if (data == NULL)
        return TG_NOMEM;
    if (packed_size == size)
        memcpy(data, packed.data, size);
    else if (!decode(packed, data, size))
        return TG_CORRUPT;
    for (int i = 0; i < checks; i++)
        if ((lzop->flags & CHECKS[i]) &&
            sums[i] != sum(i % 2, i < 2 ? data : packed.data, i < 2 ? size : packed_size))
            return TG_CORRUPT;
    return 0;
}

int lzop_step(struct lzop *lzop, struct slice input, size_t *used, struct buf *out)
{
    struct cursor in;

    cursor_init(&in, input.data, input.len);
    int err = lzop->in_file ? read_block(lzop, &in, out) : read_header(lzop, &in);
    *used = in.at;
    return err;
}
