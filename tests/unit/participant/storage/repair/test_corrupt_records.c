/* SPDX-License-Identifier: Apache-2.0 */
/* Flips bits in a tablet's records. The store must open, other tablets must be unaffected, reads
 * must return correct data or an error, and a repair must restore everything. */
#include "participant/storage/repair/scrubber.h"
#include "tests/lib/test_dir.h"
#include "tests/unit/participant/storage/repair/clone_fixture.h"

#include <unistd.h>

enum { VERSIONS = 4, CORRUPT = 3, OTHER = 6, PENDING = 50, WAIT_MS = 20000 };

/* A record's key and its new value. */
struct record {
    MDB_dbi database;
    struct store_key key;
    struct buf bytes; /* empty: delete the record */
    const char *what;
};

static int read_record(void *data, struct lmdb_txn *txn)
{
    struct record *record = data;
    struct slice bytes;

    buf_clear(&record->bytes);
    if (lmdb_txn_get(txn, record->database, store_key_slice(&record->key), &bytes))
        buf_append(&record->bytes, bytes.data, bytes.len);
    return txn->err;
}

static int write_record(void *data, struct lmdb_txn *txn)
{
    const struct record *record = data;

    if (record->bytes.len == 0)
        lmdb_txn_delete(txn, record->database, store_key_slice(&record->key));
    else
        lmdb_txn_put(txn, record->database, store_key_slice(&record->key),
                     slice_of(record->bytes.data, record->bytes.len));
    return txn->err;
}

static void on_disk(struct pair *pair, int (*apply)(void *, struct lmdb_txn *),
                    struct record *record)
{
    assert_int_equal(store_writer_run(pair->here->store->meta_writer, true, 100, apply, record), 0);
}

static void flip(struct pair *pair, struct record *record, size_t bit)
{
    record->bytes.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
    on_disk(pair, write_record, record);
}

/* The three record types of bound versions. Staged records are tested separately. */
static void find_records(struct pair *pair, struct record *records)
{
    struct store *store = pair->here->store;

    records[0] = (struct record){.database = store->db_tablet, .what = "tablet"};
    records[1] = (struct record){.database = store->db_version, .what = "version"};
    records[2] = (struct record){.database = store->db_rowset, .what = "rowset"};
    store_key_tablet(&records[0].key, TABLET);
    store_key_version(&records[1].key, TABLET, CORRUPT);
    store_key_rowset(&records[2].key, TABLET, CORRUPT);
    for (unsigned i = 0; i < 3; i++)
        on_disk(pair, read_record, &records[i]);
}

static void fill(struct pair *pair)
{
    struct publish_wait wait;
    struct publish_rowset rowset = {.rowset = 1, .digest = fixture_digest(1, SMALL)};
    struct publish_bind bind = publish_bind_of(OTHER, 1, 0, TXN, &rowset);

    for (version_t v = 1; v <= VERSIONS; v++) {
        add_version(pair->there, pair->there_set, v, SMALL);
        add_version(pair->here, pair->here_set, v, SMALL);
    }
    assert_int_equal(fixture_put(pair->here, TXN, 1, OTHER, SMALL, SMALL), 0);
    publish_and_wait(pair->here, pair->here_set, &bind, 1, &wait);
    assert_int_equal(wait.status[0], PUBLISH_BOUND);
}

static void reopen_set(struct pair *pair)
{
    tablet_set_close(pair->here_set);
    assert_int_equal(tablet_set_open(pair->here->store, &pair->here_set), 0);
}

/* Checks that the visible versions are a prefix of the real ones, and returns its length. */
static version_t check_visible(struct pair *pair)
{
    struct version_map here;
    struct version_map there;
    struct digest one;
    struct digest other;

    tablet_set_snapshot(pair->here_set, TABLET, &here);
    tablet_set_snapshot(pair->there_set, TABLET, &there);
    version_t last = version_map_last(&here);
    assert_int_equal(version_map_chain(&here, last, &one), 0);
    assert_int_equal(version_map_chain(&there, last, &other), 0);
    assert_true(digest_equal(&one, &other));
    version_map_close(&here);
    version_map_close(&there);
    assert_int_equal(tablet_set_last(pair->here_set, OTHER), 1);
    return last;
}

