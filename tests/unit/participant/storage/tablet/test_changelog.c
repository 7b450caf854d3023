/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the changelogs of two replicas with a version map that is never packed. */
#include "participant/storage/store/rowset_list.h"
#include "participant/storage/store/store_internal.h"
#include "participant/storage/store/store_keys.h"
#include "participant/storage/tablet/changelog_edit.h"
#include "tests/lib/test_dir.h"
#include "tests/unit/participant/storage/tablet/publish_fixture.h"

/* The tablet has the even versions up to LAST. Rowset and transaction ids equal the version. */
enum { TABLET = 5, LAST = 40, EMPTY = 12, BULK = 8, LATER_BULK = 28 };

static size_t size_of(version_t version)
{
    return version % 20 == BULK ? 270000 : version % 10 == 4 ? 20000 : 2000;
}

static struct replica {
    struct fixture *fixture;
    struct tablet_set *set;
} a, b;
static struct version_map model;

static void restart(struct replica *r)
{
    tablet_set_close(r->set);
    fixture_reopen(r->fixture);
    assert_int_equal(tablet_set_open(r->fixture->store, &r->set), 0);
}

static struct tablet_state state_of(const struct replica *r)
{
    struct tablet_state state;

    tablet_set_state(r->set, TABLET, &state);
    return state;
}

static struct checkpoint checkpoint_of(const struct replica *r)
{
    struct tablet_state state = state_of(r);
    struct checkpoint checkpoint = state.map.checkpoint;

    tablet_state_close(&state);
    return checkpoint;
}

static int put(const struct replica *r, rowset_id rowset)
{
    return fixture_put(r->fixture, rowset, rowset, TABLET, size_of(rowset), SIZE_MAX);
}

static struct publish_bind bind_of(version_t version, rowset_id id, struct publish_rowset *rowset)
{
    struct publish_bind bind =
        publish_bind_of(TABLET, version, version - 2, id, version == EMPTY ? NULL : rowset);

    *rowset = (struct publish_rowset){id, fixture_digest(id, size_of(id))};
    bind.replace = version == EMPTY;
    if (version > version_map_last(&model))
        assert_int_equal(version_map_append(&model, &bind), 0);
    return bind;
}

static int publish(const struct replica *r, version_t version, rowset_id id)
{
    struct publish_rowset rowset;
    struct publish_bind bind = bind_of(version, id, &rowset);
    struct publish_wait wait;

    publish_and_wait(r->fixture, r->set, &bind, 1, &wait);
    return wait.status[0];
}

/* Replica a has records that end at 10, 12, 16, 32 and 40. */
static void load(const struct replica *r, version_t last)
{
    struct publish_rowset rowsets[PUBLISH_TEST_BINDS];
    struct publish_bind binds[PUBLISH_TEST_BINDS];
    struct publish_wait wait;
    uint32_t count = 0;

    for (version_t v = tablet_set_last(r->set, TABLET) + 2; v <= last; v += 2) {
        if (v != EMPTY)
            assert_int_equal(put(r, v), 0);
        binds[count] = bind_of(v, v, &rowsets[count]);
        if (++count < PUBLISH_TEST_BINDS && v + 2 <= last)
            continue;
        publish_and_wait(r->fixture, r->set, binds, count, &wait);
        for (; count > 0; count--)
            assert_int_equal(wait.status[count - 1], PUBLISH_BOUND);
    }
}

/* Installs a manifest without runs that refers to one bulk version, unless that is 0. */
static void flush(const struct replica *r, version_t flushed, version_t horizon, version_t bulk)
{
    struct manifest *m = malloc(sizeof *m);

    *m = (struct manifest){.flushed = flushed,
                           .retention = {.seq = horizon, .horizon = horizon},
                           .span_count = bulk != 0,
                           .spans = malloc(sizeof *m->spans),
                           .refs = 1};
    m->spans[0] = (struct bulk_span){.after = bulk - 2, .last = bulk};
    version_map_chain(&model, flushed, &m->chain);
    assert_int_equal(changelog_truncate(r->set, TABLET, UINT64_MAX, m), 0);
    manifest_release(m);
}

static int pack(const struct replica *r, version_t until)
{
    flush(r, until, 0, BULK);
    struct tablet_state state = state_of(r);
    int err = changelog_pack(r->set, &state, &(struct pack_stats){0});

    tablet_state_close(&state);
    return err;
}

