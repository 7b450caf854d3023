/* SPDX-License-Identifier: Apache-2.0 */
/* Every bound rowset outside a pack belongs to one record, in `version` if the version map has the
 * entry and in `external` otherwise. Deleting a range therefore never reads a pack. Shared
 * rowsets belong to no record; a sweep deletes them afterwards. */
#include "participant/storage/store/changelog_store.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/failpoint.h"
#include "common/base/log.h"
#include "participant/storage/store/rowset_cache.h"
#include "participant/storage/store/rowset_drop.h"
#include "participant/storage/store/rowset_open.h"
#include "participant/storage/store/shared_store.h"
#include "participant/storage/store/store_internal.h"
#include "participant/storage/store/store_keys.h"
#include "participant/storage/store/version_batch.h"

enum { RECORD_BYTES = 160 };

int changelog_change_keep(struct changelog_change *change, const struct publish_bind *bind,
                          enum entry_kind kind)
{
    TG_CHECK(kind != ENTRY_EMBEDDED);
    struct pack_entry entry = {.bind = *bind, .kind = kind};
    struct buf rowsets = BUF_INIT;

    buf_append(&rowsets, bind->rowsets, bind->rowset_count * sizeof *bind->rowsets);
    if (rowsets.err != 0 || buf_reserve(&change->kept, sizeof entry) != 0) {
        buf_close(&rowsets);
        return change->kept.err = TG_NOMEM;
    }
    entry.bind.rowsets = (void *)rowsets.data;
    buf_append(&change->kept, &entry, sizeof entry);
    return 0;
}

void changelog_change_close(struct changelog_change *change)
{
    struct pack_entry *kept = (void *)change->kept.data;
    struct encoded_pack *packs = (void *)change->packs.data;

    for (size_t i = 0; i < change->kept.len / sizeof *kept; i++)
        free(kept[i].bind.rowsets);
    for (size_t i = 0; i < change->packs.len / sizeof *packs; i++)
        buf_close(&packs[i].bytes);
    buf_close(&change->kept);
    buf_close(&change->packs);
    buf_close(&change->manifest);
    buf_close(&change->marked);
}

struct work {
    struct store *store;
    struct changelog_change *change;
    const struct pack_entry *kept;
    size_t kept_count;
    /* Reset by each attempt. */
    struct lmdb_txn *txn;
    struct tablet_value tablet;
    struct checkpoint checkpoint;
    struct shared_binder shared;
};

static void subtract_bytes(struct work *work, uint64_t bytes)
{
    work->checkpoint.bytes -= bytes < work->checkpoint.bytes ? bytes : work->checkpoint.bytes;
}

/* ---- rowsets ---- */

/* Yields a zeroed value if the record is missing or corrupt. */
static struct rowset_value get_rowset(const struct work *work, rowset_id rowset)
{
    struct store_key key;
    struct slice bytes;
    struct rowset_value value;

    store_key_rowset(&key, work->change->tablet, rowset);
    if (lmdb_txn_get(work->txn, work->store->db_rowset, store_key_slice(&key), &bytes) &&
        rowset_value_peek(store_key_slice(&key), bytes, &value) == 0)
        return value;
    return (struct rowset_value){0};
}

static void delete_rowset(struct work *work, txn_id txn, rowset_id rowset)
{
    struct dropped_rowset dropped = {
        .txn = txn, .tablet = work->change->tablet, .rowset = rowset, .extents = true};
    struct store_key key;
    struct slice bytes;

    store_key_tablet(&key, rowset);
    if (lmdb_txn_get(work->txn, work->store->db_shared, store_key_slice(&key), &bytes))
        return;
    if (get_rowset(work, rowset).is_inline) {
        store_key_rowset(&key, dropped.tablet, rowset);
        lmdb_txn_delete(work->txn, work->store->db_rowset, store_key_slice(&key));
        /* An interrupted repair may have staged it again. */
        store_key_staged(&key, txn, rowset, dropped.tablet);
        lmdb_txn_delete(work->txn, work->store->db_staged, store_key_slice(&key));
    } else {
        rowset_drop_mark(work->store, work->txn, &dropped);
        buf_append(&work->change->marked, &dropped, sizeof dropped);
    }
    rowset_cache_remove(work->store->cache, dropped.tablet, rowset);
}