static void test_bit_flips_never_return_wrong_data(void **state)
{
    struct pair *pair = *state;
    struct record records[3];

    fill(pair);
    find_records(pair, records);
    for (unsigned i = 0; i < 3; i++) {
        for (size_t bit = 0; bit < records[i].bytes.len * 8 && (i < 2 || bit < 48 * 8); bit++) {
            struct rowset_reader reader;

            flip(pair, &records[i], bit);
            reopen_set(pair);
            assert_int_equal(check_visible(pair), i == 1 ? CORRUPT - 1 : VERSIONS);
            if (i == 2)
                assert_int_equal(
                    rowset_reader_open_uncached(pair->here->store, TABLET, CORRUPT, &reader),
                    TG_CORRUPT);
            else
                assert_int_equal(tablet_set_take_suspect(pair->here_set), TABLET);
            flip(pair, &records[i], bit);
        }
        buf_close(&records[i].bytes);
    }
}

/* Returns the corrupt version that would be reported to the leader. */
static version_t corruption(struct pair *pair)
{
    struct corrupt_version *list;
    uint32_t count = 0;
    uint64_t until = clock_monotonic_ms(clock_system()) + WAIT_MS;

    while (count == 0) {
        assert_true(clock_monotonic_ms(clock_system()) < until);
        usleep(1000);
        assert_int_equal(corruption_list_copy(&pair->corruption, &list, &count), 0);
        if (count == 0)
            free(list);
    }
    version_t version = list[0].version;
    assert_int_equal(list[0].tablet, TABLET);
    free(list);
    corruption_list_remove(&pair->corruption, TABLET, 1);
    return version;
}

static version_t scrub(struct pair *pair)
{
    struct scrubber_options options = {.store = pair->here->store,
                                       .tablets = pair->here_set,
                                       .corruption = &pair->corruption,
                                       .clock = clock_system(),
                                       .interval_ms = 1};
    struct scrubber *scrubber;

    scrubber = scrubber_open(&options);
    version_t version = corruption(pair);
    scrubber_close(scrubber);
    return version;
}

/* Restarts the store and verifies suspect tablets as the cloner would. */
static version_t start(struct pair *pair)
{
    struct cloner_options options = {.store = pair->here->store,
                                     .tablets = pair->here_set,
                                     .corruption = &pair->corruption,
                                     .clock = clock_system(),
                                     .calls = pair->calls};
    struct cloner *cloner;

    reopen_set(pair);
    options.tablets = pair->here_set;
    cloner = cloner_open(&options);
    version_t version = corruption(pair);
    cloner_close(cloner);
    return version;
}

static void assert_intact(struct pair *pair)
{
    version_t lacks;

    is_equal(pair);
    assert_int_equal(version_store_check(pair->here->store, TABLET, &lacks), 0);
    assert_int_equal(lacks, 0);
    restart_here(pair);
    is_equal(pair);
    assert_int_equal(tablet_set_take_suspect(pair->here_set), 0);
    for (version_t v = 1; v <= VERSIONS; v++) {
        struct digest expected = fixture_digest(v, SMALL);
        struct rowset_reader reader;

        assert_int_equal(rowset_reader_open_version(pair->here->store, TABLET, v, v, &reader), 0);
        assert_true(digest_equal(&reader.meta->digest, &expected));
        assert_int_equal(rowset_reader_verify(&reader), 0);
        rowset_reader_close(&reader);
    }
}

/* Whether corruption is found at run time or at startup, and whether or not the source is healthy,
 * the repair fetches only rowsets whose metadata is corrupt. */
static void test_corruption_found_and_repaired(void **state)
{
    struct pair *pair = *state;
    struct record records[3];
    version_t bound;

    fill(pair);
    for (unsigned i = 0; i < 10; i++) {
        find_records(pair, records);
        struct record *record = &records[i / 4];

        pair->untrusted = i % 2 == 1;
        flip(pair, record, 77);
        version_t lacks = i % 4 < 2 ? scrub(pair) : start(pair);
        assert_int_equal(lacks, i / 4 == 0 ? 1 : CORRUPT);
        pair->reads = 0;
        assert_int_equal(run(pair, lacks, &bound), 0);
        assert_int_equal(bound, VERSIONS);
        assert_int_equal(pair->reads, i / 4 < 2 ? 0 : 1);
        assert_intact(pair);
        for (unsigned k = 0; k < 3; k++)
            buf_close(&records[k].bytes);
    }
}

