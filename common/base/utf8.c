/* SPDX-License-Identifier: Apache-2.0 */
/* UTF-8 checks, eight ASCII bytes at a time. */
#include "common/base/utf8.h"

#include <stdint.h>
#include <string.h>

#include "common/base/endian.h"

static bool is_continuation(uint8_t byte)
{
    return (byte & 0xC0) == 0x80;
}

size_t utf8_char_len(const void *text, size_t len)
{
    const uint8_t *s = text;
    uint8_t lead = s[0];
    if (lead < 0x80)
        return 1;
    if (lead < 0xC2) /* a continuation byte or an overlong two-byte form */
        return 0;
    if (lead < 0xE0)
        return len >= 2 && is_continuation(s[1]) ? 2 : 0;
    if (lead < 0xF0) {
        if (len < 3 || !is_continuation(s[1]) || !is_continuation(s[2]))
            return 0;
        if (lead == 0xE0 && s[1] < 0xA0) /* overlong */
            return 0;
        if (lead == 0xED && s[1] >= 0xA0) /* surrogate */
            return 0;
        return 3;
    }
    if (lead > 0xF4 || len < 4 || !is_continuation(s[1]) || !is_continuation(s[2]) ||
        !is_continuation(s[3]))
        return 0;
    if (lead == 0xF0 && s[1] < 0x90) /* overlong */
        return 0;
    if (lead == 0xF4 && s[1] >= 0x90) /* above U+10FFFF */
        return 0;
    return 4;
}

/* Returns the length of the ASCII prefix. */
static size_t ascii_run(const uint8_t *text, size_t len)
{
    size_t at = 0;
    while (len - at >= sizeof(uint64_t)) {
        const uint64_t high_bits = load_u64le(text + at) & 0x8080808080808080U;
        if (high_bits != 0)
            return at + (size_t)__builtin_ctzll(high_bits) / 8;
        at += sizeof high_bits;
    }
    while (at < len && text[at] < 0x80)
        at++;
    return at;
}

bool utf8_valid(const void *text, size_t len)
{
    const uint8_t *s = text;
    size_t at = 0;
    while (at < len) {
        at += ascii_run(s + at, len - at);
        if (at == len)
            break;
        size_t n = utf8_char_len(s + at, len - at);
        if (n == 0)
            return false;
        at += n;
    }
    return true;
}

/* The strings are valid if their concatenation is, and none starts within a character. */
bool utf8_valid_parts(const void *text, size_t start, const uint32_t *ends, size_t count)
{
    const uint8_t *s = text;
    const size_t len = count > 0 ? ends[count - 1] : start;

    if (len == start)
        return true;
    const size_t ascii = start + ascii_run(s + start, len - start);

    if (ascii == len)
        return true;
    for (size_t i = 0; i < count; i++)
        if (ends[i] < len && is_continuation(s[ends[i]]))
            return false;
    return utf8_valid(s + ascii, len - ascii);
}

size_t utf8_count(const void *text, size_t len)
{
    const uint8_t *s = text;
    size_t count = 0;
    for (size_t at = 0; at < len; count++) {
        size_t n = utf8_char_len(s + at, len - at);
        at += n == 0 ? 1 : n;
    }
    return count;
}

size_t utf8_prefix_len(const void *text, size_t len, size_t limit)
{
    const uint8_t *s = text;
    size_t cut = limit;

    if (len <= limit)
        return len;
    while (cut > 0 && limit - cut < 3 && is_continuation(s[cut]))
        cut--;
    return is_continuation(s[cut]) ? limit : cut;
}
