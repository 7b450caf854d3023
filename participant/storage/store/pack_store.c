/* SPDX-License-Identifier: Apache-2.0 */
/* Packs share the meta environment with the records that they replace, which makes packing atomic.
 * They are stored in chunks of one page, since LMDB reuses longer sequences of free pages poorly. */
#include "participant/storage/store/pack_store.h"

#include "common/base/log.h"
#include "participant/storage/store/store_internal.h"
#include "participant/storage/store/store_keys.h"

enum { CHUNK_BYTES = 4096 - 16 - 9 /* LMDB's header and ours */ };
enum { KEY_TABLET, KEY_SERIES, KEY_LAST, KEY_OFFSET, KEY_NUMBERS };

RECORD_DEFINE(checkpoint, CHECKPOINT_FIELDS, .version = 1);

int checkpoint_get(struct store *store, struct lmdb_txn *txn, tablet_id tablet,
                   struct checkpoint *checkpoint)
{
    struct store_key key;
    struct slice bytes;

    *checkpoint = (struct checkpoint){0};
    store_key_tablet(&key, tablet);
    if (!lmdb_txn_get(txn, store->db_checkpoint, store_key_slice(&key), &bytes))
        return txn->err;
    if (record_value_decode(store_key_slice(&key), bytes, &bytes) != 0 ||
        record_decode(checkpoint_record, bytes, checkpoint) != 0)
        return TG_CORRUPT;
    return 0;
}

void checkpoint_put(struct store *store, struct lmdb_txn *txn, tablet_id tablet,
                    const struct checkpoint *checkpoint)
{
    struct store_key key;
    struct buf record = BUF_INIT;

    store_key_tablet(&key, tablet);
    record_encode_checked(checkpoint_record, checkpoint, &record);
    struct buf value = {.err = record.err};
    record_value_encode(store_key_slice(&key), slice_of(record.data, record.len), &value);
    lmdb_txn_put_buf(txn, store->db_checkpoint, store_key_slice(&key), &value);
    buf_close(&record);
}

version_t version_last_recorded(struct store *store, struct lmdb_txn *txn, tablet_id tablet)
{
    struct lmdb_cursor cursor;
    struct store_key key;
    uint64_t numbers[2];
    struct checkpoint checkpoint;
    version_t last = checkpoint_get(store, txn, tablet, &checkpoint) == 0 ? checkpoint.version : 0;
    if (!lmdb_cursor_open(&cursor, txn, store->db_version))
        return 0;
    store_key_version(&key, tablet, UINT64_MAX);
    if (lmdb_cursor_seek_back(&cursor, store_key_slice(&key)) &&
        store_key_parse(cursor.key, 2, numbers) == 0 && numbers[0] == tablet && numbers[1] > last)
        last = numbers[1];
    lmdb_cursor_close(&cursor);
    return last;
}

/* ---- reading ---- */

/* Concatenates the chunks of the first pack that ends above `after`, and returns its last version,
 * or 0. Corrupt chunks are left out, which makes decoding fail. Without `out`, only prefetches them. */
static version_t read_chunks(struct lmdb_txn *txn, MDB_dbi database, tablet_id tablet,
                             uint64_t series, version_t after, struct buf *out)
{
    struct lmdb_cursor cursor;
    struct store_key key;
    struct slice chunk;
    uint64_t at[KEY_NUMBERS];
    version_t last = 0;

    if (!lmdb_cursor_open(&cursor, txn, database))
        return 0;
    store_key_pack(&key, tablet, series, after, UINT64_MAX);
    bool found = lmdb_cursor_seek(&cursor, store_key_slice(&key));
    while (found && store_key_parse(cursor.key, KEY_NUMBERS, at) == 0 && at[KEY_TABLET] == tablet &&
           at[KEY_SERIES] == series && (last == 0 || at[KEY_LAST] == last)) {
        last = at[KEY_LAST];
        if (out == NULL)
            (void)lmdb_txn_prefetch(txn, cursor.value);
        else if (record_value_decode(cursor.key, cursor.value, &chunk) == 0)
            buf_append(out, chunk.data, chunk.len);
        found = lmdb_cursor_next(&cursor);
    }
    lmdb_cursor_close(&cursor);
    return last;
}

version_t chunks_get(struct lmdb_txn *txn, MDB_dbi database, tablet_id tablet, uint64_t series,
                     version_t after, struct buf *out)
{
    (void)read_chunks(txn, database, tablet, series, after, NULL);
    return read_chunks(txn, database, tablet, series, after, out);
}