/* ---- version records ---- */

static MDB_dbi database_of(const struct work *work, enum entry_kind kind)
{
    return kind == ENTRY_EXTERNAL ? work->store->db_external : work->store->db_version;
}

static int compare_version(const void *key, const void *item)
{
    version_t a = *(const version_t *)key;
    version_t b = ((const struct pack_entry *)item)->bind.version;

    return (a > b) - (a < b);
}

static bool has_rowset(const struct pack_entry *entry, rowset_id rowset)
{
    for (uint32_t i = 0; entry != NULL && i < entry->bind.rowset_count; i++)
        if (entry->bind.rowsets[i].rowset == rowset)
            return true;
    return false;
}

static const struct pack_entry *find_kept(const struct work *work, version_t version)
{
    return work->kept_count == 0 ? NULL
                                 : bsearch(&version, work->kept, work->kept_count,
                                           sizeof *work->kept, compare_version);
}

static void mark_leaked(struct work *work)
{
    work->change->may_leak = true;
    rowset_drop_mark_leaked(work->store, work->txn, work->change->tablet);
}

/* Deletes the record at the cursor and its rowsets, as far as they are not kept. */
static void delete_record(struct work *work, struct lmdb_cursor *cursor, version_t last,
                          enum entry_kind kind)
{
    const struct pack_entry *kept = find_kept(work, last);
    struct publish_rowset rowsets[LOADS_PER_TXN_MAX]; /* a write invalidates the value */
    struct version_values values;

    if (version_values_decode(cursor->key, cursor->value, &values) != 0) {
        mark_leaked(work);
        lmdb_cursor_delete(cursor);
    } else if (values.count == 1 && kept != NULL && kept->kind == kind &&
               work->change->kind != CHANGE_REPLACE) {
        return;
    }
    for (uint32_t i = 0; i < values.count; i++) {
        const struct version_value *value = &values.items[i];

        for (uint32_t j = 0; j < value->rowset_count; j++)
            version_value_rowset(value, j, &rowsets[j]);
        if (i == 0)
            lmdb_cursor_delete(cursor);
        kept = find_kept(work, value->version);
        for (uint32_t j = 0; j < value->rowset_count; j++)
            if (!has_rowset(kept, rowsets[j].rowset))
                delete_rowset(work, value->txn, rowsets[j].rowset);
        if (kept == NULL)
            work->change->freed_bytes += value->bytes;
        if (kind == ENTRY_EXTERNAL && work->change->kind != CHANGE_REPLACE)
            subtract_bytes(work, value->bytes);
    }
}

/* Splits batches at the ends of the range, and gives each new resident entry a record of its own. */
static void split_batches(struct work *work)
{
    const struct changelog_change *change = work->change;

    if (!version_batch_split(work->store, work->txn, change->tablet, change->after))
        version_batch_keep_corrupt(work->store, work->txn, change->tablet, change->last_kept);
    if (!version_batch_split(work->store, work->txn, change->tablet, change->until))
        mark_leaked(work);
    for (size_t i = 0; i < work->kept_count && change->kind != CHANGE_REPLACE; i++) {
        version_t version = work->kept[i].bind.version;

        if (work->kept[i].kind != ENTRY_RESIDENT || version <= change->before.version)
            continue;
        (void)version_batch_split(work->store, work->txn, change->tablet, version - 1);
        (void)version_batch_split(work->store, work->txn, change->tablet, version);
    }
}

static void delete_records(struct work *work, enum entry_kind kind)
{
    const struct changelog_change *change = work->change;
    struct lmdb_cursor cursor;
    struct store_key key;
    uint64_t at[2];

    if (!lmdb_cursor_open(&cursor, work->txn, database_of(work, kind)))
        return;
    store_key_version(&key, change->tablet, change->after);
    for (bool found = lmdb_cursor_seek(&cursor, store_key_slice(&key));
         found && store_key_parse(cursor.key, 2, at) == 0 && at[0] == change->tablet &&
         at[1] <= change->until;
         found = lmdb_cursor_next(&cursor))
        if (at[1] > change->after)
            delete_record(work, &cursor, at[1], kind);
    lmdb_cursor_close(&cursor);
}