static uint64_t trim(const struct replica *r)
{
    uint64_t freed = 0;

    assert_int_equal(changelog_trim(r->set, TABLET, 0, &freed), 0);
    struct tablet_state state = state_of(r);
    assert_false(changelog_trim_is_due(&state));
    tablet_state_close(&state);
    return freed;
}

/* Replica a has the packs (0, 10], (10, 20] and (20, 30]; b is empty. */
static int setup(void **state)
{
    (void)state;
    fixture_setup((void **)&a.fixture);
    fixture_setup((void **)&b.fixture);
    fixture_start_intent_log(a.fixture);
    fixture_start_intent_log(b.fixture);
    assert_int_equal(tablet_set_open(a.fixture->store, &a.set), 0);
    assert_int_equal(tablet_set_open(b.fixture->store, &b.set), 0);
    load(&a, LAST);
    for (version_t v = 10; v <= 30; v += 10)
        assert_int_equal(pack(&a, v), 0);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    tablet_set_close(a.set);
    tablet_set_close(b.set);
    version_map_close(&model);
    return fixture_teardown((void **)&a.fixture) | fixture_teardown((void **)&b.fixture);
}

/* ---- checks ---- */

static bool go_on(void *data, uint64_t bytes)
{
    (void)data;
    (void)bytes;
    return true;
}

static void check_entries(const struct tablet_state *state, version_t after, version_t last)
{
    struct changelog_cursor cursor;
    struct digest expected, chain;

    changelog_open(&cursor, state, after, UINT64_MAX);
    for (version_t v = after; v <= last; v++) {
        struct rowset_reader reader;

        version_map_chain(&model, v, &expected);
        assert_int_equal(changelog_chain(state, v, &chain), 0);
        assert_memory_equal(&chain, &expected, sizeof chain);
        if (v == after || v % 2 == 1)
            continue;
        assert_true(changelog_next(&cursor));
        assert_int_equal(cursor.entry.version, v);
        assert_int_equal(cursor.entry.prev, v - 2);
        assert_int_equal(cursor.entry.replace, v == EMPTY);
        assert_int_equal(cursor.entry.rowset_count, v != EMPTY);
        if (v == EMPTY)
            continue;
        assert_int_equal(changelog_verify(&cursor, 0, go_on, NULL), 0);
        assert_int_equal(rowset_reader_open_version(state->store, TABLET, v, v, &reader), 0);
        assert_memory_equal(&reader.meta->digest, &cursor.entry.rowsets->digest, sizeof chain);
        assert_int_equal(rowset_reader_verify(&reader), 0);
        rowset_reader_close(&reader);
    }
    assert_false(changelog_next(&cursor));
    assert_int_equal(changelog_close(&cursor), 0);
}

/* Checks the entries before and after a restart, and that `rowsets` are stored outside packs. */
static void check(struct replica *r, version_t start, version_t last, uint32_t rowsets)
{
    struct rowset_listed *list;
    uint32_t count;

    for (int i = 0; i < 2; i++) {
        if (i == 1)
            restart(r);
        struct tablet_state state = state_of(r);
        assert_int_equal(changelog_start(&state), start);
        assert_int_equal(version_map_last(&state.map), last);
        check_entries(&state, start, last);
        tablet_state_close(&state);
    }
    assert_int_equal(tablet_set_take_suspect(r->set), 0);
    assert_int_equal(rowset_list(r->fixture->store, &list, &count), 0);
    for (uint32_t i = 0; i < count; i++)
        assert_int_equal(list[i].status, ROWSET_STATUS_BOUND);
    assert_int_equal(count, rowsets);
    free(list);
}

static size_t count_records(const struct replica *r, MDB_dbi database)
{
    struct lmdb_txn txn;
    MDB_stat stat;

    assert_int_equal(lmdb_txn_read(&r->fixture->store->meta, &txn), 0);
    assert_int_equal(mdb_stat(txn.txn, database, &stat), 0);
    lmdb_txn_abort(&txn);
    return stat.ms_entries;
}

static size_t count_chunks(const struct replica *r)
{
    return count_records(r, r->fixture->store->db_pack);
}