int pack_get(struct store *store, struct lmdb_txn *txn, tablet_id tablet, version_t after,
             struct pack *pack, version_t *corrupt_last)
{
    struct checkpoint checkpoint;
    struct buf bytes = BUF_INIT;
    int err = checkpoint_get(store, txn, tablet, &checkpoint);

    *pack = (struct pack){0};
    *corrupt_last = UINT64_MAX;
    if (err != 0)
        return err;
    if (after < checkpoint.trimmed)
        return TG_EXPIRED;
    if (after >= checkpoint.version)
        return TG_NOT_FOUND;
    version_t last = chunks_get(txn, store->db_pack, tablet, checkpoint.series, after, &bytes);
    err = txn->err != 0 ? txn->err : bytes.err;
    if (err == 0)
        err = pack_decode(slice_of(bytes.data, bytes.len), pack);
    buf_close(&bytes);
    *corrupt_last = last > after && last < checkpoint.version ? last : checkpoint.version;
    if (err == 0 && pack->prev > after) /* the wanted pack is missing */
        *corrupt_last = pack->prev;
    if (err == 0 && (pack->prev > after || pack->trimmed != 0 || pack_last(pack) <= after))
        err = TG_CORRUPT;
    if (err == TG_CORRUPT) {
        if (!store_tablet_is_dropping(store, txn, tablet))
            log_error("store", "corrupt pack tablet=%lu after=%lu last=%lu", tablet, after,
                      *corrupt_last);
        pack_close(pack);
    }
    return err;
}

int pack_store_read(struct store *store, tablet_id tablet, version_t after, struct pack *pack,
                    version_t *corrupt_last)
{
    struct lmdb_txn txn;
    int err = lmdb_txn_read(&store->meta, &txn);

    *pack = (struct pack){0};
    if (err == 0)
        err = pack_get(store, &txn, tablet, after, pack, corrupt_last);
    lmdb_txn_abort(&txn);
    return err;
}

int pack_store_chain(struct store *store, tablet_id tablet, version_t version, version_t *last,
                     struct digest *chain)
{
    struct pack pack;
    int err = pack_store_read(store, tablet, version, &pack, last);

    /* The chain at the boundary of a corrupt pack also follows from its predecessor. */
    if (err == TG_CORRUPT && version > 0 &&
        pack_store_read(store, tablet, version - 1, &pack, last) == 0)
        err = 0;
    if (err == 0)
        *last = pack_chain(&pack, version, chain);
    pack_close(&pack);
    return err;
}

/* ---- writing ---- */

uint64_t chunks_put(struct lmdb_txn *txn, MDB_dbi database, tablet_id tablet, uint64_t series,
                    version_t last, struct slice frame)
{
    uint64_t bytes = 0;

    for (size_t at = 0; at < frame.len; at += CHUNK_BYTES) {
        size_t left = frame.len - at;
        struct store_key key;
        struct buf value = BUF_INIT;

        store_key_pack(&key, tablet, series, last, at);
        record_value_encode(store_key_slice(&key),
                            slice_of(frame.data + at, left < CHUNK_BYTES ? left : CHUNK_BYTES),
                            &value);
        bytes += value.len;
        lmdb_txn_put_buf(txn, database, store_key_slice(&key), &value);
    }
    return bytes;
}

uint64_t pack_put(struct store *store, struct lmdb_txn *txn, tablet_id tablet, uint64_t series,
                  const struct encoded_pack *pack)
{
    return chunks_put(txn, store->db_pack, tablet, series, pack->last, buf_slice(&pack->bytes));
}

/* Returns the size of the chunks in [from, to). */
static uint64_t visit_chunks(struct lmdb_txn *txn, MDB_dbi database, const struct store_key *from,
                             const struct store_key *to, bool remove)
{
    struct lmdb_cursor cursor;
    uint64_t bytes = 0;

    if (!lmdb_cursor_open(&cursor, txn, database))
        return 0;
    for (bool found = lmdb_cursor_seek(&cursor, store_key_slice(from));
         found && slice_compare(cursor.key, store_key_slice(to)) < 0;
         found = lmdb_cursor_next(&cursor)) {
        bytes += cursor.value.len;
        if (remove)
            lmdb_cursor_delete(&cursor);
    }
    lmdb_cursor_close(&cursor);
    return bytes;
}

uint64_t chunks_delete(struct lmdb_txn *txn, MDB_dbi database, tablet_id tablet, uint64_t series,
                       version_t after, version_t until)
{
    struct store_key from, to;

    store_key_pack(&from, tablet, series, after, UINT64_MAX);
    store_key_pack(&to, tablet, series, until, UINT64_MAX);
    return visit_chunks(txn, database, &from, &to, true);
}

