/* SPDX-License-Identifier: Apache-2.0 */
/* Key encoding, sort prefixes and key comparison. */
#include "common/catalog/row_key.h"

#include "common/base/endian.h"
#include "common/base/utf8.h"

/* A column's bytes in an encoded key:
 *
 *   null          00
 *   width 1…16    01 value, most significant byte first, the sign bit flipped
 *   FLOAT, DOUBLE 01 IEEE 754, most significant byte first; positive: the sign bit flipped,
 *                 negative: all bits flipped; -0 is 0, every NaN the same and last
 *   bytes         01 bytes, each 00 followed by FF · 00 01
 *
 * NULLs sort first because 00 < 01. A prefix sorts before a longer string because its terminator,
 * 00 01, is less than any encoded byte (a zero byte is 00 FF). */
enum { MARK_NULL = 0x00, MARK_VALUE = 0x01, ESCAPE = 0xFF, END = 0x01, KEY_FIXED_MAX = 17 };

static uint64_t ordered_double(double value)
{
    uint64_t bits;
    if (value == 0)
        value = 0;
    memcpy(&bits, &value, sizeof bits);
    if (value != value)
        return UINT64_C(0xFFF8000000000000);
    return bits >> 63 ? ~bits : bits | UINT64_C(1) << 63;
}

static uint32_t ordered_float(float value)
{
    uint32_t bits;
    if (value == 0)
        value = 0;
    memcpy(&bits, &value, sizeof bits);
    if (value != value)
        return UINT32_C(0xFFC00000);
    return bits >> 31 ? ~bits : bits | UINT32_C(1) << 31;
}

/* The first eight bytes of a value's encoding as a big-endian word, padded with zeros. */
static uint64_t ordered_word(const struct vector *column, uint32_t row)
{
    const uint8_t *at = column->fixed + (size_t)row * column->width;
    const uint64_t sign = UINT64_C(1) << 63;
    if (column->type.kind == TYPE_DOUBLE) {
        double value;
        memcpy(&value, at, sizeof value);
        return ordered_double(value);
    }
    if (column->type.kind == TYPE_FLOAT) {
        float value;
        memcpy(&value, at, sizeof value);
        return (uint64_t)ordered_float(value) << 32;
    }
    switch (column->width) {
    case 1:
        return ((uint64_t)*at << 56) ^ sign;
    case 2:
        return ((uint64_t)load_u16le(at) << 48) ^ sign;
    case 4:
        return ((uint64_t)load_u32le(at) << 32) ^ sign;
    case 8:
        return load_u64le(at) ^ sign;
    default:
        return load_u64le(at + 8) ^ sign;
    }
}

static void encode_fixed(const struct vector *column, uint32_t row, struct buf *out)
{
    const uint64_t word = ordered_word(column, row);
    const size_t width = column->width;
    uint8_t *key = buf_extend(out, 1 + width);

    if (key == NULL)
        return;
    *key++ = MARK_VALUE;
    if (width >= sizeof word)
        store_u64be(key, word);
    else
        for (size_t i = 0; i < width; i++)
            key[i] = (uint8_t)(word >> (56 - 8 * i));
    if (width == 16)
        store_u64be(key + 8, load_u64le(column->fixed + (size_t)row * 16));
}

static void encode_bytes(struct slice bytes, struct buf *out)
{
    static const uint8_t ZERO[2] = {0, ESCAPE};
    static const uint8_t TAIL[2] = {0, END};
    buf_append_u8(out, MARK_VALUE);
    while (bytes.len > 0) {
        const uint8_t *zero = memchr(bytes.data, 0, bytes.len);
        size_t plain = zero != NULL ? (size_t)(zero - bytes.data) : bytes.len;
        buf_append(out, bytes.data, plain);
        if (zero == NULL)
            break;
        buf_append(out, ZERO, sizeof ZERO);
        bytes = slice_of(zero + 1, bytes.len - plain - 1);
    }
    buf_append(out, TAIL, sizeof TAIL);
}