/* Deletes a record of an idle store, or flips a bit in its last byte. */
static void damage(const struct replica *r, MDB_dbi database, const struct store_key *key,
                   bool remove)
{
    struct lmdb_txn txn;
    struct slice bytes;
    struct buf copy = BUF_INIT;

    assert_int_equal(lmdb_txn_write(&r->fixture->store->meta, &txn), 0);
    assert_true(lmdb_txn_get(&txn, database, store_key_slice(key), &bytes));
    buf_append(&copy, bytes.data, bytes.len);
    copy.data[copy.len - 1] ^= 1;
    lmdb_txn_put_buf(&txn, database, store_key_slice(key), &copy);
    if (remove)
        lmdb_txn_delete(&txn, database, store_key_slice(key));
    assert_int_equal(lmdb_txn_commit(&txn), 0);
}

static void corrupt_pack(const struct replica *r, version_t last)
{
    struct store_key key;

    store_key_pack(&key, TABLET, 0, last, 0);
    damage(r, r->fixture->store->db_pack, &key, false);
}

/* ---- packing and trimming ---- */

static void test_pack(void **state)
{
    (void)state;
    check(&a, 0, LAST, 10);
    struct tablet_state before = state_of(&a);
    assert_int_equal(pack(&a, LAST), 0);
    check_entries(&before, 0, LAST);
    tablet_state_close(&before);
    check(&a, 0, LAST, 6);

    struct tablet_state after = state_of(&a);
    assert_int_equal(after.map.version_count, 2);
    assert_int_equal(version_map_bytes(&after.map, 0, BULK), size_of(BULK));
    assert_in_range(changelog_bytes(&after, UINT64_MAX), 646000, 650000);
    assert_true(version_map_has(&after.map, BULK) && version_map_has(&after.map, LATER_BULK));
    tablet_state_close(&after);
    load(&a, LAST + 2);
    check(&a, 0, LAST + 2, 7);

    assert_int_equal(rowset_drop_tablet(a.fixture->store, TABLET), 0);
    assert_int_equal(count_chunks(&a), 0);
    tablet_set_remove(a.set, TABLET);
    load(&a, 2);
    check(&a, 0, 2, 1);
}

static void test_corrupt_rowset_is_not_packed(void **state)
{
    struct store_key key;

    (void)state;
    store_key_rowset(&key, TABLET, 36);
    damage(&a, a.fixture->store->db_rowset, &key, false);
    assert_int_equal(pack(&a, LAST), TG_CORRUPT);
    assert_int_equal(checkpoint_of(&a).version, 30);
    assert_int_equal(tablet_set_take_suspect(a.set), TABLET);
}

static void test_crash_after_deleting_corrupt_record(void **state)
{
    struct changelog_change change = {.kind = CHANGE_TRUNCATE,
                                      .tablet = TABLET,
                                      .before = checkpoint_of(&a),
                                      .checkpoint = checkpoint_of(&a),
                                      .after = 32, /* the end of the record before it */
                                      .until = UINT64_MAX};
    struct store_key key;

    (void)state;
    store_key_version(&key, TABLET, LAST);
    damage(&a, a.fixture->store->db_version, &key, false);
    assert_int_equal(changelog_store_apply(a.fixture->store, &change), 0);
    changelog_change_close(&change);
    restart(&a); /* before changelog_store_finish */
    check(&a, 0, 32, 6);
    assert_int_equal(rowset_drop_next_leaked(a.fixture->store, 0), 0);
}

static void test_repeated_publish(void **state)
{
    (void)state;
    flush(&a, 30, 10, BULK);
    trim(&a);
    for (version_t v = 2; v <= LAST; v += 2) {
        assert_int_equal(publish(&a, v, v), PUBLISH_BOUND);
        if (v > 10)
            assert_int_equal(publish(&a, v, 99), PUBLISH_LAGGING);
    }
    /* A rowset that arrives again is garbage, unless it replaces one outside the packs. */
    for (version_t v = 22; v <= 28; v += 2) {
        assert_int_equal(rowset_drop_one(a.fixture->store, v, TABLET, v), 0);
        assert_int_equal(put(&a, v), 0);
        assert_int_equal(publish(&a, v, v), PUBLISH_BOUND);
        assert_int_equal(rowset_drop_txn(a.fixture->store, v), 0);
    }
    check(&a, 10, LAST, 9);
}

