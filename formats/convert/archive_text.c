/* SPDX-License-Identifier: Apache-2.0 */
/* The text form of archive rows. */
#include "formats/convert/archive_text.h"

#include "common/base/err.h"
#include "common/proto/msg_archive.h"

/* The marker keeps a field from being empty or \N, and a body from looking compressed. */
enum { MARKER = '=', PACKED_MARKER = '~', CODE_POINT_MIN = '0' };

void archive_text_field(struct slice bytes, struct buf *text)
{
    if (buf_reserve(text, 1 + 2 * bytes.len) != 0)
        return;
    uint8_t *out = text->data + text->len;

    *out++ = MARKER;
    for (size_t i = 0; i < bytes.len; i++) {
        unsigned point = (unsigned)bytes.data[i] + CODE_POINT_MIN;

        if (point < 0x80) {
            *out++ = (uint8_t)point;
        } else {
            *out++ = (uint8_t)(0xC0 | point >> 6);
            *out++ = (uint8_t)(0x80 | (point & 0x3F));
        }
    }
    text->len = (size_t)(out - text->data);
}

/* These become the code point 128 higher. NUL could make a body look like UTF-16. */
static bool is_special(unsigned point)
{
    return point == '\0' || point == '\n' || point == '\r' || point == '"' || point == ',';
}

/* The marker stands for the first byte. */
static void append_packed(struct slice bytes, struct buf *text)
{
    unsigned bits = 0, count = 0;

    buf_append_u8(text, PACKED_MARKER);
    for (size_t i = 1; i < bytes.len || count > 0;) {
        if (count < 7 && i < bytes.len) {
            bits |= (unsigned)bytes.data[i++] << count;
            count += 8;
        }
        unsigned point = bits & 0x7F;
        if (is_special(point))
            buf_append_u8(text, 0xC2);
        buf_append_u8(text, (uint8_t)(is_special(point) ? 0x80 | point : point));
        bits >>= 7;
        count -= count < 7 ? count : 7;
    }
}

int archive_text_from_rows(struct slice rows, struct buf *text)
{
    struct cursor cursor;
    struct slice key, value;

    cursor_init(&cursor, rows.data, rows.len);
    while (archive_row_read(&cursor, &key, &value)) {
        archive_text_field(key, text);
        buf_append_u8(text, ',');
        if (value.len > 0 && value.data[0] == ARCHIVE_PACKED)
            append_packed(value, text);
        else
            archive_text_field(value, text);
        buf_append_u8(text, '\n');
    }
    return cursor.err != 0 ? cursor.err : text->err;
}

/* Decodes a field of at most `max` bytes into out, and consumes its terminator. */
static struct slice read_field(struct cursor *text, uint8_t terminator, uint8_t *out, size_t max)
{
    size_t len = 0;

    if (cursor_u8(text) != MARKER)
        cursor_fail(text, TG_CORRUPT);
    for (size_t at = text->at; text->err == 0 && at < text->len;) {
        unsigned point = text->data[at++];

        if (point == terminator) {
            text->at = at;
            return slice_of(out, len);
        }
        if (point >= 0x80) {
            if (point < 0xC2 || at == text->len || (text->data[at] & 0xC0) != 0x80)
                break;
            point = (point - 0xC0) << 6 | (text->data[at++] & 0x3Fu);
        }
        if (point < CODE_POINT_MIN || point > CODE_POINT_MIN + UINT8_MAX || len == max)
            break;
        out[len++] = (uint8_t)(point - CODE_POINT_MIN);
    }
    cursor_fail(text, TG_CORRUPT);
    return slice_of(NULL, 0);
}

/* Like read_field, for a value of at least one byte. */
static struct slice read_packed(struct cursor *text, uint8_t *out, size_t max)
{
    unsigned bits = 0, count = 0;
    size_t len = 0;

    cursor_u8(text);
    out[len++] = ARCHIVE_PACKED;
    for (unsigned point; (point = cursor_u8(text)) != '\n' && text->err == 0;) {
        bool escaped = point == 0xC2;

        if (escaped)
            point = cursor_u8(text) ^ 0x80u;
        if (point >= 0x80 || is_special(point) != escaped || (count > 0 && len == max)) {
            cursor_fail(text, TG_CORRUPT);
            break;
        }
        bits |= point << count;
        count += 7;
        if (count >= 8) {
            out[len++] = (uint8_t)bits;
            bits >>= 8;
            count -= 8;
        }
    }
    if (bits != 0 || count == 7)
        cursor_fail(text, TG_CORRUPT);
    return slice_of(out, len);
}

int archive_text_to_rows(struct slice text, struct buf *rows)
{
    size_t value_max = text.len < ARCHIVE_VALUE_BYTES_MAX ? text.len : ARCHIVE_VALUE_BYTES_MAX;
    struct buf scratch = BUF_INIT;
    struct cursor cursor;

    if (buf_reserve(&scratch, ARCHIVE_KEY_BYTES_MAX + value_max) != 0)
        return TG_NOMEM;
    cursor_init(&cursor, text.data, text.len);
    while (cursor.err == 0 && cursor_left(&cursor) > 0) {
        struct slice key = read_field(&cursor, ',', scratch.data, ARCHIVE_KEY_BYTES_MAX);
        bool packed = cursor_left(&cursor) > 0 && text.data[cursor.at] == PACKED_MARKER;
        struct slice value = packed ? read_packed(&cursor, scratch.data + key.len, value_max)
                                    : read_field(&cursor, '\n', scratch.data + key.len, value_max);

        if (key.len == 0 || packed != (value.len > 0 && value.data[0] == ARCHIVE_PACKED))
            cursor_fail(&cursor, TG_CORRUPT);
        if (cursor.err == 0)
            archive_row_append(rows, key, value);
    }
    buf_close(&scratch);
    return cursor.err != 0 ? cursor.err : rows->err;
}
