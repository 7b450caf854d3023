/* SPDX-License-Identifier: Apache-2.0 */
/* Writes, lists and deletes run parts and manifests. */
#include "participant/storage/store/run_store.h"

#include <string.h>

#include "common/base/check.h"
#include "common/base/failpoint.h"
#include "common/codec/record.h"
#include "participant/storage/store/disk_reserve.h"
#include "participant/storage/store/key_filter.h"
#include "participant/storage/store/rowset_cache.h"
#include "participant/storage/store/rowset_drop.h"
#include "participant/storage/store/rowset_store.h"
#include "participant/storage/store/store_internal.h"
#include "participant/storage/store/store_keys.h"

enum {
    RECORD_OVERHEAD_BYTES = 64,
    /* Last extents are padded to one of four sizes, so that their pages are easily reused. */
    EXTENT_STEP_BYTES = 16 * 1024
};

/* Runs may fill three quarters of a map, and the disk up to twice the reserve at which new loads stop.
 * To reclaim space they may fill the map, and the disk up to half the floor (disk_reserve.h) for
 * writes of their size. */
static bool has_space(struct store *store, bool count_free, uint64_t bytes, bool reclaims)
{
    struct lmdb_env *env = bytes <= EXTENT_64K_BYTES ? &store->meta : &store->blocks[BLOCKS_64K];
    struct lmdb_pages pages = {0};
    if (lmdb_env_pages(env, count_free, &pages) != 0)
        return false;
    uint64_t reserve = store->options.disk_reserve_bytes;
    uint64_t free_bytes = disk_reserve_free_bytes(store->disk);
    uint64_t reusable = (pages.usable + pages.fresh) * env->page_bytes;
    uint64_t on_disk = lmdb_pages_on_disk(&pages) * env->page_bytes;
    uint64_t floor_bytes = reserve / (!reclaims ? 2 : env == &store->meta ? 16 : 4);
    uint64_t map_bytes = reclaims ? env->map_bytes : env->map_bytes / 4 * 3;
    if (pages.last * env->page_bytes + bytes > map_bytes + reusable ||
        (bytes > on_disk && bytes - on_disk + floor_bytes > free_bytes))
        return false;
    return reclaims || bytes + 2 * reserve <= free_bytes ||
           (count_free && bytes + 2 * reserve <= free_bytes + store_reusable_bytes(store));
}

/* Cleaning bulk loads frees pages only in the file of large extents. */
static bool fits_large_extents(struct store *store, uint64_t bytes)
{
    struct lmdb_env *env = &store->blocks[BLOCKS_256K];
    struct lmdb_pages pages;

    return bytes > EXTENT_64K_BYTES && lmdb_env_pages(env, true, &pages) == 0 &&
           bytes + lmdb_env_fragments(env) * env->page_bytes <=
               lmdb_pages_on_disk(&pages) * env->page_bytes;
}

/* Runs go to the file of small extents, except that cleaning prefers any free pages to the reserve. */
static int find_space(struct store *store, uint64_t bytes, unsigned flags, enum block_class *file)
{
    *file = BLOCKS_64K;
    /* Counting free pages is slower and rarely needed. */
    if (has_space(store, false, bytes, false) || has_space(store, true, bytes, false))
        return 0;
    if (!(flags & RUN_RECLAIMS))
        return TG_NOSPACE;
    if (fits_large_extents(store, bytes)) {
        *file = BLOCKS_256K;
        return 0;
    }
    return has_space(store, true, bytes, true) ? 0 : TG_NOSPACE;
}

int run_store_check_space(struct store *store, uint64_t bytes, unsigned flags)
{
    enum block_class file;
    return find_space(store, bytes, flags, &file);
}

struct deferred_part {
    struct store_key key;
    size_t len;
};

struct part_record {
    MDB_dbi database;
    struct store_key key;
    struct buf value;
};

static int apply_part(void *data, struct lmdb_txn *txn)
{
    const struct part_record *record = data;

    lmdb_txn_put(txn, record->database, store_key_slice(&record->key),
                 record->value.len > 0 ? buf_slice(&record->value) : slice_str(""));
    return txn->err;
}