static void test_trim_keeps_what_reads_need(void **state)
{
    struct changelog_cursor cursor;

    (void)state;
    flush(&a, 30, 15, BULK); /* inside a pack, and not a version of the tablet */
    assert_in_range(trim(&a), 46000, 48000);
    check(&a, 15, LAST, 8);
    struct tablet_state now = state_of(&a);
    changelog_open(&cursor, &now, 14, LAST);
    assert_false(changelog_next(&cursor));
    assert_int_equal(changelog_close(&cursor), TG_EXPIRED);
    tablet_state_close(&now);

    flush(&a, 34, LAST, BULK); /* beyond the packs; the tail has expired but must stay */
    trim(&a);
    check(&a, 34, LAST, 4);
    assert_int_equal(count_chunks(&a), 0);
    assert_int_equal(checkpoint_of(&a).bytes, 0);
    assert_int_equal(fixture_check(a.fixture, TABLET, BULK, size_of(BULK)), 0);

    flush(&a, 34, LAST, 0);
    assert_int_equal(trim(&a), size_of(BULK));
    check(&a, 34, LAST, 3);
}

static void test_trim_waits_for_readers_and_clones(void **state)
{
    struct tablet_state earlier = state_of(&a);
    uint64_t freed = 0;

    (void)state;
    flush(&a, LAST, LAST, 0);
    for (int i = 0; i < 2; i++)
        assert_int_equal(changelog_trim(a.set, TABLET, 0, &freed), TG_BUSY);
    check_entries(&earlier, 0, LAST);
    tablet_state_close(&earlier);

    assert_int_equal(rowset_store_hold(a.fixture->store, TABLET), 0);
    assert_int_equal(changelog_trim(a.set, TABLET, 0, &freed), TG_BUSY);
    rowset_store_unhold(a.fixture->store, TABLET);

    /* Overlapping readers cannot delay it for ever. */
    earlier = state_of(&a);
    assert_int_equal(changelog_trim(a.set, TABLET, 0, &freed), TG_BUSY);
    struct tablet_state later = state_of(&a);
    tablet_state_close(&earlier);
    trim(&a);
    tablet_state_close(&later);
    check(&a, LAST, LAST, 0);
}

static void test_abandoned_trim_keeps_no_runs(void **state)
{
    uint64_t freed = 0;

    (void)state;
    flush(&a, LAST, LAST, 0);
    struct tablet_state reader = state_of(&a);
    assert_int_equal(changelog_trim(a.set, TABLET, 0, &freed), TG_BUSY);
    assert_int_equal(changelog_truncate(a.set, TABLET, 0, NULL), 0);
    assert_int_equal(atomic_load(&reader.manifest->refs), 1);
    tablet_state_close(&reader);
}

/* ---- repair ---- */

static void test_truncate(void **state)
{
    (void)state;
    assert_int_equal(changelog_truncate(a.set, TABLET, 25, NULL), 0);
    check(&a, 0, 24, 4);
    corrupt_pack(&a, 20);
    assert_int_equal(changelog_truncate(a.set, TABLET, 10, NULL), 0);
    load(&a, 14);
    check(&a, 0, 14, 3);
    flush(&a, 14, 6, BULK);
    trim(&a);
    assert_int_equal(changelog_truncate(a.set, TABLET, 10, NULL), TG_EXPIRED);
    assert_int_equal(changelog_truncate(a.set, TABLET, 0, NULL), 0);
    assert_int_equal(count_chunks(&a), 0);
    load(&a, 10);
    assert_int_equal(pack(&a, 10), 0);
    check(&a, 0, 10, 2);
}

/* Expects the first corrupt range of `to`, and asks `from` for it. */
static int heal(const struct replica *to, const struct replica *from, version_t after,
                version_t last)
{
    struct tablet_state target = state_of(to), source = state_of(from);
    struct changelog_cursor cursor;
    struct buf bytes = BUF_INIT;

    changelog_open(&cursor, &target, 0, UINT64_MAX);
    while (changelog_next(&cursor))
        continue;
    assert_int_equal(changelog_close(&cursor), TG_CORRUPT);
    assert_int_equal(cursor.after, after);
    assert_int_equal(cursor.corrupt_last, last);
    assert_int_equal(changelog_export(&source, after, last, &bytes), 0);
    int err = changelog_repair(to->set, TABLET, slice_of(bytes.data, bytes.len));
    buf_close(&bytes);
    tablet_state_close(&target);
    tablet_state_close(&source);
    return err;
}