uint64_t pack_delete(struct store *store, struct lmdb_txn *txn, tablet_id tablet, uint64_t series,
                     version_t after, version_t until)
{
    return chunks_delete(txn, store->db_pack, tablet, series, after, until);
}

/* ---- series ---- */

uint64_t pack_switch_series(struct store *store, struct lmdb_txn *txn, tablet_id tablet,
                            uint64_t series)
{
    struct store_key first, begin, end;

    store_key_tablet(&first, tablet);
    store_key_pack(&begin, tablet, series, 0, 0);
    store_key_pack(&end, tablet, series, UINT64_MAX, UINT64_MAX);
    visit_chunks(txn, store->db_pack, &first, &begin, true);
    return visit_chunks(txn, store->db_pack, &begin, &end, false);
}

int pack_store_new_series(struct store *store, tablet_id tablet, uint64_t *series)
{
    struct lmdb_txn txn;
    struct lmdb_cursor cursor;
    struct checkpoint checkpoint;
    struct store_key key;
    uint64_t at[KEY_NUMBERS];

    if (lmdb_txn_read(&store->meta, &txn) == 0 && lmdb_cursor_open(&cursor, &txn, store->db_pack)) {
        (void)checkpoint_get(store, &txn, tablet, &checkpoint); /* may be corrupt */
        *series = checkpoint.series + 1;
        store_key_pack(&key, tablet, UINT64_MAX, 0, 0);
        if (lmdb_cursor_seek_back(&cursor, store_key_slice(&key)) &&
            store_key_parse(cursor.key, KEY_NUMBERS, at) == 0 && at[KEY_TABLET] == tablet &&
            at[KEY_SERIES] >= *series)
            *series = at[KEY_SERIES] + 1;
        lmdb_cursor_close(&cursor);
    }
    lmdb_txn_abort(&txn);
    return txn.err;
}

struct series_work {
    struct store *store;
    tablet_id tablet;
    uint64_t series;
    const struct encoded_pack *pack;
    uint64_t bytes;
};

static int apply_stage(void *data, struct lmdb_txn *txn)
{
    struct series_work *work = data;

    work->bytes = pack_put(work->store, txn, work->tablet, work->series, work->pack);
    return txn->err;
}

int pack_store_stage(struct store *store, tablet_id tablet, uint64_t series,
                     const struct encoded_pack *pack, uint64_t *bytes)
{
    struct series_work work = {.store = store, .tablet = tablet, .series = series, .pack = pack};
    int err = store_writer_run(store->meta_writer, false, pack->bytes.len, apply_stage, &work);

    if (err == 0)
        *bytes += work.bytes;
    return err;
}

static int apply_drop_series(void *data, struct lmdb_txn *txn)
{
    const struct series_work *work = data;
    struct checkpoint checkpoint;

    if (checkpoint_get(work->store, txn, work->tablet, &checkpoint) == 0 &&
        checkpoint.series != work->series)
        pack_delete(work->store, txn, work->tablet, work->series, 0, UINT64_MAX);
    return txn->err;
}

int pack_store_drop_series(struct store *store, tablet_id tablet, uint64_t series)
{
    struct series_work work = {.store = store, .tablet = tablet, .series = series};

    return store_writer_run(store->meta_writer, true, 0, apply_drop_series, &work);
}

static int apply_drop_staged(void *data, struct lmdb_txn *txn)
{
    struct series_work work = {.store = data};
    struct lmdb_cursor cursor;
    struct store_key key;
    uint64_t at[KEY_NUMBERS];

    if (!lmdb_cursor_open(&cursor, txn, work.store->db_pack))
        return txn->err;
    store_key_tablet(&key, 0);
    while (lmdb_cursor_seek(&cursor, store_key_slice(&key)) &&
           slice_compare(cursor.key, store_key_slice(&key)) > 0 &&
           store_key_parse(cursor.key, KEY_NUMBERS, at) == 0) {
        work.tablet = at[KEY_TABLET];
        work.series = at[KEY_SERIES];
        apply_drop_series(&work, txn);
        store_key_pack(&key, work.tablet, work.series, UINT64_MAX, UINT64_MAX);
    }
    lmdb_cursor_close(&cursor);
    return txn->err;
}

int pack_store_drop_staged(struct store *store)
{
    return store_writer_run(store->meta_writer, true, 0, apply_drop_staged, store);
}