/* A clone binds its versions in one transaction, so they share a record. */
static void test_corrupt_batch_found_and_repaired(void **state)
{
    version_t bound;

    for (unsigned i = 0; i < 2; i++) {
        teardown(state);
        setup(state);
        struct pair *pair = *state;
        struct record record = {.database = pair->here->store->db_version};

        fixture_start_intent_log(pair->here);
        for (version_t v = 1; v <= VERSIONS; v++)
            add_version(pair->there, pair->there_set, v, SMALL);
        assert_int_equal(run(pair, 0, &bound), 0);
        store_key_version(&record.key, TABLET, VERSIONS);
        on_disk(pair, read_record, &record);
        flip(pair, &record, 77);
        assert_int_equal(i == 0 ? scrub(pair) : start(pair), 1);
        pair->untrusted = true; /* so it cannot take a snapshot */
        pair->reads = 0;
        assert_int_equal(run(pair, 1, &bound), 0);
        assert_int_equal(pair->reads, 0);
        assert_intact(pair);
        buf_close(&record.bytes);
    }
}

/* No intact record describes the version. */
static void test_all_records_of_version_corrupt(void **state)
{
    struct pair *pair = *state;
    struct record records[3];
    version_t bound;

    fill(pair);
    for (unsigned i = 0; i < 2; i++) {
        find_records(pair, records);
        for (unsigned k = 0; k < 3; k++)
            flip(pair, &records[k], 77);
        version_t lacks = i == 0 ? scrub(pair) : start(pair);
        assert_int_equal(lacks, CORRUPT);
        assert_int_equal(run(pair, lacks, &bound), 0);
        assert_int_equal(bound, VERSIONS);
        assert_intact(pair);
        for (unsigned k = 0; k < 3; k++)
            buf_close(&records[k].bytes);
    }
}

/* Without another replica, records are rebuilt from memory or from other records. */
static void test_single_replica_repairs_itself(void **state)
{
    struct pair *pair = *state;
    struct record records[3];
    version_t bound;

    fill(pair);
    pair->self = true;
    for (unsigned i = 0; i < 2; i++) {
        find_records(pair, records);
        flip(pair, &records[i], 77);
        assert_int_equal(run(pair, scrub(pair), &bound), 0);
        assert_int_equal(bound, VERSIONS);
        assert_intact(pair);
        for (unsigned k = 0; k < 3; k++)
            buf_close(&records[k].bytes);
    }
    /* After a restart the version is unrecoverable. Earlier ones are kept; nothing is deleted. */
    find_records(pair, records);
    flip(pair, &records[1], 77);
    assert_int_equal(run(pair, start(pair), &bound), TG_CORRUPT);
    assert_int_equal(bound, CORRUPT - 1);
    for (version_t v = 1; v <= VERSIONS; v++)
        assert_int_equal(fixture_check(pair->here, TABLET, v, SMALL), 0);
    /* The version is declared lost, and new versions follow the remaining ones. */
    struct version_map map;
    tablet_set_snapshot(pair->here_set, TABLET, &map);
    assert_int_equal(version_map_chain(&map, UINT64_MAX, &pair->chain), 0);
    version_map_close(&map);
    pair->chain_known = true;
    pair->missed = CORRUPT - 1;
    pair->prove = VERSIONS;
    assert_int_equal(run(pair, 0, &bound), 0);
    assert_int_equal(fixture_check(pair->here, TABLET, CORRUPT, SMALL), TG_NOT_FOUND);
    assert_int_equal(fixture_check(pair->here, TABLET, CORRUPT - 1, SMALL), 0);
    add_version(pair->here, pair->here_set, VERSIONS + 1, SMALL);
    restart_here(pair);
    assert_int_equal(tablet_set_last(pair->here_set, TABLET), VERSIONS + 1);
    for (unsigned k = 0; k < 3; k++)
        buf_close(&records[k].bytes);
}

