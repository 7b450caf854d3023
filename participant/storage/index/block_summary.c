/* SPDX-License-Identifier: Apache-2.0 */
/* Builds and tests block summaries. */
#include "participant/storage/index/block_summary.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/base/endian.h"
#include "common/catalog/declared_type.h"
#include "common/catalog/row_key.h"
#include "participant/storage/store/key_filter.h"

enum {
    /* Raise it when the layout or the result of any SQL function changes. Indexes are then rebuilt. */
    SUMMARY_FORMAT = 1,
    /* Under 1 % false positives, and two summaries of a run's blocks fit in a page. */
    FILTER_BITS_PER_VALUE = 14
};

/* Distinct hashes, by linear probing; 0 is a free slot. */
struct hash_set {
    uint64_t *slots;
    uint32_t capacity, count;
};

static uint64_t hash_of(struct slice value)
{
    uint64_t hash = checksum64(value.data, value.len);

    return hash != 0 ? hash : 1;
}

static void add_hash(struct hash_set *set, uint64_t hash)
{
    uint32_t at = (uint32_t)hash % set->capacity;

    while (set->slots[at] != 0 && set->slots[at] != hash)
        at = (at + 1) % set->capacity;
    set->count += set->slots[at] == 0;
    set->slots[at] = hash;
}

static void append_filter(const struct hash_set *set, struct buf *out)
{
    size_t bytes = ((size_t)set->count * FILTER_BITS_PER_VALUE + 63) / 64 * sizeof(uint64_t);
    uint8_t *filter = bytes > 0 ? buf_extend(out, bytes) : NULL;

    if (filter == NULL)
        return;
    memset(filter, 0, bytes);
    for (uint32_t i = 0; i < set->capacity; i++)
        if (set->slots[i] != 0)
            key_filter_add(filter, bytes, set->slots[i]);
}

static struct slice truncated(const struct buf *value)
{
    return slice_of(value->data, MIN(value->len, ROWSET_REF_KEY_MAX));
}

int block_summary_build(const struct vector *const *terms, uint32_t count, bool with_filter,
                        struct buf *out)
{
    struct hash_set set = {.capacity = 2 * terms[0]->rows + 1};
    uint8_t min_bytes[ROWSET_REF_KEY_MAX], max_bytes[ROWSET_REF_KEY_MAX];
    struct slice min = {0}, max = {0};
    struct buf value = BUF_INIT;
    bool has_null = false;

    if ((set.slots = calloc(set.capacity, sizeof *set.slots)) == NULL)
        return TG_NOMEM;
    for (uint32_t row = 0; row < terms[0]->rows; row++) {
        if (vector_is_null(terms[0], row)) {
            has_null = true;
            continue;
        }
        buf_clear(&value);
        row_key_encode(terms, count, row, &value);
        if (value.err != 0)
            break;
        struct slice start = truncated(&value);
        if (min.len == 0 || slice_compare(start, min) < 0)
            min = slice_of(memcpy(min_bytes, start.data, start.len), start.len);
        if (slice_compare(start, max) > 0)
            max = slice_of(memcpy(max_bytes, start.data, start.len), start.len);
        if (with_filter)
            add_hash(&set, hash_of(buf_slice(&value)));
    }
    buf_append_u8(out, has_null);
    buf_append_u8(out, (uint8_t)min.len);
    buf_append(out, min.data, min.len);
    buf_append_u8(out, (uint8_t)max.len);
    buf_append(out, max.data, max.len);
    append_filter(&set, out);
    int err = value.err != 0 ? value.err : out->err;
    buf_close(&value);
    free(set.slots);
    return err;
}

bool block_summary_decode(struct slice bytes, struct block_summary *summary)
{
    struct cursor in;

    cursor_init(&in, bytes.data, bytes.len);
    summary->has_null = cursor_u8(&in) != 0;
    summary->min = cursor_bytes(&in, cursor_u8(&in));
    summary->max = cursor_bytes(&in, cursor_u8(&in));
    summary->filter = cursor_bytes(&in, cursor_left(&in));
    return in.err == 0 && summary->filter.len % sizeof(uint64_t) == 0;
}

static bool filter_excludes(struct slice filter, struct slice value)
{
    uint64_t hash = hash_of(value);

    return filter.len > 0 && key_filter_excludes(filter, hash);
}

bool block_summary_excludes(const struct block_summary *summary, const struct value_ranges *ranges)
{
    const struct slice after_nulls = slice_of("\0\xFF", 2);

    if (summary->has_null && ranges->count > 0 &&
        slice_compare(buf_slice(&ranges->bounds[0]), after_nulls) < 0)
        return false;
    for (uint32_t i = value_ranges_seek(ranges, summary->min);
         i < ranges->count && slice_compare(truncated(&ranges->bounds[i]), summary->max) <= 0;
         i += 2)
        if (!ranges->are_points || !filter_excludes(summary->filter, buf_slice(&ranges->bounds[i])))
            return false;
    return true;
}

static uint64_t mix(uint64_t hash, const void *data, size_t len)
{
    return checksum64_named(&hash, sizeof hash, data, len);
}

static uint64_t mix_type(uint64_t hash, struct column_type type)
{
    const uint32_t parts[] = {type.kind, type.precision, type.scale, type.length};

    return mix(hash, parts, sizeof parts);
}

uint64_t index_fingerprint(const struct index_def *index, const struct schema *schema)
{
    uint64_t hash = mix(2 * SUMMARY_FORMAT + (index->method == INDEX_MINMAX), index->terms,
                        strlen(index->terms));
    const uint32_t results = EXPR_RESULTS_VERSION;
    const char *unicode = expr_unicode_version();

    if (index->terms[strspn(index->terms, "`0123456789, ")] != '\0') /* not only columns */
        hash = mix(mix(hash, &results, sizeof results), unicode, strlen(unicode));
    for (uint32_t i = 0; i < index->column_count; i++) {
        const struct schema_column *column =
            &schema->columns[schema_find_id(schema, index->columns[i])];

        hash = mix_type(hash, column->type);
        for (uint32_t at = 1; column->is_reshaped && at < column->tree_size; at++) {
            const struct type_node *node = &column->tree[at];

            hash = mix(mix_type(hash, node->type), &node->size, sizeof node->size);
            hash = mix(hash, node->name, strlen(node->name));
        }
        if (type_is_nested(column->type)) /* earlier releases have summarized its text */
            hash = mix(hash, "packed", strlen("packed"));
        if (declared_type_is_time(column)) /* it compares differently than its text */
            hash = mix(hash, "time", strlen("time"));
        if (declared_type_is_uuid(column))
            hash = mix(hash, "uuid", strlen("uuid"));
        else if (column->is_normalized && type_is_bytes(column->type))
            hash = mix(hash, "normalized", strlen("normalized"));
        if (column->has_initial)
            hash = mix(hash, column->initial.data, column->initial.len);
    }
    return hash;
}

struct summary_group summary_group_of(uint64_t fingerprint, const struct rowset_meta *meta)
{
    return (struct summary_group){meta->tablet, meta->rowset,
                                  mix(fingerprint, &meta->digest, sizeof meta->digest)};
}
