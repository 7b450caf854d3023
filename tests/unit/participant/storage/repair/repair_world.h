/* SPDX-License-Identifier: Apache-2.0 */
/* Three replicas that repair each other, and ways to corrupt them. */
#ifndef TG_TESTS_UNIT_PARTICIPANT_STORAGE_REPAIR_REPAIR_WORLD_H
#define TG_TESTS_UNIT_PARTICIPANT_STORAGE_REPAIR_REPAIR_WORLD_H

#define REPLICAS 3

#include "participant/storage/compact/compaction.h"
#include "participant/storage/repair/clone_tablet.h"
#include "participant/storage/repair/range_repair.h"
#include "participant/storage/repair/tablet_verify.h"
#include "participant/storage/store/rowset_patch.h"
#include "tests/lib/rowset_maker.h"
#include "tests/lib/test_dir.h"
#include "tests/unit/participant/storage/compact/replica_world.h"
#include "tests/unit/participant/storage/repair/source_call.h"

static struct replica *const second = &world.replicas[1];
static struct replica *const third = &world.replicas[2];

static struct clone_source *sources[REPLICAS]; /* open during a round */
static int (*before_call)(uint16_t type);      /* may fail the request */
static unsigned calls;
static struct throttle unlimited;
static struct clone_tablet cloning;
static struct clone_result result;

static inline int call(void *ctx, node_id node, const char *address, uint16_t type,
                       struct buf *header, const atomic_bool *canceled, struct buf *response,
                       struct buf *payload, struct tg_errmsg *msg)
{
    const struct compactor_options *o = &world.replicas[node - 1].options;
    int err = before_call != NULL ? before_call(type) : 0;

    (void)ctx, (void)address, (void)canceled, (void)msg;
    calls++;
    if (sources[node - 1] == NULL)
        sources[node - 1] = clone_source_open(o->store, o->tablets, o->clock);
    if (err == 0)
        err = source_call(sources[node - 1], node, type, header, response, payload);
    buf_close(header);
    return err;
}

static inline void close_sources(void)
{
    for (int i = 0; i < REPLICAS; i++) {
        clone_source_close(sources[i]);
        sources[i] = NULL;
    }
    before_call = NULL;
}

static inline node_id node_of(const struct replica *r)
{
    return (node_id)(r - first + 1);
}

static inline void prepare(struct replica *r, const struct replica *source, bool trusted)
{
    static const struct clone_calls transport = {.call = call};

    cloning = (struct clone_tablet){
        .store = r->options.store,
        .tablets = r->options.tablets,
        .clock = clock_system(),
        .throttle = &unlimited,
        .calls = &transport,
        .stop = &stop,
        .unfinished = cloning.unfinished,
        .request = {.node = node_of(r),
                    .tablet = TABLET,
                    .table = 1,
                    .check_from = 1,
                    .source = node_of(source),
                    .trusted = trusted,
                    .last = tablet_set_last(second->options.tablets, TABLET)}};
    calls = 0;
}

static inline int run_round(void)
{
    int err = clone_tablet_run(&cloning, &result, &(struct tg_errmsg){0});

    close_sources();
    tablet_set_note_visible(cloning.tablets, TABLET, world.version);
    return err;
}

static inline int repair(struct replica *r, const struct replica *source, bool trusted)
{
    prepare(r, source, trusted);
    return run_round();
}

static inline int repair_from_both(void)
{
    prepare(first, second, false);
    cloning.request.peers[cloning.request.peer_count++].node = node_of(third);
    return run_round();
}

static inline version_t first_corrupt(const struct replica *r)
{
    struct clone_tablet clone = {.throttle = &unlimited, .stop = &stop};
    struct verifier verifier = {r->options.store, r->options.tablets, clone_progress, &clone, 0};
    version_t corrupt;

    assert_int_equal(tablet_verify(&verifier, TABLET, 0, UINT64_MAX, &corrupt, &clone.damage), 0);
    return corrupt;
}

