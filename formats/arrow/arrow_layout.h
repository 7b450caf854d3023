/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the buffers of a field, which may have any alignment. Private to formats/arrow. */
#ifndef TG_FORMATS_ARROW_ARROW_LAYOUT_H
#define TG_FORMATS_ARROW_ARROW_LAYOUT_H

#include "common/base/endian.h"
#include "formats/arrow/arrow_field.h"

enum { VIEW_INLINE_MAX = 12 };

/* For widths up to 8. */
static inline int64_t load_integer(const struct arrow_type *type, const uint8_t *from)
{
    switch (type->width) {
    case 1:
        return type->is_unsigned ? *from : (int8_t)*from;
    case 2:
        return type->is_unsigned ? load_u16le(from) : (int16_t)load_u16le(from);
    case 4:
        return type->is_unsigned ? (int64_t)load_u32le(from) : (int32_t)load_u32le(from);
    default:
        return (int64_t)load_u64le(from);
    }
}

/* The bytes that arrow_field_find gives for a value of fixed width. */
static inline size_t value_width(const struct arrow_type *type)
{
    return type->kind == ARROW_BOOL ? 1 : type->width;
}

static inline bool bit_at(const uint8_t *bits, uint64_t index)
{
    return bits[index / 8] >> index % 8 & 1;
}

static inline bool is_null(const struct arrow_field *f, uint64_t row)
{
    return f->type.kind == ARROW_NULL || (f->validity != NULL && !bit_at(f->validity, row));
}

/* Negative offsets become too large. */
static inline bool find_range(const struct arrow_field *f, uint64_t row, uint64_t limit,
                              uint64_t *begin, uint64_t *end)
{
    *begin = row * f->type.width;
    *end = *begin + f->type.width;
    if (f->type.kind != ARROW_FIXED_LIST) {
        *begin = (uint64_t)load_integer(&f->type, f->values + *begin);
        *end = (uint64_t)load_integer(&f->type, f->values + *end);
    }
    return *begin <= *end && *end <= limit;
}

/* Returns 0 or TG_CORRUPT. */
static inline int find_view(const struct arrow_field *f, const uint8_t *view, struct slice *text)
{
    uint64_t len = load_u32le(view), index = load_u32le(view + 8), offset = load_u32le(view + 12);

    if (len <= VIEW_INLINE_MAX) {
        *text = slice_of(view + 4, len);
        return 0;
    }
    if (index >= f->buffers.len / ARROW_PAIR_BYTES)
        return TG_CORRUPT;
    const uint8_t *buffer = f->buffers.data + index * ARROW_PAIR_BYTES;
    if (offset + len > load_u64le(buffer + 8))
        return TG_CORRUPT;
    *text = slice_of(f->data.data + load_u64le(buffer) + offset, len);
    return 0;
}

/* Prints a UUID in lower case with four hyphens. */
static inline struct slice print_uuid(const uint8_t *bytes, char to[ARROW_UUID_TEXT_BYTES])
{
    static const char digits[] = "0123456789abcdef";
    size_t len = 0;

    for (size_t i = 0; i < ARROW_UUID_BYTES; i++) {
        if (i == 4 || i == 6 || i == 8 || i == 10)
            to[len++] = '-';
        to[len++] = digits[bytes[i] >> 4];
        to[len++] = digits[bytes[i] & 15];
    }
    return slice_of(to, len);
}

#endif
