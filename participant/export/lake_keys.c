/* SPDX-License-Identifier: Apache-2.0 */
/* A key file is an array of u64le. A positions file has a msgpack integer for each deleted row: the number
 * of rows between it and the previous one. The location adds a checksum to both. */
#include "participant/export/lake_keys.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "common/base/checksum.h"
#include "common/base/endian.h"
#include "common/base/search.h"
#include "common/codec/msgpack.h"

enum {
    HASH_BYTES = sizeof(uint64_t),
    POSITION_BYTES_MAX = 5,
    KEPT_POSITIONS_BYTES = 16 * 1024 * 1024 /* of one search */
};

static struct iceberg_prefix prefix_of(struct slice key)
{
    struct iceberg_prefix prefix = {0};

    if (key.len >= sizeof prefix.bytes)
        memcpy(prefix.bytes, key.data, sizeof prefix.bytes);
    else if (key.len > 0)
        memcpy(prefix.bytes, key.data, key.len);
    return prefix;
}

static bool precedes(const struct iceberg_prefix *a, const struct iceberg_prefix *b)
{
    const uint64_t a_high = load_u64be(a->bytes), b_high = load_u64be(b->bytes);

    return a_high != b_high ? a_high < b_high : load_u64be(a->bytes + 8) < load_u64be(b->bytes + 8);
}

/* ---- Key files ---- */

static int read_hashes(struct lake_location *location, const struct iceberg_file *file,
                       struct buf *hashes, struct tg_errmsg *msg)
{
    TG_CHECK(file->keys.object.number != 0);
    const int err = lake_location_get_private(location, file->keys.object, ICEBERG_KEYS,
                                              file->rows * HASH_BYTES, hashes, msg);

    return err != 0 || hashes->len == file->rows * HASH_BYTES
               ? err
               : lake_location_damaged(location, file->keys.object, ICEBERG_KEYS, msg);
}

static void widen(struct lake_key_file *out, const struct iceberg_prefix *lower,
                  const struct iceberg_prefix *upper)
{
    if (out->hashes.len == 0 || precedes(lower, &out->keys.lower))
        out->keys.lower = *lower;
    if (precedes(&out->keys.upper, upper))
        out->keys.upper = *upper;
}

void lake_key_file_add(struct lake_key_file *out, struct slice key)
{
    const struct iceberg_prefix prefix = prefix_of(key);

    widen(out, &prefix, &prefix);
    buf_append_u64le(&out->hashes, checksum64(key.data, key.len));
}

int lake_key_file_copy(struct lake_key_file *out, struct lake_location *location,
                       const struct iceberg_file *file, struct slice deleted, struct tg_errmsg *msg)
{
    struct buf hashes = BUF_INIT;
    const int err = read_hashes(location, file, &hashes, msg);

    widen(out, &file->keys.lower, &file->keys.upper);
    for (uint64_t row = 0; err == 0 && row < file->rows; row++)
        if (!lake_is_deleted(deleted, row))
            buf_append(&out->hashes, hashes.data + row * HASH_BYTES, HASH_BYTES);
    buf_close(&hashes);
    return err;
}

int lake_key_file_finish(struct lake_key_file *out, struct lake_location *location,
                         struct iceberg_keys *keys, struct tg_errmsg *msg)
{
    *keys = out->keys;
    keys->object = lake_location_name(location);
    const int err =
        lake_location_add_private(location, keys->object, ICEBERG_KEYS, &out->hashes, msg);

    buf_close(&out->hashes);
    *out = (struct lake_key_file){0};
    return err;
}

/* ---- Positions files ---- */

/* Fills the bitmap from the positions file in `bytes`, and first reads that file if `bytes` is empty. */
static int load_deleted(struct lake_location *location, const struct iceberg_file *file,
                        struct buf *bytes, struct buf *bitmap, struct tg_errmsg *msg)
{
    const struct iceberg_deletes *deletes = &file->deletes;
    struct cursor gaps;
    int err = 0;

