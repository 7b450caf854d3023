/* SPDX-License-Identifier: Apache-2.0 */
/* Prints and parses binary values. */
#include "common/types/type_binary.h"

#include "common/base/ascii.h"

uint8_t *binary_print(struct slice bytes, uint8_t *to)
{
    static const uint8_t DIGITS[] = "0123456789ABCDEF";

    *to++ = '0';
    *to++ = 'x';
    for (size_t i = 0; i < bytes.len; i++) {
        *to++ = DIGITS[bytes.data[i] >> 4];
        *to++ = DIGITS[bytes.data[i] & 15];
    }
    return to;
}

void binary_append_text(struct slice bytes, struct buf *out)
{
    uint8_t *to = buf_extend(out, binary_text_len(bytes.len));

    if (to != NULL)
        binary_print(bytes, to);
}

bool binary_parse(struct slice text, uint8_t *to, size_t *len)
{
    if (!binary_has_prefix(text) || text.len % 2 != 0)
        return false;
    for (size_t i = 2; i < text.len; i += 2) {
        const int high = ascii_hex_digit(text.data[i]), low = ascii_hex_digit(text.data[i + 1]);

        if (high < 0 || low < 0)
            return false;
        *to++ = (uint8_t)(high << 4 | low);
    }
    *len = text.len / 2 - 1;
    return true;
}

bool binary_append_parsed(struct slice text, struct buf *out)
{
    size_t len;

    if (buf_reserve(out, text.len / 2 + 1) != 0 || !binary_parse(text, out->data + out->len, &len))
        return false;
    out->len += len;
    return true;
}

int binary_append_value(struct slice text, struct vector *out)
{
    struct buf bytes = BUF_INIT;
    int err = TG_INVALID;

    if (binary_append_parsed(text, &bytes))
        err = vector_append_bytes(out, bytes.data, bytes.len);
    else if (bytes.err != 0)
        err = bytes.err;
    buf_close(&bytes);
    return err;
}

bool binary_to_number(struct slice bytes, uint64_t *number)
{
    *number = 0;
    for (size_t i = 0; i < bytes.len; i++) {
        if (*number >> 56 != 0)
            return false;
        *number = *number << 8 | bytes.data[i];
    }
    return true;
}
