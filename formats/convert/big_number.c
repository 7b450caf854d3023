/* SPDX-License-Identifier: Apache-2.0 */
/* Converts to decimal digits one byte at a time, which is quadratic in the number of digits. */
#include "formats/convert/big_number.h"

#include <sys/param.h>

bool big_number_print(struct slice bytes, int64_t scale, bool is_bits, struct buf *out)
{
    uint8_t digits[BIG_NUMBER_DIGITS_MAX]; /* the lowest first */
    const bool is_negative = !is_bits && bytes.data[0] >= 0x80;
    int64_t count = 0;

    if (scale > BIG_NUMBER_DIGITS_MAX || scale < -BIG_NUMBER_DIGITS_MAX)
        return false;
    for (size_t i = 0; i < bytes.len; i++) {
        unsigned carry = bytes.data[is_bits ? bytes.len - 1 - i : i];

        if (is_negative)
            carry = 255 - carry + (i + 1 == bytes.len);
        for (int64_t at = 0; at < count; at++, carry /= 10) {
            carry += digits[at] * 256u;
            digits[at] = (uint8_t)(carry % 10);
        }
        for (; carry > 0 && count < BIG_NUMBER_DIGITS_MAX; carry /= 10)
            digits[count++] = (uint8_t)(carry % 10);
        if (carry > 0)
            return false;
    }
    buf_append_str(out, is_negative ? "-" : "");
    for (int64_t at = MAX(count > 0 ? count - 1 : scale, scale); at >= MIN(scale, 0); at--) {
        buf_append_u8(out, (uint8_t)('0' + (at >= 0 && at < count ? digits[at] : 0)));
        if (at == scale && scale > 0)
            buf_append_u8(out, '.');
    }
    return true;
}