static void put_record(struct work *work, const struct pack_entry *entry)
{
    const struct publish_bind *bind = &entry->bind;
    const struct version_value value = {.replace = bind->replace,
                                        .parent = bind->parent,
                                        .prev = bind->prev,
                                        .txn = bind->txn,
                                        .table = work->tablet.table,
                                        .bytes = bind->bytes,
                                        .rowset_count = bind->rowset_count};
    MDB_dbi database = database_of(work, entry->kind);
    struct store_key key;
    struct slice present;
    struct buf bytes = BUF_INIT;

    TG_CHECK(bind->version > work->change->after && bind->version <= work->checkpoint.version);
    store_key_version(&key, work->change->tablet, bind->version);
    if (lmdb_txn_get(work->txn, database, store_key_slice(&key), &present))
        return;
    if (entry->kind == ENTRY_EXTERNAL)
        work->checkpoint.bytes += bind->bytes;
    version_value_encode(store_key_slice(&key), &value, bind->rowsets, &bytes);
    lmdb_txn_put_buf(work->txn, database, store_key_slice(&key), &bytes);
    for (uint32_t i = 0; i < bind->rowset_count; i++) {
        struct rowset_value rowset = get_rowset(work, bind->rowsets[i].rowset);
        uint64_t unused;

        if (shared_binder_find(&work->shared, bind->txn, work->change->tablet,
                               bind->rowsets[i].rowset, true, &rowset.digest, &unused))
            shared_binder_bind(&work->shared, work->change->tablet, bind->rowsets[i].rowset,
                               bind->version);
        if (!digest_equal(&rowset.digest, &bind->rowsets[i].digest) && work->txn->err == 0)
            work->txn->err = TG_NOT_FOUND;
        store_key_staged(&key, bind->txn, bind->rowsets[i].rowset, work->change->tablet);
        lmdb_txn_delete(work->txn, work->store->db_staged, store_key_slice(&key));
    }
}

/* ---- the transaction ---- */

/* Reads work->tablet and checks the change's conditions. Writes nothing. */
static int check(struct work *work)
{
    const struct changelog_change *change = work->change;
    const struct checkpoint *before = &change->before;
    struct checkpoint stored;
    struct store_key key;
    struct slice bytes;

    store_key_tablet(&key, change->tablet);
    bool exists = lmdb_txn_get(work->txn, work->store->db_tablet, store_key_slice(&key), &bytes);
    if (!exists || tablet_value_decode(store_key_slice(&key), bytes, &work->tablet) != 0)
        work->tablet = (struct tablet_value){.state = TABLET_LIVE,
                                             .table = change->table,
                                             .partition = STORE_PARTITION,
                                             .schema = 1};
    if (work->tablet.state == TABLET_DROPPING || (!exists && change->kind < CHANGE_TRUNCATE))
        return TG_STALE;
    if (change->kind == CHANGE_MAINTAIN && open_table_is_held(work->store->open, change->tablet))
        return TG_BUSY;
    if (change->kind == CHANGE_REPLACE)
        return 0;
    /* A corrupt checkpoint is rewritten from memory, unless it was already corrupt at startup. */
    if (checkpoint_get(work->store, work->txn, change->tablet, &stored) != 0)
        return before->version == 0 ? TG_CORRUPT : 0;
    return stored.version == before->version && stored.trimmed == before->trimmed &&
                   stored.resident == before->resident && stored.series == before->series
               ? 0
               : TG_STALE;
}

static void delete_packs(struct work *work, version_t after, version_t until)
{
    uint64_t bytes = pack_delete(work->store, work->txn, work->change->tablet,
                                 work->checkpoint.series, after, until);

    subtract_bytes(work, bytes);
    work->change->freed_bytes += bytes;
}