static inline void check_first(void)
{
    for (int restarted = 0; restarted < 2; restarted++) {
        assert_int_equal(first_corrupt(first), 0);
        check_local_scans();
        check_read((struct msg_read_tablet){.mode = READ_TABLET_CHANGES,
                                            .after = world.retention.horizon,
                                            .version = world.version},
                   0, INT32_MAX, false);
        if (!restarted)
            restart(first);
    }
}

static inline void pack(struct replica *r)
{
    assert_int_equal(flush(r), 0);
    struct compaction work = begin_work(r);
    assert_int_equal(changelog_pack(r->options.tablets, &work.state, &(struct pack_stats){0}), 0);
    tablet_state_close(&work.state);
}

/* Flushes, adopts the newest record and deletes what it can. */
static inline void settle(struct replica *r)
{
    assert_int_equal(flush(r), 0);
    assert_int_equal(adopt(r, &world.retention), 0);
    int err = changelog_trim(r->options.tablets, TABLET, 0, &(uint64_t){0});
    assert_true(err == 0 || err == TG_BUSY);
    assert_int_equal(tablet_set_collect_garbage(r->options.tablets), 0);
}

static inline void expire_all(version_t horizon, version_t savepoint)
{
    expire(horizon, savepoint);
    for (struct replica *r = first; r < first + REPLICAS; r++)
        if (!r->down)
            settle(r);
}

/* ---- corruption ---- */

struct rot {
    MDB_dbi database;
    struct store_key key;
    size_t from_end;
};

static inline int apply_rot(void *data, struct lmdb_txn *txn)
{
    const struct rot *rot = data;
    struct buf copy = BUF_INIT;
    struct slice bytes;

    if (!lmdb_txn_get(txn, rot->database, store_key_slice(&rot->key), &bytes))
        return TG_NOT_FOUND;
    buf_append(&copy, bytes.data, bytes.len);
    copy.data[copy.len - rot->from_end]++;
    lmdb_txn_put_buf(txn, rot->database, store_key_slice(&rot->key), &copy);
    return txn->err;
}

static inline void rot_record(struct store *store, struct rot rot)
{
    assert_int_equal(store_writer_run(store->meta_writer, true, 100, apply_rot, &rot), 0);
}

static inline void rot_block(const struct replica *r, rowset_id id, uint32_t index)
{
    struct store *store = r->options.store;
    struct rowset_reader reader;

    assert_int_equal(rowset_reader_open_uncached(store, TABLET, id, &reader), 0);
    uint64_t offset = reader.meta->blocks[index % reader.meta->block_count].offset;
    assert_int_equal(rowset_patch(store, reader.meta, offset, slice_str("rot")), 0);
    rowset_reader_close(&reader);
}

static inline void rot_run(struct replica *r, uint32_t run, uint32_t block)
{
    struct compaction work = begin_work(r);

    rot_block(r, work.state.manifest->runs[run].newest.id, block);
    tablet_state_close(&work.state);
}

static inline void rot_pack(const struct replica *r, version_t last)
{
    struct rot rot = {r->options.store->db_pack, .from_end = 9};

    store_key_pack(&rot.key, TABLET, 0, last, 0);
    rot_record(r->options.store, rot);
}

/* Scans the first replica and returns the number of rows, or an error. */
static inline int count_rows(version_t version)
{
    const struct msg_read_tablet read = {
        .tablet = TABLET, .version = version, .required_version = version, .schema = world.schema};
    struct tablet_cursor *cursor = NULL;
    uint32_t rows = 1, total = 0;
    int err = tablet_cursor_open(local->store, local->tablets, &read, &cursor, NULL);

    for (; err == 0 && rows > 0; total += rows)
        err = tablet_cursor_next(cursor, 1000, NULL, NULL, &rows, NULL);
    tablet_cursor_close(cursor);
    return err != 0 ? err : (int)total;
}

/* Version 1 is a savepoint, and 4 is the tail. The one run has blocks of 3, 4 and 5 rows, by replica. */
static inline void open_cleaned_world(bool unique)
{
    open_world(unique, false, 1);
    second->options.block_rows = 4;
    third->options.block_rows = 5;
    load_keys(60);
    load_one(59, unique);
    load_one(58, false);
    expire_all(3, 1);
    load_one(70, false);
}

#endif
