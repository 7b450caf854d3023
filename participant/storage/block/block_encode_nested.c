/* SPDX-License-Identifier: Apache-2.0 */
/* Writes BLOCK_NESTED; block_nested.h has the layout. */
#include <sys/param.h>

#include "common/base/endian.h"
#include "common/types/packed.h"
#include "participant/storage/block/block_nested.h"

static int append_piece(struct block_encoder *encoder, const struct vector *values, uint32_t begin,
                        struct buf *out)
{
    const size_t start = out->len;
    struct block_encoded encoded = {0};

    if (buf_extend(out, BLOCK_PIECE_HEADER_BYTES) == NULL)
        return TG_NOMEM;
    const int err = block_encode_flat(encoder, values, begin,
                                      MIN(values->rows - begin, BLOCK_PIECE_ROWS), out, &encoded);
    if (err != 0 || out->err != 0)
        return err != 0 ? err : out->err;
    out->data[start] = encoded.encoding;
    out->data[start + 1] = encoded.flags;
    store_u32le(out->data + start + 2, (uint32_t)(out->len - start - BLOCK_PIECE_HEADER_BYTES));
    return 0;
}

static int append_column(struct block_encoder *encoder, const struct packed_column *column,
                         struct buf *out)
{
    int err = 0;

    buf_append_u8(out, column->tag);
    if (column->tag == PACKED_STRUCT)
        buf_append_u16le(out, (uint16_t)column->child_count);
    for (uint32_t begin = 0; err == 0 && begin < column->values.rows; begin += BLOCK_PIECE_ROWS)
        err = append_piece(encoder, &column->values, begin, out);
    for (uint32_t i = 0; err == 0 && i < column->child_count; i++) {
        const struct packed_column *child = &column->children[i];

        if (column->tag == PACKED_STRUCT)
            packed_put_name(out, slice_of(child->name, child->name_len));
        err = append_column(encoder, child, out);
    }
    return err != 0 ? err : out->err;
}

bool block_encode_nested(struct block_encoder *encoder, const struct vector *vector, uint32_t begin,
                         uint32_t count, struct buf *out)
{
    const uint64_t bytes =
        vector->ends[begin + count - 1] - (begin > 0 ? vector->ends[begin - 1] : 0);
    struct packed_split split = {.columns_left = TYPE_NODES_MAX};
    bool has_null = false, has_empty = false;
    const size_t start = out->len;
    struct packed_column root;
    bool ok = out->err == 0 && bytes > 0 && bytes <= BLOCK_BYTES_MAX;

    if (!ok)
        return false;
    packed_column_init(&root);
    for (uint32_t row = begin; ok && row < begin + count; row++) {
        const struct slice value = vector_bytes(vector, row);

        has_null |= vector_is_null(vector, row);
        has_empty |= !vector_is_null(vector, row) && value.len == 0;
        ok = !(has_null && has_empty) && packed_split(&split, &root, value) == 0;
    }
    buf_append_u32le(out, (uint32_t)bytes);
    buf_append_u8(out, has_empty);
    ok = ok && append_column(encoder, &root, out) == 0;
    packed_column_close(&root);
    if (!ok) {
        out->len = start;
        out->err = 0;
    }
    return ok;
}
