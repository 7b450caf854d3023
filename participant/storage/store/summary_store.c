/* SPDX-License-Identifier: Apache-2.0 */
/* Reads, writes and deletes block summaries. */
#include "participant/storage/store/summary_store.h"

#include <string.h>

#include "common/base/endian.h"
#include "participant/storage/store/run_store.h"
#include "participant/storage/store/store_internal.h"
#include "participant/storage/store/store_keys.h"

enum { GROUP_KEY_BYTES = 24, DROP_SUMMARIES = 1024 /* per transaction */ };

static struct slice key_of(struct store_key *key, const struct summary_group *group, uint64_t block)
{
    store_key_pack(key, group->tablet, group->rowset, group->fingerprint, block);
    return store_key_slice(key);
}

bool summary_store_get(struct store *store, const struct summary_group *group, uint32_t block,
                       struct buf *summary)
{
    struct lmdb_txn txn;
    struct store_key key;
    struct slice value, record;

    buf_clear(summary);
    if (lmdb_txn_read(&store->meta, &txn) != 0)
        return false;
    if (lmdb_txn_get(&txn, store->db_summary, key_of(&key, group, block), &value) &&
        record_value_decode(store_key_slice(&key), value, &record) == 0)
        buf_append(summary, record.data, record.len);
    lmdb_txn_abort(&txn);
    return summary->len > 0;
}

struct change {
    struct store *store;
    const struct summary_group *group;
    const struct buf *summaries;
    uint32_t first, count;
};

static int apply_put(void *data, struct lmdb_txn *txn)
{
    const struct change *change = data;

    for (uint32_t i = 0; i < change->count; i++) {
        struct buf value = BUF_INIT;
        struct store_key key;

        record_value_encode(key_of(&key, change->group, change->first + i),
                            buf_slice(&change->summaries[i]), &value);
        lmdb_txn_put_buf(txn, change->store->db_summary, store_key_slice(&key), &value);
    }
    return txn->err;
}

int summary_store_put(struct store *store, const struct summary_group *group, uint32_t first,
                      const struct buf *summaries, uint32_t count)
{
    struct change change = {store, group, summaries, first, count};
    size_t bytes = 0;
    int err = run_store_check_space(store, 0, 0);

    for (uint32_t i = 0; i < count; i++)
        bytes += summaries[i].len + 2 * STORE_KEY_MAX;
    return err != 0 ? err : store_writer_run(store->meta_writer, false, bytes, apply_put, &change);
}

bool summary_store_next(struct store *store, struct summary_group *group)
{
    struct lmdb_txn txn;
    struct lmdb_cursor cursor;
    struct store_key key;
    struct slice after = key_of(&key, group, UINT64_MAX);
    uint64_t numbers[4];
    bool found = false;

    if (lmdb_txn_read(&store->meta, &txn) != 0)
        return false;
    if (lmdb_cursor_open(&cursor, &txn, store->db_summary)) {
        found = lmdb_cursor_seek(&cursor, after);
        while (found && (store_key_parse(cursor.key, 4, numbers) != 0 ||
                         slice_compare(cursor.key, after) <= 0)) /* corrupt */
            found = lmdb_cursor_next(&cursor);
        if (found)
            *group = (struct summary_group){numbers[0], numbers[1], numbers[2]};
        lmdb_cursor_close(&cursor);
    }
    lmdb_txn_abort(&txn);
    return found;
}

static int apply_drop(void *data, struct lmdb_txn *txn)
{
    struct change *change = data;
    struct lmdb_cursor cursor;
    struct store_key key;
    struct slice last = key_of(&key, change->group, UINT64_MAX);

    if (!lmdb_cursor_open(&cursor, txn, change->store->db_summary))
        return txn->err;
    for (change->count = 0; change->count < DROP_SUMMARIES; change->count++) {
        if (!lmdb_cursor_seek_back(&cursor, last) || cursor.key.len < GROUP_KEY_BYTES ||
            memcmp(cursor.key.data, last.data, GROUP_KEY_BYTES) != 0)
            break;
        lmdb_cursor_delete(&cursor);
    }
    lmdb_cursor_close(&cursor);
    return txn->err;
}

int summary_store_drop(struct store *store, const struct summary_group *group)
{
    struct change change = {.store = store, .group = group};
    int err;

    do
        err = store_writer_run(store->meta_writer, true, EXTENT_64K_BYTES, apply_drop, &change);
    while (err == 0 && change.count == DROP_SUMMARIES);
    return err;
}