static void test_replicas_repair_each_other(void **state)
{
    struct lmdb_txn txn;

    (void)state;
    load(&b, LAST);
    assert_int_equal(pack(&b, 8), 0);
    assert_int_equal(pack(&b, 16), 0);
    corrupt_pack(&b, 8);
    assert_int_equal(lmdb_txn_write(&a.fixture->store->meta, &txn), 0);
    pack_delete(a.fixture->store, &txn, TABLET, 0, 10, 20);
    assert_int_equal(lmdb_txn_commit(&txn), 0);
    assert_int_equal(heal(&b, &a, 0, 8), 0);
    assert_int_equal(heal(&a, &b, 10, 20), 0);
    check(&b, 0, LAST, 15);
    check(&a, 0, LAST, 10);
}

static int stage(void *data, const struct publish_bind *entry)
{
    return put(data, entry->version);
}

/* Copies a's changelog to b. */
static void receive(struct changelog_import *import)
{
    struct tablet_state source = state_of(&a);
    struct buf bytes = BUF_INIT;

    assert_int_equal(changelog_import_open(import, b.set, TABLET, FIXTURE_TABLE, source.manifest),
                     0);
    while (import->after < import->until) {
        assert_int_equal(changelog_export(&source, import->after, import->until, &bytes), 0);
        assert_int_equal(changelog_import_add(import, slice_of(bytes.data, bytes.len), stage, &b),
                         0);
        buf_close(&bytes);
    }
    tablet_state_close(&source);
}

static int commit(struct changelog_import *import)
{
    struct tablet_state source = state_of(&a);
    int err = changelog_import_commit(import, source.manifest);

    tablet_state_close(&source);
    changelog_import_close(import);
    return err;
}

static void clone_to_b(void)
{
    struct changelog_import import;

    receive(&import);
    assert_int_equal(commit(&import), 0);
}

static void test_import(void **state)
{
    (void)state;
    flush(&a, 34, 15, BULK);
    trim(&a);
    clone_to_b();
    check(&b, 15, 34, 4);

    /* Later versions and staged rowsets may count in a quorum. */
    load(&b, 38);
    assert_int_equal(put(&b, LAST), 0);
    flush(&a, 36, 36, BULK);
    clone_to_b();
    assert_int_equal(publish(&b, LAST, LAST), PUBLISH_BOUND);
    assert_int_equal(count_chunks(&b), 0);
    check(&b, 36, LAST, 3);
}

static void test_import_replaces_diverged_versions(void **state)
{
    (void)state;
    assert_int_equal(put(&b, 104), 0);
    assert_int_equal(publish(&b, 2, 104), PUBLISH_BOUND);
    load(&b, LAST);
    assert_int_equal(pack(&b, 10), 0);
    corrupt_pack(&a, 20);
    assert_int_equal(heal(&a, &b, 10, 20), TG_DIGEST);
    flush(&a, 30, 20, BULK);
    clone_to_b();
    check(&b, 20, 30, 3);
}

static void test_unfinished_import_leaves_nothing(void **state)
{
    struct changelog_import import;

    (void)state;
    load(&b, 30);
    assert_int_equal(pack(&b, 10), 0);
    size_t chunks = count_chunks(&b);
    receive(&import);
    assert_true(count_chunks(&b) > chunks);
    changelog_change_close(&import.change); /* a crash */
    buf_close(&import.spans);
    check(&b, 0, 30, 11);
    assert_int_equal(count_chunks(&b), chunks);

    receive(&import);
    assert_int_equal(rowset_drop_one(b.fixture->store, 24, TABLET, 24), 0);
    assert_int_equal(commit(&import), TG_NOT_FOUND);
    assert_int_equal(count_chunks(&b), chunks);

    receive(&import);
    assert_int_equal(rowset_drop_tablet(b.fixture->store, TABLET), 0);
    tablet_set_remove(b.set, TABLET);
    assert_int_equal(commit(&import), TG_STALE);
}