/* Closes record->value. */
static int commit_part(struct store *store, struct part_record *record, unsigned flags)
{
    int err = record->value.err;
    if (err == 0)
        err = store_writer_run(store->meta_writer, flags & RUN_RECLAIMS,
                               record->value.len + RECORD_OVERHEAD_BYTES, apply_part, record);
    buf_close(&record->value);
    return err;
}

/* ---- parts ---- */

struct extents {
    MDB_dbi database;
    size_t extent_bytes;
    const struct rowset_meta *meta;
    uint64_t offset;
    struct slice bytes;
};

static int apply_extents(void *data, struct lmdb_txn *txn)
{
    const struct extents *self = data;
    for (size_t at = 0; at < self->bytes.len; at += self->extent_bytes) {
        size_t left = self->bytes.len - at;
        struct store_key key;
        store_key_block(&key, self->meta->tablet, self->meta->rowset, self->offset + at);
        lmdb_txn_put(
            txn, self->database, store_key_slice(&key),
            slice_of(self->bytes.data + at, left < self->extent_bytes ? left : self->extent_bytes));
    }
    return txn->err;
}

void run_store_count_builds(struct store *store, int change)
{
    atomic_fetch_add(&store->run_builds, change);
}

/* On a slow disk, the writes of all builds end up in one commit. */
static uint64_t yielding_bytes(struct store *store)
{
    const struct write_pace pace = rowset_store_pace(store);
    const int builds =
        pace.batch_bytes < STORE_WRITER_BATCH_BYTES ? atomic_load(&store->run_builds) : 1;

    return write_pace_background_bytes(&pace) / (uint64_t)MAX(builds, 1);
}

static int write_extents(struct store *store, const struct rowset_meta *meta, struct buf *pending,
                         unsigned flags)
{
    bool finish = flags & RUN_FINISH;
    const uint64_t most = flags & RUN_YIELDS ? yielding_bytes(store) : UINT64_MAX;
    const size_t step = MAX(MIN(most, RUN_WRITE_BYTES) / EXTENT_64K_BYTES, 1) * EXTENT_64K_BYTES;
    struct extents self = {.meta = meta, .offset = meta->bytes - pending->len};
    size_t partial = pending->len % EXTENT_64K_BYTES;
    int err = 0;

    if (finish && partial > 0) {
        size_t padding = (EXTENT_64K_BYTES - partial) % EXTENT_STEP_BYTES;
        uint8_t *zeros = buf_extend(pending, padding);
        if (zeros == NULL)
            return TG_NOMEM;
        memset(zeros, 0, padding);
    }
    while (err == 0 && pending->len >= (finish ? 1 : step)) {
        self.bytes = slice_of(pending->data, pending->len < step ? pending->len : step);
        /* A flush and a merge must not both count on the same free space. */
        uint64_t others = atomic_fetch_add(&store->run_bytes_in_flight, self.bytes.len);
        enum block_class file;
        err = find_space(store, others + self.bytes.len + EXTENT_64K_BYTES, flags, &file);
        self.database = store->db_block[file];
        self.extent_bytes = file == BLOCKS_64K ? EXTENT_64K_BYTES : EXTENT_256K_BYTES;
        if (err == 0)
            err = store_writer_run(store->block_writer[file], flags & RUN_RECLAIMS, self.bytes.len,
                                   apply_extents, &self);
        atomic_fetch_sub(&store->run_bytes_in_flight, self.bytes.len);
        self.offset += self.bytes.len;
        buf_consume(pending, self.bytes.len);
    }
    return err;
}

int run_store_write_filters(struct store *store, const struct rowset_meta *meta,
                            struct buf *pending, unsigned flags)
{
    struct rowset_meta filters = *meta; /* borrowed */

    filters.bytes = key_filter_offset(meta->bytes);
    return pending->err != 0 ? pending->err : write_extents(store, &filters, pending, flags);
}

bool run_store_is_small(const struct rowset_meta *meta)
{
    return meta->bytes <= EXTENT_64K_BYTES;
}

