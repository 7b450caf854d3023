/* SPDX-License-Identifier: Apache-2.0 */
/* Helpers for the ASCII parts of text. */
#ifndef TG_COMMON_BASE_ASCII_H
#define TG_COMMON_BASE_ASCII_H

#include <errno.h>
#include <stdlib.h>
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

/* Writes two lowercase digits for each byte, and a NUL. */
static inline void ascii_print_hex(const uint8_t *bytes, size_t count, char *out)
{
    for (size_t i = 0; i < count; i++) {
        *out++ = "0123456789abcdef"[bytes[i] >> 4];
        *out++ = "0123456789abcdef"[bytes[i] & 15];
    }
    *out = '\0';
}

/* Whether the text is only decimal digits, of a number in min..max. Sets *value in either case. */
static inline bool ascii_parse_uint(const char *text, uint64_t min, uint64_t max, uint64_t *value)
{
    char *end;

    errno = 0;
    *value = strtoull(text, &end, 10);
    return text[0] >= '0' && text[0] <= '9' && *end == '\0' && errno == 0 && *value >= min &&
           *value <= max;
}

static inline bool ascii_equal_nocase(struct slice text, const char *word)
{
    return text.len == strlen(word) && strncasecmp((const char *)text.data, word, text.len) == 0;
}

/* Whether `word` is an item of the list, ignoring case. */
static inline bool ascii_list_has(const char *list, char separator, struct slice word)
{
    const char separators[] = {separator, '\0'};

    for (size_t len; *list != '\0'; list += len + (list[len] == separator)) {
        len = strcspn(list, separators);
        if (len == word.len && strncasecmp(list, (const char *)word.data, len) == 0)
            return true;
    }
    return false;
}

/* Appends to a comma-separated list, of `size` bytes, those items of another that are new and fit. */
static inline void ascii_list_merge(char *list, size_t size, const char *items)
{
    for (size_t len; *items != '\0'; items += len + (items[len] == ',')) {
        size_t at = strlen(list);

        len = strcspn(items, ",");
        if (len == 0 || at + (at > 0) + len >= size ||
            ascii_list_has(list, ',', slice_of(items, len)))
            continue;
        if (at > 0)
            list[at++] = ',';
        memcpy(list + at, items, len);
        list[at + len] = '\0';
    }
}

/* Copies as much as fits, and terminates it. For hot paths, instead of snprintf("%s"). */
static inline void ascii_copy(char *out, size_t cap, struct slice text)
{
    const size_t len = text.len < cap ? text.len : cap - 1;

    if (len > 0)
        memcpy(out, text.data, len);
    out[len] = '\0';
}

static inline void ascii_append_uint(uint64_t value, struct buf *out)
{
    char digits[20];
    size_t at = sizeof digits;

    do
        digits[--at] = (char)('0' + value % 10);
    while ((value /= 10) != 0);
    buf_append(out, digits + at, sizeof digits - at);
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
