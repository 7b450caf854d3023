/* SPDX-License-Identifier: Apache-2.0 */
/* A table starts with the signed distance back to its vtable. A vtable holds its own size, the
 * table's size and each field's offset in the table, in 16 bits each. */
#include "formats/arrow/flatbuf.h"

enum { OFFSET_BYTES = 4 };

static bool contains(struct flatbuf *buf, uint64_t at, uint64_t len)
{
    buf->malformed |= at > buf->bytes.len || len > buf->bytes.len - at;
    return !buf->malformed;
}

static uint64_t load(struct flatbuf *buf, uint64_t at, unsigned width)
{
    uint64_t value = 0;

    if (!contains(buf, at, width))
        return 0;
    while (width-- > 0)
        value = value << 8 | buf->bytes.data[at + width];
    return value;
}

static struct flat_table follow(struct flatbuf *buf, uint64_t at)
{
    return (struct flat_table){buf, at + load(buf, at, OFFSET_BYTES)};
}

/* Returns 0 if the field is absent. */
static uint64_t find_field(struct flat_table table, unsigned id)
{
    if (table.at == 0)
        return 0;
    uint64_t vtable = table.at - (uint64_t)(int32_t)load(table.buf, table.at, OFFSET_BYTES);
    unsigned slot = 4 + 2 * id;
    uint64_t offset = slot < load(table.buf, vtable, 2) ? load(table.buf, vtable + slot, 2) : 0;

    return offset != 0 ? table.at + offset : 0;
}

struct flat_table flat_root(struct flatbuf *buf)
{
    return follow(buf, 0);
}

struct flat_table flat_table(struct flat_table table, unsigned id)
{
    uint64_t at = find_field(table, id);

    return at != 0 ? follow(table.buf, at) : (struct flat_table){table.buf, 0};
}

uint64_t flat_uint(struct flat_table table, unsigned id, unsigned width, uint64_t absent)
{
    uint64_t at = find_field(table, id);

    return at != 0 ? load(table.buf, at, width) : absent;
}

struct slice flat_vector(struct flat_table table, unsigned id, unsigned width)
{
    uint64_t at = flat_table(table, id).at;
    uint64_t len = at != 0 ? load(table.buf, at, OFFSET_BYTES) * width : 0;

    if (len == 0 || !contains(table.buf, at + OFFSET_BYTES, len))
        return slice_str("");
    return slice_of(table.buf->bytes.data + at + OFFSET_BYTES, len);
}

uint32_t flat_count(struct flat_table table, unsigned id)
{
    return (uint32_t)(flat_vector(table, id, OFFSET_BYTES).len / OFFSET_BYTES);
}

struct flat_table flat_element(struct flat_table table, unsigned id, uint32_t index)
{
    return follow(table.buf, flat_table(table, id).at + OFFSET_BYTES * (index + UINT64_C(1)));
}
