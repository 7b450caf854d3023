/* SPDX-License-Identifier: Apache-2.0 */
/* Targets are located by searching for their exact bytes, to avoid corrupting LMDB's own
 * structures, which have no checksums. */
#include "tests/sim/sim_rot.h"

#include "common/base/check.h"
#include "participant/storage/store/rowset_cache.h"
#include "participant/storage/store/rowset_reader.h"
#include "participant/storage/store/store_internal.h"
#include "participant/storage/store/store_keys.h"
#include "participant/storage/store/version_store.h"

enum {
    CONTENT_BYTES = 256,
    RECORD_PREFIX_BYTES = 40,
    RECORD_FLAG_BIT = 9 * 8, /* state or flags; only the checksum detects this */
    RECORDS_PERMILLE = 400,
    RECORDS = 15 /* per injection */
};

static unsigned below(struct sim_participant *participant, unsigned bound)
{
    return (unsigned)sim_world_below(&participant->net->world, bound);
}

/* Corrupts one block of a rowset or run part that is still intact. */
static unsigned rot_block(struct sim_participant *participant, tablet_id tablet, rowset_id rowset)
{
    struct rowset_reader reader;
    struct buf scratch = BUF_INIT;
    struct slice block;
    unsigned flipped = 0;
    if (rowset_reader_open_uncached(participant->core.store, tablet, rowset, &reader) == 0 &&
        rowset_reader_verify(&reader) == 0 &&
        rowset_reader_block(&reader, below(participant, reader.meta->block_count), &scratch,
                            &block) == 0) {
        unsigned len = block.len < CONTENT_BYTES ? (unsigned)block.len : CONTENT_BYTES;
        flipped = sim_disk_rot(participant->disk, block.data, len, below(participant, len * 8));
        sim_world_trace(&participant->net->world, "rot participant=%u tablet=%lu rowset=%lu",
                        participant->node, tablet, rowset);
    }
    rowset_reader_close(&reader);
    buf_close(&scratch);
    return flipped;
}

static unsigned rot_content(struct sim_participant *participant, tablet_id tablet)
{
    struct version_map map;
    struct version_view view;
    unsigned flipped = 0;
    tablet_set_snapshot(participant->core.tablets, tablet, &map);
    version_t last = version_map_last(&map);
    if (last > 0 && version_map_between(&map, 0, last, 0, &view) == 0 && view.count > 0)
        flipped =
            rot_block(participant, tablet, view.rowsets[below(participant, view.count)].rowset);
    version_map_close(&map);
    return flipped;
}

static unsigned rot_run(struct sim_participant *participant, tablet_id tablet)
{
    struct tablet_state state;
    unsigned flipped = 0;
    tablet_set_state(participant->core.tablets, tablet, &state);
    if (state.manifest->run_count > 0) {
        const struct run *run =
            &state.manifest->runs[below(participant, state.manifest->run_count)];
        bool history = run->history.id != 0 && below(participant, 2) == 0;
        flipped = rot_block(participant, tablet, history ? run->history.id : run->newest.id);
    }
    tablet_state_close(&state);
    return flipped;
}

static bool is_shared(const struct store *store, MDB_dbi database)
{
    return database == store->db_shared || database == store->db_shared_block ||
           database == store->db_shared_pack;
}

/* Corrupt records are skipped: flipping the same bit again would repair them. */
static bool is_intact(const struct store *store, MDB_dbi database, const struct lmdb_cursor *at)
{
    struct tablet_value tablet;
    struct staged_value staged;
    struct version_values versions;
    struct rowset_value rowset;
    struct slice record;
    if (database == store->db_manifest || database == store->db_pack ||
        database == store->db_checkpoint || is_shared(store, database))
        return record_value_decode(at->key, at->value, &record) == 0;
    if (database == store->db_tablet)
        return tablet_value_decode(at->key, at->value, &tablet) == 0;
    if (database == store->db_staged)
        return staged_value_decode(at->key, at->value, &staged) == 0;
    if (database == store->db_version)
        return version_values_decode(at->key, at->value, &versions) == 0;
    return rowset_value_decode(at->key, at->value, &rowset) == 0;
}

/* Corrupts a record at or after the tablet's key. LMDB stores a value right after its key. */
static unsigned rot_record(struct sim_participant *participant, tablet_id tablet)
{
    struct store *store = participant->core.store;
    const MDB_dbi databases[] = {store->db_tablet,       store->db_staged,     store->db_version,
                                 store->db_rowset,       store->db_run,        store->db_manifest,
                                 store->db_pack,         store->db_checkpoint, store->db_shared,
                                 store->db_shared_block, store->db_shared_pack};
    unsigned kind = below(participant, sizeof databases / sizeof *databases);
    unsigned skip = below(participant, 8);
    unsigned bit = sim_world_chance(&participant->net->world, 500)
                       ? RECORD_FLAG_BIT
                       : below(participant, RECORD_PREFIX_BYTES * 8);
    struct lmdb_txn txn;
    struct lmdb_cursor cursor;
    struct store_key key;
    struct buf bytes = BUF_INIT;
    size_t value_at = 0;
    store_key_tablet(&key, kind == 1 || is_shared(store, databases[kind]) ? 0 : tablet);
    if (lmdb_txn_read(&store->meta, &txn) != 0)
        return 0;
    if (lmdb_cursor_open(&cursor, &txn, databases[kind])) {
        bool found = lmdb_cursor_seek(&cursor, store_key_slice(&key));
        while (found && skip-- > 0)
            found = lmdb_cursor_next(&cursor);
        if (found && is_intact(store, databases[kind], &cursor)) {
            buf_append(&bytes, cursor.key.data, cursor.key.len);
            value_at = bytes.len;
            buf_append(&bytes, cursor.value.data, cursor.value.len);
        }
        lmdb_cursor_close(&cursor);
    }
    lmdb_txn_abort(&txn);
    unsigned flipped = 0;
    if (bytes.len > value_at + bit / 8)
        flipped = sim_disk_rot(participant->disk, bytes.data, bytes.len, value_at * 8 + bit);
    buf_close(&bytes);
    sim_world_trace(&participant->net->world, "rot participant=%u tablet=%lu record=%u bit=%u",
                    participant->node, (unsigned long)tablet, kind, bit);
    return flipped;
}

void sim_rot(struct sim_participant *participant)
{
    tablet_id tablets[SIM_TABLES * SIM_BUCKETS];
    if (!participant->up)
        return;
    uint32_t count =
        tablet_set_list(participant->core.tablets, 0, tablets, SIM_TABLES * SIM_BUCKETS);
    if (count == 0)
        return;
    tablet_id tablet = tablets[below(participant, count)];
    struct cluster_sim_result *result = participant->net->result;
    participant->has_rot = true;
    for (uint32_t i = 0; i < count; i++)
        if (below(participant, 2) == 0)
            result->corrupt_runs += rot_run(participant, tablets[i]);
    if (!sim_world_chance(&participant->net->world, RECORDS_PERMILLE)) {
        result->corruptions += rot_content(participant, tablet);
        return;
    }
    /* Corrupt several, because most records are never read again. */
    for (unsigned i = 0; i < RECORDS; i++)
        result->corrupt_records += rot_record(participant, tablet);
}

void sim_rot_expose(struct sim_participant *participant)
{
    if (participant->up && participant->has_rot)
        rowset_cache_clear(participant->core.store->cache);
}

version_t sim_rot_first_corrupt(struct sim_participant *participant, tablet_id tablet)
{
    version_t missing;
    TG_CHECK(version_store_check(participant->core.store, tablet, &missing) == 0);
    return missing;
}