void row_key_encode(const struct vector *const *columns, uint32_t count, uint32_t row,
                    struct buf *out)
{
    for (uint32_t i = 0; i < count; i++) {
        if (vector_is_null(columns[i], row))
            buf_append_u8(out, MARK_NULL);
        else if (columns[i]->width > 0)
            encode_fixed(columns[i], row, out);
        else
            encode_bytes(vector_bytes(columns[i], row), out);
    }
}

/* The inverse of encode_fixed, as far as ordered_word, for a width of at most 8. */
static uint64_t encoded_word(const uint8_t *value, size_t width)
{
    uint64_t word = 0;

    if (width == sizeof word)
        return load_u64be(value);
    for (size_t i = 0; i < width; i++)
        word |= (uint64_t)value[i] << (56 - 8 * i);
    return word;
}

int row_key_compare_encoded(const struct vector *const *columns, uint32_t count, uint32_t row,
                            struct slice key, struct buf *scratch)
{
    for (; count > 0; columns++, count--) {
        const size_t width = columns[0]->width;

        if (width == 0 || width > sizeof(uint64_t) || key.len <= width ||
            key.data[0] != MARK_VALUE || vector_is_null(columns[0], row))
            break;
        const uint64_t own = ordered_word(columns[0], row),
                       other = encoded_word(key.data + 1, width);
        if (own != other)
            return own < other ? -1 : 1;
        key = slice_of(key.data + 1 + width, key.len - 1 - width);
    }
    buf_clear(scratch);
    row_key_encode(columns, count, row, scratch);
    return slice_compare(slice_of(scratch->data, scratch->len), key);
}

bool row_key_may_be_too_long(const struct schema *schema)
{
    size_t len = 0;
    for (uint32_t i = 0; i < schema->key_count; i++) {
        struct column_type type = schema->columns[i].type;
        len += 1 + (type_is_bytes(type) ? 2 * (size_t)type.length + 2 : type_width(type));
    }
    return len >= ROW_KEY_BYTES_MAX;
}

size_t row_key_length(const struct vector *columns, uint32_t count, uint32_t row)
{
    size_t len = count; /* the markers */
    for (uint32_t i = 0; i < count; i++) {
        if (vector_is_null(&columns[i], row))
            continue;
        len += columns[i].width;
        if (columns[i].width > 0)
            continue;
        struct slice bytes = vector_bytes(&columns[i], row);
        len += bytes.len + 2;
        for (size_t at = 0; at < bytes.len; at++)
            len += bytes.data[at] == 0;
    }
    return len;
}

static void decode_fixed(struct column_type type, const uint8_t *encoded,
                         uint8_t value[KEY_FIXED_MAX - 1])
{
    unsigned width = type_width(type);
    bool inverted = (type.kind == TYPE_FLOAT || type.kind == TYPE_DOUBLE) && encoded[0] < 0x80;

    for (unsigned i = 0; i < width && i < KEY_FIXED_MAX - 1; i++) {
        uint8_t sign = i == width - 1 ? 0x80 : 0;
        value[i] = (uint8_t)(encoded[width - 1 - i] ^ (inverted ? 0xFF : sign));
    }
}

/* Returns the length of the column's encoding, or 0. */
static size_t decode_value(struct column_type type, struct slice key, struct buf *value)
{
    uint8_t fixed[KEY_FIXED_MAX - 1] = {0};
    size_t width = type_width(type);

    if (key.len <= width || key.data[0] != MARK_VALUE)
        return 0;
    if (width > 0) {
        decode_fixed(type, key.data + 1, fixed);
        buf_append(value, fixed, width);
        return 1 + width;
    }
    for (size_t i = 1; i + 1 < key.len; i += key.data[i] == 0 ? 2 : 1) {
        if (key.data[i] == 0 && key.data[i + 1] != ESCAPE)
            return key.data[i + 1] == END ? i + 2 : 0;
        buf_append_u8(value, key.data[i]);
    }
    return 0;
}