/* The record of a finished part. `pending` is what is not in extents. */
static void encode_part(const struct store_key *key, const struct rowset_meta *meta,
                        const struct buf *pending, struct buf *out)
{
    struct buf encoded = BUF_INIT;

    record_encode_checked(rowset_meta_record, meta, &encoded);
    const struct rowset_value value = {.is_inline = run_store_is_small(meta),
                                       .digest = meta->digest,
                                       .meta = buf_slice(&encoded),
                                       .content = buf_slice(pending)};
    out->err = encoded.err;
    rowset_value_encode(store_key_slice(key), &value, out);
    buf_close(&encoded);
}

int run_store_write(struct store *store, const struct rowset_meta *meta, struct buf *pending,
                    unsigned flags)
{
    bool finish = flags & RUN_FINISH;
    bool is_inline = finish && run_store_is_small(meta);
    struct part_record record = {.database = store->db_run};
    int err = 0;

    store_key_rowset(&record.key, meta->tablet, meta->rowset);
    if (!is_inline && pending->len == meta->bytes)
        err = commit_part(store, &record, flags); /* empty: marks the part as unfinished */
    if (err == 0 && !is_inline)
        err = write_extents(store, meta, pending, flags);
    if (err == 0)
        err = FAILPOINT_ERROR("compact.mid_write", TG_NOSPACE);
    if (err != 0 || !finish)
        return err;
    encode_part(&record.key, meta, pending, &record.value);
    return commit_part(store, &record, flags);
}

int run_store_defer(const struct rowset_meta *meta, const struct buf *content, struct buf *parts)
{
    TG_CHECK(run_store_is_small(meta) && content->len == meta->bytes);
    struct deferred_part part = {0};
    struct buf value = BUF_INIT;
    int err = FAILPOINT_ERROR("compact.mid_write", TG_NOSPACE);

    store_key_rowset(&part.key, meta->tablet, meta->rowset);
    encode_part(&part.key, meta, content, &value);
    part.len = value.len;
    if (err == 0 && (err = value.err) == 0) {
        buf_append(parts, &part, sizeof part);
        buf_append(parts, value.data, value.len);
    }
    buf_close(&value);
    return err != 0 ? err : parts->err;
}

struct drop {
    struct store *store;
    const struct run_key *parts;
    size_t count;
};

static int apply_drop(void *data, struct lmdb_txn *txn)
{
    const struct drop *drop = data;
    for (size_t i = 0; i < drop->count; i++) {
        struct store_key key;
        store_key_rowset(&key, drop->parts[i].tablet, drop->parts[i].part);
        lmdb_txn_delete(txn, drop->store->db_run, store_key_slice(&key));
    }
    return txn->err;
}

/* False only if the part's record says that it has none. */
static bool may_have_extents(struct store *store, const struct run_key *part)
{
    struct lmdb_txn txn;
    struct store_key key;
    struct slice bytes;
    struct rowset_value value;
    if (lmdb_txn_read(&store->meta, &txn) != 0)
        return true;
    store_key_rowset(&key, part->tablet, part->part);
    bool is_inline = lmdb_txn_get(&txn, store->db_run, store_key_slice(&key), &bytes) &&
                     rowset_value_peek(store_key_slice(&key), bytes, &value) == 0 &&
                     value.is_inline;
    lmdb_txn_abort(&txn);
    return !is_inline;
}

int run_store_drop(struct store *store, const struct run_key *parts, size_t count)
{
    struct drop drop = {store, parts, count};
    int err = 0;
    for (size_t i = 0; i < count && err == 0; i++) {
        rowset_cache_remove(store->cache, parts[i].tablet, parts[i].part);
        rowset_cache_remove(store->samples, parts[i].tablet, parts[i].part);
        if (may_have_extents(store, &parts[i]))
            err = rowset_drop_extents(store, parts[i].tablet, parts[i].part, 0);
    }
    FAILPOINT("compact.mid_delete");
    return err != 0 ? err
                    : store_writer_run(store->meta_writer, true, count * RECORD_OVERHEAD_BYTES,
                                       apply_drop, &drop);
}

