/* SPDX-License-Identifier: Apache-2.0 */
#include "common/base/terminal_char.h"

#include <sys/param.h>

#include "common/base/ascii.h"
#include "common/base/utf8.h"

static bool is_invisible(uint32_t c)
{
    return c < 0x20 || (c >= 0x7f && c <= 0x9f) || c == 0x061c || c == 0x200b || c == 0x200e ||
           c == 0x200f || (c >= 0x202a && c <= 0x202e) || (c >= 0x2066 && c <= 0x2069) ||
           c == 0xfeff;
}

static uint32_t code_point(struct slice character)
{
    uint32_t c =
        character.len == 1 ? character.data[0] : character.data[0] & 0x7fu >> character.len;

    for (size_t i = 1; i < character.len; i++)
        c = c << 6 | (character.data[i] & 0x3fu);
    return c;
}

static struct slice hex_escape(char letter, const uint8_t *bytes, size_t count,
                               char scratch[TERMINAL_ESCAPE_BYTES])
{
    scratch[0] = '\\';
    scratch[1] = letter;
    ascii_print_hex(bytes, count, scratch + 2);
    return slice_of(scratch, 2 + 2 * count);
}

struct slice terminal_next(struct slice *text, enum terminal_layout layout,
                           char scratch[TERMINAL_ESCAPE_BYTES])
{
    const size_t len = text->data[0] < 0x80 ? 1 : utf8_char_len(text->data, text->len);
    const struct slice taken = slice_of(text->data, MAX(len, 1));

    *text = slice_of(text->data + taken.len, text->len - taken.len);
    if (len == 0)
        return hex_escape('x', taken.data, 1, scratch);
    const uint32_t c = code_point(taken);
    if (!is_invisible(c) || (layout == TERMINAL_LINES && (c == '\n' || c == '\t')))
        return taken;
    if (c == '\t' || c == '\n' || c == '\r')
        return slice_of(c == '\t' ? "\\t" : c == '\n' ? "\\n" : "\\r", 2);
    return hex_escape('u', (const uint8_t[]){(uint8_t)(c >> 8), (uint8_t)c}, 2, scratch);
}
