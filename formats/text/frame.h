/* SPDX-License-Identifier: Apache-2.0 */
/* Framed input is a sequence of messages, each preceded by its length as a little-endian uint32. Rows
 * never span messages, so a malformed message cannot affect the next. Frames are made in this process. */
#ifndef TG_FORMATS_TEXT_FRAME_H
#define TG_FORMATS_TEXT_FRAME_H

#include "common/base/check.h"
#include "common/base/endian.h"
#include "formats/text/body_signature.h"

enum { FRAME_HEADER_BYTES = 4, FRAME_BYTES_MAX = 32 * 1024 * 1024 /* fits the parsers' buffers */ };

/* *left counts the unparsed bytes of the current message, which are at data[*from]. If there are none,
 * moves to the next message that has text. Returns false unless data[0..len) holds all of it. */
static inline bool frame_next(const uint8_t *data, size_t len, size_t *from, size_t *left)
{
    while (*left == 0 && len - *from >= FRAME_HEADER_BYTES) {
        const size_t begin = *from + FRAME_HEADER_BYTES, bytes = load_u32le(data + *from);

        TG_CHECK(bytes <= FRAME_BYTES_MAX);
        if (bytes > len - begin)
            break;
        const size_t bom = body_signature_bom(slice_of(data + begin, bytes));
        *from = begin + bom;
        *left = bytes - bom;
    }
    return *left > 0;
}

#endif
