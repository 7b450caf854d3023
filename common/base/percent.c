/* SPDX-License-Identifier: Apache-2.0 */
/* Percent-encoding. Escapes are in upper case, as S3 signatures require. */
#include "common/base/percent.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

void percent_encode(struct slice text, const char *keep, struct buf *out)
{
    for (size_t i = 0; i < text.len; i++) {
        const uint8_t c = text.data[i];

        if (c != 0 && c < 0x80 &&
            (isalnum(c) || strchr("-_.~", c) != NULL || strchr(keep, c) != NULL))
            buf_append_u8(out, c);
        else
            buf_printf(out, "%%%02X", c);
    }
}

void percent_decode(struct slice text, bool plus_is_space, struct buf *out)
{
    for (size_t i = 0; i < text.len; i++) {
        const uint8_t *at = text.data + i;
        uint8_t c = 0;

        if (*at == '%' && text.len - i > 2 && isxdigit(at[1]) && isxdigit(at[2]))
            c = (uint8_t)strtoul((char[]){(char)at[1], (char)at[2], '\0'}, NULL, 16);
        if (c != 0)
            i += 2;
        else
            c = *at == '+' && plus_is_space ? ' ' : *at;
        buf_append_u8(out, c);
    }
}
