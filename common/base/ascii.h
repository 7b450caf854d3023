/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for the ASCII parts of text. */
#ifndef TG_COMMON_BASE_ASCII_H
#define TG_COMMON_BASE_ASCII_H

#include <string.h>
#include <strings.h>

#include "common/base/buf.h"

/* The value of a hexadecimal digit, or -1. */
static inline int ascii_hex_digit(int c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    c |= 0x20;
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

static inline bool ascii_equal_nocase(struct slice text, const char *word)
{
    return text.len == strlen(word) && strncasecmp((const char *)text.data, word, text.len) == 0;
}

/* Appends a name as SQL quotes it. */
static inline void ascii_backquote(const char *name, struct buf *out)
{
    buf_append_u8(out, '`');
    for (; *name != '\0'; name++)
        buf_append(out, *name == '`' ? "``" : name, *name == '`' ? 2 : 1);
    buf_append_u8(out, '`');
}

#endif