int run_store_list(struct store *store, struct buf *keys)
{
    struct lmdb_txn txn;
    struct lmdb_cursor cursor;
    uint64_t numbers[2];
    int err = lmdb_txn_read(&store->meta, &txn);
    if (err != 0)
        return err;
    if (lmdb_cursor_open(&cursor, &txn, store->db_run)) {
        /* A corrupt key must never lead to the extents of a load rowset. */
        while (lmdb_cursor_next(&cursor))
            if (store_key_parse(cursor.key, 2, numbers) == 0 && is_run_part(numbers[1]))
                buf_append(keys, &(struct run_key){numbers[0], numbers[1]}, sizeof(struct run_key));
        lmdb_cursor_close(&cursor);
    }
    err = txn.err != 0 ? txn.err : keys->err;
    lmdb_txn_abort(&txn);
    return err;
}

/* ---- manifests ---- */

struct manifests {
    struct store *store;
    const struct stored_manifest *list;
    size_t count;
};

static void put_manifest(struct store *store, struct lmdb_txn *txn,
                         const struct stored_manifest *manifest)
{
    const struct slice parts = manifest->parts; /* a struct deferred_part before each value */
    struct deferred_part part;
    struct store_key key;
    struct buf value = BUF_INIT;

    for (size_t at = 0; at < parts.len; at += sizeof part + part.len) {
        memcpy(&part, parts.data + at, sizeof part);
        lmdb_txn_put(txn, store->db_run, store_key_slice(&part.key),
                     slice_of(parts.data + at + sizeof part, part.len));
    }
    store_key_tablet(&key, manifest->tablet);
    if (manifest->record.len == 0) {
        lmdb_txn_delete(txn, store->db_manifest, store_key_slice(&key));
        return;
    }
    record_value_encode(store_key_slice(&key), manifest->record, &value);
    lmdb_txn_put_buf(txn, store->db_manifest, store_key_slice(&key), &value);
}

static int apply_manifests(void *data, struct lmdb_txn *txn)
{
    const struct manifests *self = data;

    for (size_t i = 0; i < self->count; i++)
        put_manifest(self->store, txn, &self->list[i]);
    return txn->err;
}

int run_store_commit(struct store *store, const struct stored_manifest *manifests, size_t count)
{
    size_t bytes = 0, part_bytes = 0;

    for (size_t i = 0; i < count; i++) {
        bytes += manifests[i].record.len + RECORD_OVERHEAD_BYTES;
        part_bytes += manifests[i].parts.len;
    }
    return store_writer_run(store->meta_writer, part_bytes == 0, bytes + part_bytes,
                            apply_manifests, &(struct manifests){store, manifests, count});
}

int run_store_set_manifest(struct store *store, tablet_id tablet, struct slice record)
{
    return run_store_commit(store, &(struct stored_manifest){.tablet = tablet, .record = record},
                            1);
}

int run_store_next_manifest(struct store *store, tablet_id *tablet, struct buf *record)
{
    struct lmdb_txn txn;
    struct lmdb_cursor cursor;
    struct store_key key;
    struct slice bytes;
    tablet_id after = *tablet;
    bool found = false;
    int err = lmdb_txn_read(&store->meta, &txn);
    if (err != 0)
        return err;
    buf_clear(record);
    store_key_tablet(&key, after);
    if (lmdb_cursor_open(&cursor, &txn, store->db_manifest)) {
        found = lmdb_cursor_seek(&cursor, store_key_slice(&key));
        while (found && (store_key_parse(cursor.key, 1, tablet) != 0 || *tablet <= after))
            found = lmdb_cursor_next(&cursor);
        if (found && record_value_decode(cursor.key, cursor.value, &bytes) == 0)
            buf_append(record, bytes.data, bytes.len);
        lmdb_cursor_close(&cursor);
    }
    err = txn.err != 0 ? txn.err : found ? record->err : TG_NOT_FOUND;
    lmdb_txn_abort(&txn);
    return err;
}