/* Binding cannot repair a record that is missing or has the wrong key. */
static void test_missing_record_recloned(void **state)
{
    struct record records[3];
    version_t bound;

    for (unsigned i = 0; i < 4; i++) {
        teardown(state); /* a snapshot packs the records */
        setup(state);
        struct pair *pair = *state;
        fill(pair);
        find_records(pair, records);
        struct buf bytes = records[1].bytes;

        records[1].bytes = (struct buf)BUF_INIT;
        on_disk(pair, write_record, &records[1]);
        records[1].bytes = bytes;
        store_key_version(&records[1].key, TABLET, 9);
        if (i % 2 == 1)
            on_disk(pair, write_record, &records[1]);
        version_t lacks = i < 2 ? scrub(pair) : start(pair);
        assert_int_equal(lacks, CORRUPT);
        pair->untrusted = true;
        assert_int_not_equal(run(pair, lacks, &bound), 0);
        assert_int_equal(fixture_check(pair->here, TABLET, VERSIONS, SMALL), 0);
        pair->untrusted = false;
        pair->lag = 1; /* the source may be incomplete too */
        assert_int_equal(run(pair, lacks, &bound), TG_BEHIND);
        assert_int_equal(fixture_check(pair->here, TABLET, VERSIONS, SMALL), 0);
        pair->lag = 0;
        assert_int_equal(run(pair, lacks, &bound), 0);
        assert_int_equal(bound, VERSIONS);
        assert_int_equal(fixture_check(pair->here, TABLET, CORRUPT, SMALL), TG_NOT_FOUND);
        assert_intact(pair);
        for (unsigned k = 0; k < 3; k++)
            buf_close(&records[k].bytes);
    }
}

/* The rowset record substitutes for a corrupt staged record, which is dropped by its key. */
static void test_staged_record_bit_flips(void **state)
{
    struct pair *pair = *state;
    struct record record = {.database = pair->here->store->db_staged};
    struct publish_wait wait;
    txn_id txns[8];
    uint32_t count;

    fill(pair);
    for (size_t bit = 0; bit < 48 * 8; bit++) {
        rowset_id id = PENDING + bit;
        version_t last = tablet_set_last(pair->here_set, TABLET);
        struct publish_rowset rowset = {.rowset = id, .digest = fixture_digest(id, SMALL)};
        struct publish_bind bind = publish_bind_of(TABLET, last + 1, last, TXN + id, &rowset);

        assert_int_equal(fixture_put(pair->here, TXN + id, id, TABLET, SMALL, SMALL), 0);
        store_key_staged(&record.key, TXN + id, id, TABLET);
        on_disk(pair, read_record, &record);
        assert_int_equal(record.bytes.len, 48);
        flip(pair, &record, bit);
        rowset.digest.bytes[3] ^= 1;
        publish_and_wait(pair->here, pair->here_set, &bind, 1, &wait);
        assert_int_equal(wait.status[0], PUBLISH_DIGEST);
        rowset.digest.bytes[3] ^= 1;
        if (bit % 2 == 0) {
            assert_int_equal(rowset_drop_txn(pair->here->store, TXN + id), 0);
            assert_int_equal(fixture_check(pair->here, TABLET, id, SMALL), TG_NOT_FOUND);
        } else {
            publish_and_wait(pair->here, pair->here_set, &bind, 1, &wait);
            assert_int_equal(wait.status[0], PUBLISH_BOUND);
            assert_int_equal(fixture_check(pair->here, TABLET, id, SMALL), 0);
        }
        assert_int_equal(rowset_drop_list(pair->here->store, 0, txns, 8, &count), 0);
        assert_int_equal(count, 0);
    }
    buf_close(&record.bytes);
}

/* The key points to a rowset bound by another transaction, which must be kept. */
static void test_misplaced_staged_record_drops_nothing(void **state)
{
    struct pair *pair = *state;
    struct record record = {.database = pair->here->store->db_staged};
    txn_id txns[8];
    uint32_t count;

    fill(pair);
    assert_int_equal(fixture_put(pair->here, TXN + PENDING, PENDING, TABLET, SMALL, SMALL), 0);
    store_key_staged(&record.key, TXN + PENDING, PENDING, TABLET);
    on_disk(pair, read_record, &record);
    store_key_staged(&record.key, TXN + PENDING, 1, TABLET);
    on_disk(pair, write_record, &record);
    assert_int_equal(rowset_drop_txn(pair->here->store, TXN + PENDING), 0);
    assert_int_equal(fixture_check(pair->here, TABLET, PENDING, SMALL), TG_NOT_FOUND);
    assert_int_equal(fixture_check(pair->here, TABLET, 1, SMALL), 0);
    assert_int_equal(rowset_drop_list(pair->here->store, 0, txns, 8, &count), 0);
    assert_int_equal(count, 0);
    buf_close(&record.bytes);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_bit_flips_never_return_wrong_data),
        TEST(test_corruption_found_and_repaired),
        TEST(test_corrupt_batch_found_and_repaired),
        TEST(test_all_records_of_version_corrupt),
        TEST(test_single_replica_repairs_itself),
        TEST(test_missing_record_recloned),
        TEST(test_staged_record_bit_flips),
        TEST(test_misplaced_staged_record_drops_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