bool row_key_decode_column(struct column_type type, struct slice *key, bool *is_null,
                           struct buf *value)
{
    *is_null = key->len > 0 && key->data[0] == MARK_NULL;
    size_t len = *is_null ? 1 : decode_value(type, *key, value);
    if (len > 0)
        *key = slice_of(key->data + len, key->len - len);
    return len > 0;
}

static void print_bytes(struct slice bytes, char out[ROW_KEY_TEXT_MAX])
{
    size_t len = 0;
    for (size_t step = 1; step > 0 && len < bytes.len && len < ROW_KEY_TEXT_MAX - 8; len += step)
        step = bytes.data[len] < ' ' ? 0 : utf8_char_len(bytes.data + len, bytes.len - len);
    bool complete = len + 2 <= bytes.len && bytes.data[len] == 0 && bytes.data[len + 1] == END;
    memcpy(out, bytes.data, len);
    memcpy(out + len, complete ? "\0\0\0" : "...", 4);
}

bool row_key_print_first(struct column_type type, struct slice key, char out[ROW_KEY_TEXT_MAX])
{
    _Static_assert((int)TYPE_TEXT_MAX <= ROW_KEY_TEXT_MAX, "any fixed-width value must fit");
    _Alignas(16) uint8_t value[KEY_FIXED_MAX - 1] = {0};
    unsigned width = type_width(type);

    if (key.len <= width || key.data[0] != MARK_VALUE)
        return false;
    if (width == 0) {
        print_bytes(slice_of(key.data + 1, key.len - 1), out);
        return true;
    }
    decode_fixed(type, key.data + 1, value);
    type_print(type, value, out);
    return true;
}

/* Accumulates bytes from the top of a word down, dropping those that do not fit. */
struct prefix {
    uint64_t word;
    unsigned used; /* bits */
};

static void prefix_add(struct prefix *prefix, uint64_t top, unsigned bits)
{
    if (prefix->used < 64)
        prefix->word |= top >> prefix->used;
    prefix->used += bits;
}

static void prefix_add_byte(struct prefix *prefix, uint8_t byte)
{
    prefix_add(prefix, (uint64_t)byte << 56, 8);
}

static void prefix_add_bytes(struct prefix *prefix, struct slice bytes)
{
    prefix_add_byte(prefix, MARK_VALUE);
    for (size_t i = 0; i < bytes.len && prefix->used < 64; i++) {
        prefix_add_byte(prefix, bytes.data[i]);
        if (bytes.data[i] == 0)
            prefix_add_byte(prefix, ESCAPE);
    }
    prefix_add_byte(prefix, 0);
    prefix_add_byte(prefix, END);
}

uint64_t row_key_prefix(const struct vector *const *columns, uint32_t count, uint32_t row)
{
    struct prefix prefix = {0, 0};
    for (uint32_t i = 0; i < count && prefix.used < 64; i++) {
        if (vector_is_null(columns[i], row)) {
            prefix_add_byte(&prefix, MARK_NULL);
        } else if (columns[i]->width > 0) {
            prefix_add_byte(&prefix, MARK_VALUE);
            prefix_add(&prefix, ordered_word(columns[i], row), columns[i]->width * 8u);
        } else {
            prefix_add_bytes(&prefix, vector_bytes(columns[i], row));
        }
    }
    return prefix.word;
}

int row_key_compare(const struct vector *const *a, uint32_t a_row, const struct vector *const *b,
                    uint32_t b_row, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        int order = vector_compare(a[i], a_row, b[i], b_row);
        if (order != 0)
            return order;
    }
    return 0;
}

bool row_key_is_complete(const struct schema *schema, struct slice key)
{
    struct cursor in;

    cursor_init(&in, key.data, key.len);
    for (uint32_t i = 0; i < schema->key_count; i++) {
        struct column_type type = schema->columns[i].type;

        if (cursor_u8(&in) == MARK_NULL)
            continue;
        (void)cursor_bytes(&in, type_width(type));
        for (bool more = type_is_bytes(type); more && in.err == 0;)
            if (cursor_u8(&in) == 0)
                more = cursor_u8(&in) == ESCAPE;
    }
    return cursor_finish(&in) == 0;
}
