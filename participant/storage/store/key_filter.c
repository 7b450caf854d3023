/* SPDX-License-Identifier: Apache-2.0 */
/* Builds and probes key filters. */
#include "participant/storage/store/key_filter.h"

#include "common/base/endian.h"
#include "common/catalog/row_key.h"

enum { WORD = 8 };

static uint64_t bits_of(uint64_t hash)
{
    uint64_t bits = 0;

    for (int i = 0; i < 4; i++)
        bits |= UINT64_C(1) << (hash >> 6 * i & 63);
    return bits;
}

static size_t word_offset(uint64_t hash, size_t bytes)
{
    return ((hash >> 32) * (bytes / WORD) >> 32) * WORD;
}

void key_filter_add(uint8_t *filter, size_t bytes, uint64_t hash)
{
    filter += word_offset(hash, bytes);
    store_u64le(filter, load_u64le(filter) | bits_of(hash));
}

bool key_filter_excludes(struct slice filter, uint64_t hash)
{
    return (~load_u64le(filter.data + word_offset(hash, filter.len)) & bits_of(hash)) != 0;
}

bool key_filter_fill(uint8_t *filter, size_t bytes, const struct vector *keys, uint32_t key_count)
{
    const struct vector *columns[COLUMNS_MAX];
    struct buf key = BUF_INIT;
    bool complete = true;

    for (uint32_t i = 0; i < key_count; i++)
        columns[i] = &keys[i];
    for (uint32_t row = 0; row < keys->rows && complete; row++) {
        buf_clear(&key);
        row_key_encode(columns, key_count, row, &key);
        key_filter_add(filter, bytes, checksum64(key.data, key.len));
        complete = key.err == 0;
    }
    buf_close(&key);
    return complete;
}

/* Covers the block's identity, so that a misplaced filter is ignored too. */
static uint64_t checksum_of(const struct rowset_meta *meta, const struct rowset_block_ref *ref,
                            struct slice filter)
{
    return checksum64_named(ref->last_key.data, ref->last_key.len, filter.data, filter.len) ^
           (meta->rowset * 0x9E3779B97F4A7C15u + ref->offset + ref->len);
}

void key_filter_append(const struct rowset_meta *meta, const struct vector *keys, struct buf *out)
{
    const struct rowset_block_ref *ref = &meta->blocks[meta->block_count - 1];
    const size_t len = key_filter_offset(meta->bytes) - key_filter_offset(ref->offset);
    uint8_t *at = buf_extend(out, len);

    if (at == NULL)
        return;
    memset(at, 0, len);
    if (keys != NULL && len > WORD && key_filter_fill(at + WORD, len - WORD, keys, meta->key_count))
        store_u64le(at, checksum_of(meta, ref, slice_of(at + WORD, len - WORD)));
}

bool key_filter_stored_excludes(const struct rowset_meta *meta, const struct rowset_block_ref *ref,
                                struct slice stored, uint64_t hash)
{
    if (stored.len < 2 * WORD)
        return false;
    const struct slice filter = slice_of(stored.data + WORD, stored.len - WORD);
    return key_filter_excludes(filter, hash) &&
           load_u64le(stored.data) == checksum_of(meta, ref, filter);
}
