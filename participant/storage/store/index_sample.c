/* SPDX-License-Identifier: Apache-2.0 */
/* Takes samples of block indexes, and decodes the pieces between their entries. */
#include "participant/storage/store/index_sample.h"

#include <sys/param.h>

#include "common/base/knob.h"
#include "common/base/search.h"

enum { SAMPLE_BLOCKS = 16, PIECES_MAX = 8 /* decoded for one read */ };

struct index_piece {
    uint64_t checksum, first_block;
};

/* An entry with only the numbers of `meta`. Reading a part needs neither rules nor a column set. */
static struct rowset_cached *new_entry(struct rowset_meta meta)
{
    struct rowset_cached *entry = rowset_cached_new();

    meta.rules = meta.columns = meta.ranges = meta.key_bytes = (struct buf)BUF_INIT;
    meta.blocks = NULL;
    meta.block_count = meta.block_capacity = 0;
    entry->meta = meta;
    return entry;
}

static bool copy_block(struct rowset_meta *to, const struct rowset_block_ref *ref)
{
    if (rowset_meta_add_block(to, rowset_meta_end(to), ref->len, ref->rows, ref->segment,
                              ref->first_key, ref->last_key) != 0)
        return false;
    to->blocks[to->block_count - 1].offset = ref->offset;
    to->blocks[to->block_count - 1].encoded_at = ref->encoded_at;
    return true;
}

void index_sample_put(struct rowset_cache *cache, const struct rowset_meta *meta,
                      struct slice encoded)
{
    const uint32_t step = KNOB(SAMPLE_BLOCKS), last = meta->block_count - 1;

    if (!is_run_part(meta->rowset) || meta->block_count <= step || meta->blocks[last].segment != 0)
        return;
    struct rowset_cached *sample = new_entry(*meta);
    bool ok = copy_block(&sample->meta, meta->blocks);
    for (uint32_t i = 0; ok && i < last; i += step) {
        const struct rowset_block_ref *next = &meta->blocks[MIN(i + step, last)];
        const uint32_t at = meta->blocks[i].encoded_at;
        const struct index_piece piece = {checksum64(encoded.data + at, next->encoded_at - at), i};

        buf_append(&sample->content, &piece, sizeof piece);
        ok = sample->content.err == 0 && copy_block(&sample->meta, next);
    }
    sample->meta.blocks_after = meta->block_count;
    if (ok)
        rowset_cache_put(cache, sample);
    rowset_cached_release(sample);
}

struct rowset_cached *index_sample_read(const struct rowset_cached *sample,
                                        const struct rowset_value *value, struct slice from,
                                        struct slice to)
{
    const struct rowset_block_ref *refs = sample->meta.blocks;
    const struct index_piece *pieces = (const void *)sample->content.data;
    uint32_t first, last; /* piece i lies between refs[i] and refs[i + 1] */

    BINARY_SEARCH(first, sample->meta.block_count - 2, block_is_below(&refs[first + 1], from));
    BINARY_SEARCH(last, sample->meta.block_count - 2, !block_is_above(&refs[last + 1], to));
    if (last < first || last - first >= PIECES_MAX || refs[last + 1].encoded_at > value->meta.len)
        return NULL;
    struct rowset_cached *entry = new_entry(sample->meta);
    struct rowset_meta *meta = &entry->meta;
    struct cursor in = {0};
    for (uint32_t i = first; i <= last && in.err == 0; i++) {
        const uint32_t at = refs[i].encoded_at, len = refs[i + 1].encoded_at - at;

        cursor_init(&in, value->meta.data + at, len);
        if (checksum64(in.data, len) != pieces[i].checksum)
            cursor_fail(&in, TG_CORRUPT);
        while (in.err == 0 && cursor_left(&in) > 0)
            rowset_meta_decode_block(&in, meta);
    }
    for (uint32_t i = 0; i < meta->block_count; i++)
        meta->blocks[i].offset += refs[first].offset;
    meta->blocks_before = (uint32_t)pieces[first].first_block;
    meta->blocks_after -= meta->blocks_before + meta->block_count + 1;
    entry->is_inline = value->is_inline;
    buf_append(&entry->content, value->content.data, value->content.len);
    if (in.err == 0 && entry->content.len == (value->is_inline ? meta->bytes : 0) &&
        copy_block(meta, &refs[last + 1]))
        return entry;
    rowset_cached_release(entry);
    return NULL;
}