/* Without its checkpoint or one of its bulk versions, a tablet would return too few rows. */
static void test_incomplete_tablet_is_not_loaded(void **state)
{
    struct store_key key;

    (void)state;
    clone_to_b();
    for (int i = 0; i < 4; i++) {
        const struct store *store = b.fixture->store;

        if (i < 2)
            store_key_version(&key, TABLET, LATER_BULK);
        else
            store_key_tablet(&key, TABLET);
        load(&b, 32);
        damage(&b, i < 2 ? store->db_version : store->db_checkpoint, &key, i % 2 == 0);
        restart(&b);
        assert_int_equal(tablet_set_last(b.set, TABLET), 0);
        assert_int_equal(tablet_set_take_suspect(b.set), TABLET);
        clone_to_b();
        load(&b, 32);
        check(&b, 0, 32, 6);
    }
}

/* ---- batches ---- */

static version_t first_missing(const struct replica *r)
{
    version_t version;

    assert_int_equal(version_store_check(r->fixture->store, TABLET, &version), 0);
    return version;
}

static void corrupt_batch(version_t last)
{
    struct store_key key;

    store_key_version(&key, TABLET, last);
    damage(&a, a.fixture->store->db_version, &key, false);
}

static void test_versions_share_records(void **state)
{
    struct publish_rowset rowset;
    struct publish_wait wait;

    (void)state;
    /* Two are resident, and the others are 32 to 40. */
    assert_int_equal(count_records(&a, a.fixture->store->db_version), 4);
    assert_int_equal(put(&a, 42), 0);
    struct publish_bind binds[3] = {bind_of(42, 42, &rowset)};
    binds[1] = binds[2] = binds[0];
    binds[2].txn++;
    publish_and_wait(a.fixture, a.set, binds, 3, &wait);
    assert_memory_equal(wait.status, ((uint8_t[]){PUBLISH_BOUND, PUBLISH_BOUND, PUBLISH_LAGGING}),
                        3);
    check(&a, 0, 42, 11);
}

/* The batch has 34 to 40. */
static void test_corrupt_batch_is_bound_again_in_any_order(void **state)
{
    (void)state;
    corrupt_batch(LAST);
    for (const version_t *v = (version_t[]){40, 36, 38, 34, 0}; *v != 0; v++) {
        assert_in_range(first_missing(&a), 33, 34);
        assert_int_equal(publish(&a, *v, *v), PUBLISH_BOUND);
    }
    assert_int_equal(first_missing(&a), 0);
    check(&a, 0, LAST, 10);
}

static void test_truncation_within_corrupt_batch(void **state)
{
    (void)state;
    corrupt_batch(LAST);
    struct tablet_state before = state_of(&a);
    assert_int_equal(changelog_truncate(a.set, TABLET, 37, before.manifest), 0);
    tablet_state_close(&before);
    assert_int_equal(first_missing(&a), 33);
    for (version_t v = 34; v <= 36; v += 2)
        assert_int_equal(publish(&a, v, v), PUBLISH_BOUND);
    restart(&a); /* drops the rowsets of the versions that were removed */
    check(&a, 0, 36, 8);
}

static void test_packing_within_corrupt_batch(void **state)
{
    (void)state;
    corrupt_batch(LAST);
    assert_int_equal(pack(&a, 36), 0);
    for (version_t v = 38; v <= LAST; v += 2)
        assert_int_equal(publish(&a, v, v), PUBLISH_BOUND);
    restart(&a); /* drops the rowset that was packed */
    check(&a, 0, LAST, 8);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_pack),
        TEST(test_corrupt_rowset_is_not_packed),
        cmocka_unit_test_setup_teardown(test_crash_after_deleting_corrupt_record, setup, teardown),
        TEST(test_repeated_publish),
        TEST(test_trim_keeps_what_reads_need),
        TEST(test_trim_waits_for_readers_and_clones),
        TEST(test_abandoned_trim_keeps_no_runs),
        TEST(test_truncate),
        TEST(test_replicas_repair_each_other),
        TEST(test_import),
        TEST(test_import_replaces_diverged_versions),
        TEST(test_unfinished_import_leaves_nothing),
        TEST(test_incomplete_tablet_is_not_loaded),
        TEST(test_versions_share_records),
        TEST(test_corrupt_batch_is_bound_again_in_any_order),
        TEST(test_truncation_within_corrupt_batch),
        TEST(test_packing_within_corrupt_batch),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