static void update_packs(struct work *work)
{
    const struct changelog_change *change = work->change;
    const struct encoded_pack *packs = (const void *)change->packs.data;
    uint64_t series = work->checkpoint.series;

    /* Staged packs are missing if the tablet was dropped meanwhile. */
    if (change->kind == CHANGE_REPLACE &&
        pack_switch_series(work->store, work->txn, change->tablet, series) !=
            work->checkpoint.bytes &&
        work->txn->err == 0)
        work->txn->err = TG_STALE;
    for (size_t i = 0; i < change->packs.len / sizeof *packs; i++) {
        delete_packs(work, packs[i].prev, packs[i].last);
        work->checkpoint.bytes +=
            pack_put(work->store, work->txn, change->tablet, series, &packs[i]);
    }
    delete_packs(work, 0, work->checkpoint.trimmed);
    delete_packs(work, work->checkpoint.version, UINT64_MAX);
}

static void put_tablet_and_manifest(struct work *work)
{
    const struct buf *manifest = &work->change->manifest;
    struct store_key key;
    struct buf bytes = BUF_INIT;

    store_key_tablet(&key, work->change->tablet);
    work->tablet.last = version_last_recorded(work->store, work->txn, work->change->tablet);
    tablet_value_encode(store_key_slice(&key), &work->tablet, &bytes);
    lmdb_txn_put_buf(work->txn, work->store->db_tablet, store_key_slice(&key), &bytes);
    if (manifest->len == 0) {
        lmdb_txn_delete(work->txn, work->store->db_manifest, store_key_slice(&key));
        return;
    }
    record_value_encode(store_key_slice(&key), slice_of(manifest->data, manifest->len), &bytes);
    lmdb_txn_put_buf(work->txn, work->store->db_manifest, store_key_slice(&key), &bytes);
}

static int apply_change(void *data, struct lmdb_txn *txn)
{
    struct work *work = data;

    work->txn = txn;
    work->checkpoint = work->change->checkpoint;
    work->change->freed_bytes = 0;
    buf_clear(&work->change->marked);
    int err = check(work);
    if (err != 0)
        return err;
    update_packs(work);
    split_batches(work);
    delete_records(work, ENTRY_EXTERNAL);
    delete_records(work, ENTRY_RESIDENT);
    work->shared = (struct shared_binder){.store = work->store, .txn = txn};
    for (size_t i = 0; i < work->kept_count; i++)
        put_record(work, &work->kept[i]);
    shared_binder_close(&work->shared);
    checkpoint_put(work->store, txn, work->change->tablet, &work->checkpoint);
    if (work->change->kind >= CHANGE_TRUNCATE)
        put_tablet_and_manifest(work);
    FAILPOINT("changelog.before_commit");
    return txn->err;
}

int changelog_store_apply(struct store *store, struct changelog_change *change)
{
    const struct encoded_pack *packs = (const void *)change->packs.data;
    struct work work = {.store = store,
                        .change = change,
                        .kept = (const void *)change->kept.data,
                        .kept_count = change->kept.len / sizeof(struct pack_entry)};
    size_t bytes = change->manifest.len + RECORD_BYTES;

    if (change->manifest.err != 0)
        return change->manifest.err;
    if (change->kept.err != 0 || change->packs.err != 0)
        return TG_NOMEM;
    for (size_t i = 0; i < change->packs.len / sizeof *packs; i++)
        bytes += packs[i].bytes.len;
    int err =
        store_writer_run(store->meta_writer, change->packs.len == 0, bytes, apply_change, &work);
    if (err == 0) {
        change->checkpoint = work.checkpoint;
        change->table = work.tablet.table;
    }
    return err;
}

void changelog_store_finish(struct store *store, struct changelog_change *change)
{
    FAILPOINT("changelog.after_commit");
    int err = rowset_drop_marked(store, (const void *)change->marked.data,
                                 change->marked.len / sizeof(struct dropped_rowset));

    if (err == 0 && change->after < change->checkpoint.trimmed)
        err = shared_store_sweep(store, change->table, change->checkpoint.trimmed,
                                 &change->freed_bytes);
    if (err == 0 && change->may_leak)
        err = rowset_drop_leaked(store, change->tablet);
    if (err != 0)
        log_warn("store", "delete_failed tablet=%lu error=%s", change->tablet, tg_err_name(err));
}