    buf_clear(bitmap);
    if (buf_extend(bitmap, file->rows / 8 + 1) == NULL)
        return TG_NOMEM;
    memset(bitmap->data, 0, bitmap->len);
    if (deletes->rows == 0)
        return 0;
    if (bytes->len == 0)
        err = lake_location_get_private(location, deletes->object, ICEBERG_POSITIONS,
                                        deletes->rows * POSITION_BYTES_MAX, bytes, msg);
    cursor_init(&gaps, bytes->data, bytes->len);
    for (uint64_t i = 0, row = 0; i < deletes->rows && err == 0; i++, row++) {
        row += mp_read_uint_max(&gaps, UINT32_MAX);
        if (gaps.err != 0 || row >= file->rows)
            err = lake_location_damaged(location, deletes->object, ICEBERG_POSITIONS, msg);
        else
            bitmap->data[row / 8] |= (uint8_t)(1 << row % 8);
    }
    return err;
}

int lake_deleted_read(struct lake_location *location, const struct iceberg_file *file,
                      struct buf *bitmap, struct tg_errmsg *msg)
{
    struct buf bytes = BUF_INIT;
    const int err = load_deleted(location, file, &bytes, bitmap, msg);

    buf_close(&bytes);
    return err;
}

int lake_deleted_write(struct lake_location *location, struct iceberg_object object,
                       struct slice bitmap, struct tg_errmsg *msg)
{
    struct buf bytes = BUF_INIT;

    for (uint64_t row = 0, next = 0; row < 8 * bitmap.len; row++)
        if (lake_is_deleted(bitmap, row)) {
            mp_uint(&bytes, row - next);
            next = row + 1;
        }
    const int err = lake_location_add_private(location, object, ICEBERG_POSITIONS, &bytes, msg);
    buf_close(&bytes);
    return err;
}

/* ---- Finding rows ---- */

int lake_removed_add(struct lake_removed *removed, struct slice key)
{
    const struct iceberg_prefix prefix = prefix_of(key);
    const uint64_t hash = checksum64(key.data, key.len);

    removed->count++;
    buf_append(&removed->hashes, &hash, sizeof hash);
    buf_append(&removed->prefixes, &prefix, sizeof prefix);
    return removed->hashes.err != 0 ? removed->hashes.err : removed->prefixes.err;
}

bool lake_removed_ends_with(const struct lake_removed *removed, struct slice key)
{
    const uint64_t *hashes = (const void *)removed->hashes.data;

    return removed->count > 0 && hashes[removed->count - 1] == checksum64(key.data, key.len);
}

void lake_removed_close(struct lake_removed *removed)
{
    buf_close(&removed->hashes);
    buf_close(&removed->prefixes);
    buf_close(&removed->rows);
    for (uint32_t i = 0; i < removed->file_count; i++)
        buf_close(&removed->positions[i]);
    free(removed->positions);
    *removed = (struct lake_removed){0};
}

static bool may_have_any(const struct lake_removed *removed, const struct iceberg_keys *keys)
{
    const struct iceberg_prefix *prefixes = (const void *)removed->prefixes.data;
    uint32_t at;

    BINARY_SEARCH(at, removed->count, precedes(&prefixes[at], &keys->lower));
    return at < removed->count && !precedes(&keys->upper, &prefixes[at]);
}

/* Whether `key` starts with the bound, apart from the bound's padding. */
static bool reveals(const struct iceberg_prefix *bound, uint8_t padding,
                    const struct iceberg_prefix *key)
{
    size_t len = sizeof bound->bytes;

    while (len > 0 && bound->bytes[len - 1] == padding)
        len--;
    return memcmp(bound, key, len) == 0;
}

void lake_removed_widen_bounds(const struct lake_removed *removed, struct iceberg_keys *keys)
{
    const struct iceberg_prefix *prefixes = (const void *)removed->prefixes.data;
    const size_t size = sizeof keys->lower.bytes;
    uint32_t first, end;
    size_t shared = 0;

    BINARY_SEARCH(first, removed->count, precedes(&prefixes[first], &keys->lower));
    BINARY_SEARCH(end, removed->count, !precedes(&keys->upper, &prefixes[end]));
    if (first >= end)
        return;
    while (shared < size && keys->lower.bytes[shared] == keys->upper.bytes[shared])
        shared++;
    if (reveals(&keys->lower, 0, &prefixes[first]))
        memset(keys->lower.bytes + shared, 0, size - shared);
    if (reveals(&keys->upper, UINT8_MAX, &prefixes[end - 1]))
        memset(keys->upper.bytes + shared, UINT8_MAX, size - shared);
}

/* Sorted hashes. Every row of a key file is looked up, so `starts` has the index of the first hash for each
 * value of the leading bits. */
struct hash_set {
    uint64_t *hashes;
    uint32_t *starts;
    unsigned shift;
};

static int hash_set_open(struct hash_set *set, struct lake_removed *removed)
{
    unsigned bits = 10;

    while (UINT64_C(1) << bits < 2 * (uint64_t)removed->count)
        bits++;
    *set = (struct hash_set){.hashes = (void *)removed->hashes.data,
                             .starts = memory_calloc((((size_t)1 << bits) + 1) * sizeof(uint32_t)),
                             .shift = 64 - bits};
    if (set->starts == NULL)
        return TG_NOMEM;
    qsort(set->hashes, removed->count, HASH_BYTES, compare_u64);
    for (uint32_t i = 0; i < removed->count; i++)
        set->starts[(set->hashes[i] >> set->shift) + 1]++;
    for (size_t i = 0; i < (size_t)1 << bits; i++)
        set->starts[i + 1] += set->starts[i];
    return 0;
}

static bool hash_set_has(const struct hash_set *set, uint64_t hash)
{
    const uint32_t *start = &set->starts[hash >> set->shift];

    return start[1] > start[0] && bsearch(&hash, set->hashes + start[0], start[1] - start[0],
                                          HASH_BYTES, compare_u64) != NULL;
}

int lake_removed_find(struct lake_removed *removed, struct lake_location *location,
                      const struct iceberg_file *files, uint32_t file_count, struct tg_errmsg *msg)
{
    const size_t most = removed->count * sizeof(struct lake_row);
    struct buf hashes = BUF_INIT, deleted = BUF_INIT, *rows = &removed->rows;
    struct hash_set set;
    size_t kept_bytes = 0;

    if (removed->count == 0)
        return 0;
    removed->positions = tg_must_calloc(file_count, sizeof *removed->positions);
    removed->file_count = file_count;
    int err = hash_set_open(&set, removed);
    for (uint32_t i = 0; i < file_count && err == 0 && rows->len <= most; i++) {
        if (!may_have_any(removed, &files[i].keys))
            continue;
        err = read_hashes(location, &files[i], &hashes, msg);
        buf_clear(&deleted);
        for (uint32_t row = 0; row < files[i].rows && err == 0 && rows->len <= most; row++) {
            if (!hash_set_has(&set, load_u64le(hashes.data + (size_t)row * HASH_BYTES)))
                continue;
            if (deleted.len == 0)
                err = load_deleted(location, &files[i], &removed->positions[i], &deleted, msg);
            if (err == 0 && !lake_is_deleted(buf_slice(&deleted), row))
                buf_append(rows, &(struct lake_row){i, row}, sizeof(struct lake_row));
        }
        if ((kept_bytes += removed->positions[i].capacity) > KEPT_POSITIONS_BYTES)
            buf_close(&removed->positions[i]);
    }
    memory_free(set.starts);
    buf_close(&hashes);
    buf_close(&deleted);
    return err != 0 ? err : rows->err;
}

int lake_removed_read_deleted(struct lake_removed *removed, struct lake_location *location,
                              const struct iceberg_file *file, uint32_t index, struct buf *bitmap,
                              struct tg_errmsg *msg)
{
    TG_CHECK(index < removed->file_count);
    const int err = load_deleted(location, file, &removed->positions[index], bitmap, msg);

    buf_close(&removed->positions[index]);
    return err;
}
