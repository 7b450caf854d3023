/* SPDX-License-Identifier: Apache-2.0 */
/* Writing rowsets in pieces, sealing them atomically and reading them back. */
#include "participant/storage/store/rowset_store.h"

#include <pthread.h>
#include <stdatomic.h>
#include <unistd.h>

#include "common/base/memory_budget.h"
#include "participant/storage/store/rowset_cache.h"
#include "participant/storage/store/store_internal.h"
#include "tests/lib/test_dir.h"
#include "tests/unit/participant/storage/store/store_fixture.h"

static const size_t sizes[] = {0, 1, 5000, 16384, 16385, 65520, 65521, 262128, 262129, 900000};
enum { SIZES = sizeof sizes / sizeof sizes[0] };

static void test_round_trip_all_sizes(void **state)
{
    struct fixture *fixture = *state;
    for (uint32_t i = 0; i < SIZES; i++) {
        assert_int_equal(fixture_put(fixture, 10, 100 + i, 1, sizes[i], 70001), 0);
        assert_int_equal(fixture_check(fixture, 1, 100 + i, sizes[i]), 0);
    }
}

static void test_sealed_rowsets_survive_restart(void **state)
{
    struct fixture *fixture = *state;
    for (uint32_t i = 0; i < SIZES; i++)
        assert_int_equal(fixture_put(fixture, 10, 100 + i, 1, sizes[i], 1 << 20), 0);
    fixture_reopen(fixture);
    for (uint32_t i = 0; i < SIZES; i++)
        assert_int_equal(fixture_check(fixture, 1, 100 + i, sizes[i]), 0);
}

static void test_unsealed_rowset_unreadable(void **state)
{
    struct fixture *fixture = *state;
    struct rowset_reader reader;
    assert_int_equal(fixture_send(fixture, 10, 1, 1, 0, slice_str("hello"), NULL), 0);
    assert_int_equal(rowset_reader_open(fixture->store, 1, 1, &reader), TG_NOT_FOUND);
    uint64_t rowsets;
    uint64_t bytes;
    rowset_store_open_count(fixture->store, &rowsets, &bytes);
    assert_int_equal(rowsets, 1);
    assert_int_equal(bytes, 5);
}

static void test_out_of_order_piece_is_stale(void **state)
{
    struct fixture *fixture = *state;
    struct slice five = slice_str("hello");
    assert_int_equal(fixture_send(fixture, 10, 1, 1, 5, five, NULL), TG_STALE);
    assert_int_equal(fixture_send(fixture, 10, 1, 1, 0, five, NULL), 0);
    assert_int_equal(fixture_send(fixture, 10, 1, 1, 6, five, NULL), TG_STALE);
    assert_int_equal(fixture_send(fixture, 10, 1, 1, 3, five, NULL), TG_STALE);
}

static void test_pieces_and_seals_idempotent(void **state)
{
    struct fixture *fixture = *state;
    struct buf content = BUF_INIT;
    struct rowset_meta meta;
    fixture_content(1, 300000, &content);
    struct slice all = slice_of(content.data, content.len);
    fixture_meta(&meta, 10, 1, 1, all);
    for (int i = 0; i < 3; i++)
        assert_int_equal(fixture_send(fixture, 10, 1, 1, 0, all, NULL), 0);
    for (int i = 0; i < 3; i++)
        assert_int_equal(fixture_send(fixture, 10, 1, 1, 0, all, &meta), 0);
    fixture_reopen(fixture);
    assert_int_equal(fixture_send(fixture, 10, 1, 1, 0, all, &meta), 0);
    assert_int_equal(fixture_check(fixture, 1, 1, 300000), 0);
    rowset_meta_close(&meta);
    buf_close(&content);
}

static void test_wrong_digest_or_length_rejected(void **state)
{
    struct fixture *fixture = *state;
    for (size_t len = 1000; len <= 300000; len += 299000) {
        struct buf content = BUF_INIT;
        struct rowset_meta meta;
        struct rowset_reader reader;
        rowset_id rowset = len;
        fixture_content(rowset, len, &content);
        struct slice all = slice_of(content.data, content.len);
        fixture_meta(&meta, 10, rowset, 1, all);
        content.data[len / 2] ^= 1;
        assert_int_equal(fixture_send(fixture, 10, rowset, 1, 0, all, &meta), TG_DIGEST);
        assert_int_equal(rowset_reader_open(fixture->store, 1, rowset, &reader), TG_NOT_FOUND);
        rowset_meta_close(&meta);

        /* One byte is missing. */
        content.data[len / 2] ^= 1;
        fixture_meta(&meta, 10, rowset + 1, 1, all);
        assert_int_equal(
            fixture_send(fixture, 10, rowset + 1, 1, 0, slice_of(all.data, all.len - 1), &meta),
            TG_DIGEST);
        assert_int_equal(rowset_reader_open(fixture->store, 1, rowset + 1, &reader), TG_NOT_FOUND);
        rowset_meta_close(&meta);
        buf_close(&content);
    }
}

static void test_conflicting_seal_rejected(void **state)
{
    struct fixture *fixture = *state;
    struct rowset_meta meta;
    assert_int_equal(fixture_put(fixture, 10, 1, 1, 1000, 1000), 0);
    fixture_meta(&meta, 10, 1, 1, slice_str("other"));
    assert_int_equal(fixture_send(fixture, 10, 1, 1, 0, slice_str("other"), &meta), TG_DIGEST);
    assert_int_equal(fixture_check(fixture, 1, 1, 1000), 0);
    rowset_meta_close(&meta);
}

static void test_seal_with_gaps_invalid(void **state)
{
    struct fixture *fixture = *state;
    struct rowset_meta meta;
    struct slice bytes = slice_str("hello");
    fixture_meta(&meta, 10, 1, 1, bytes);
    meta.blocks[0].len = 4;
    assert_int_equal(fixture_send(fixture, 10, 1, 1, 0, bytes, &meta), TG_INVALID);
    rowset_meta_close(&meta);
}

static void test_payload_must_match_pieces(void **state)
{
    struct fixture *fixture = *state;
    struct replicate_piece piece = {.tablet = 1, .len = 6};
    struct msg_replicate message = {
        .txn = 10, .rowset = 1, .table = FIXTURE_TABLE, .piece_count = 1, .pieces = &piece};
    assert_int_equal(rowset_store_replicate_wait(fixture->store, &message, slice_str("hello")),
                     TG_INVALID);
}

static void test_crash_leftovers_listed_and_stale(void **state)
{
    struct fixture *fixture = *state;
    struct buf content = BUF_INIT;
    struct rowset_meta meta;
    fixture_content(1, 600000, &content);
    struct slice all = slice_of(content.data, content.len);
    fixture_meta(&meta, 10, 1, 1, all);
    assert_int_equal(fixture_send(fixture, 10, 1, 1, 0, all, NULL), 0);
    fixture_reopen(fixture);

    txn_id txns[4];
    uint32_t count;
    assert_int_equal(rowset_drop_list(fixture->store, 0, txns, 4, &count), 0);
    assert_int_equal(count, 1);
    assert_int_equal(txns[0], 10);
    assert_int_equal(fixture_send(fixture, 10, 1, 1, 0, all, NULL), TG_STALE);
    assert_int_equal(fixture_send(fixture, 10, 1, 1, 0, slice_of(NULL, 0), &meta), TG_STALE);

    assert_int_equal(rowset_drop_txn(fixture->store, 10), 0);
    assert_int_equal(rowset_drop_list(fixture->store, 0, txns, 4, &count), 0);
    assert_int_equal(count, 0);
    rowset_meta_close(&meta);
    buf_close(&content);
}

static void test_dead_txn_rejected(void **state)
{
    struct fixture *fixture = *state;
    assert_int_equal(fixture_send(fixture, 10, 1, 1, 0, slice_str("hello"), NULL), 0);
    assert_int_equal(rowset_drop_txn(fixture->store, 10), 0);
    assert_int_equal(fixture_send(fixture, 10, 1, 1, 5, slice_str("hello"), NULL), TG_REFUSED);
    assert_int_equal(fixture_send(fixture, 10, 2, 1, 0, slice_str("hello"), NULL), TG_REFUSED);
    rowset_store_set_low_water(fixture->store, 20);
    assert_int_equal(fixture_send(fixture, 19, 3, 1, 0, slice_str("hello"), NULL), TG_REFUSED);
    assert_int_equal(fixture_send(fixture, 20, 3, 1, 0, slice_str("hello"), NULL), 0);
}

static void test_no_new_rowset_below_reserve(void **state)
{
    struct fixture *fixture = *state;
    fixture_close(fixture);
    fixture->options.disk_reserve_bytes = UINT64_MAX;
    fixture_open(fixture);
    assert_int_equal(fixture_send(fixture, 10, 1, 1, 0, slice_str("hello"), NULL), TG_NOSPACE);
}

static void test_corrupt_extent_detected(void **state)
{
    struct fixture *fixture = *state;
    struct buf content = BUF_INIT;
    fixture_content(5, 300000, &content);
    assert_int_equal(fixture_put(fixture, 10, 5, 1, 300000, 300000), 0);
    fixture_close(fixture);

    size_t len;
    char *file = test_dir_read(&fixture->dir, "blocks-256k/data.mdb", &len);
    char *found = memmem(file, len, content.data + 100000, 64);
    assert_non_null(found);
    *found ^= 0x10;
    test_dir_write(&fixture->dir, "blocks-256k/data.mdb", file, len);
    free(file);

    fixture_open(fixture);
    struct rowset_reader reader;
    assert_int_equal(rowset_reader_open(fixture->store, 1, 5, &reader), 0);
    assert_int_equal(rowset_reader_verify(&reader), TG_CORRUPT);
    rowset_reader_close(&reader);
    buf_close(&content);
}

static void test_corrupt_cache_entry_evicted(void **state)
{
    struct fixture *fixture = *state;
    struct rowset_reader reader;
    assert_int_equal(fixture_put(fixture, 10, 5, 1, 70, 70), 0);
    assert_int_equal(fixture_check(fixture, 1, 5, 70), 0);
    struct rowset_cached *cached = rowset_cache_find(fixture->store->cache, 1, 5);
    assert_non_null(cached);
    assert_true(cached->is_inline);
    cached->content.data[10] ^= 0x10;
    rowset_cached_release(cached);
    assert_int_equal(rowset_reader_open(fixture->store, 1, 5, &reader), 0);
    assert_int_equal(rowset_reader_verify(&reader), TG_CORRUPT);
    rowset_reader_close(&reader);

    assert_int_equal(rowset_reader_open_uncached(fixture->store, 1, 5, &reader), 0);
    assert_int_equal(rowset_reader_verify(&reader), 0);
    rowset_reader_close(&reader);
    assert_int_equal(fixture_check(fixture, 1, 5, 70), 0);
    /* An intact copy stays cached. */
    cached = rowset_cache_find(fixture->store->cache, 1, 5);
    assert_non_null(cached);
    assert_int_equal(rowset_reader_open_uncached(fixture->store, 1, 5, &reader), 0);
    rowset_reader_close(&reader);
    struct rowset_cached *still = rowset_cache_find(fixture->store->cache, 1, 5);
    assert_ptr_equal(still, cached);
    rowset_cached_release(still);
    rowset_cached_release(cached);
}

static void test_corrupt_metadata_detected(void **state)
{
    struct fixture *fixture = *state;
    assert_int_equal(fixture_put(fixture, 0x1122334455667788, 5, 1, 30000, 30000), 0);
    fixture_close(fixture);

    size_t len;
    char *file = test_dir_read(&fixture->dir, "meta/data.mdb", &len);
    /* The msgpack-encoded transaction id inside the metadata. */
    char *found = memmem(file, len, "\xcf\x11\x22\x33\x44\x55\x66\x77\x88", 9);
    assert_non_null(found);
    while (found != NULL) {
        found[8] ^= 1;
        found = memmem(file, len, "\xcf\x11\x22\x33\x44\x55\x66\x77\x88", 9);
    }
    test_dir_write(&fixture->dir, "meta/data.mdb", file, len);
    free(file);

    fixture_open(fixture);
    struct rowset_reader reader;
    assert_int_equal(rowset_reader_open(fixture->store, 1, 5, &reader), TG_CORRUPT);
}

/* With very many tablets, memory stays bounded at the cost of smaller extents. */
static void test_open_rowsets_memory_bounded(void **state)
{
    struct fixture *fixture = *state;
    enum { TABLETS = 400, LEN = 200000, TAILS_MAX = 48 * 1024 * 1024 };
    struct buf content = BUF_INIT;
    uint64_t rowsets;
    uint64_t bytes;
    fixture_content(1, LEN, &content);
    struct slice all = slice_of(content.data, content.len);
    for (tablet_id tablet = 1; tablet <= TABLETS; tablet++) {
        assert_int_equal(fixture_send(fixture, 10, 1, tablet, 0, all, NULL), 0);
        rowset_store_open_count(fixture->store, &rowsets, &bytes);
        assert_int_equal(rowsets, tablet);
        assert_true(bytes <= TAILS_MAX + TABLETS * (LEN % 65520));
    }
    for (tablet_id tablet = 1; tablet <= TABLETS; tablet++) {
        struct rowset_meta meta;
        fixture_meta(&meta, 10, 1, tablet, all);
        assert_int_equal(fixture_send(fixture, 10, 1, tablet, 0, slice_of(NULL, 0), &meta), 0);
        rowset_meta_close(&meta);
        if (tablet % 50 == 0)
            assert_int_equal(fixture_check(fixture, tablet, 1, LEN), 0);
    }
    rowset_store_open_count(fixture->store, &rowsets, &bytes);
    assert_int_equal(rowsets, 0);
    assert_int_equal(bytes, 0);
    buf_close(&content);
}

static void test_open_rowsets_are_limited_only_by_the_budget(void **state)
{
    struct fixture *fixture = *state;
    enum { LIMIT = 64 << 20, ROWSETS = LIMIT / 4 * 3 / 1024 };
    static struct memory_budget memory = {.limit = LIMIT};
    const struct slice piece = slice_str("x");
    uint64_t rowsets;
    uint64_t bytes;
    fixture->options.memory = &memory;
    fixture_reopen(fixture);
    for (uint64_t offset = 0; offset < 2;
         offset++) /* each is found again after the table has grown */
        for (tablet_id tablet = 1; tablet <= ROWSETS; tablet++)
            assert_int_equal(fixture_send(fixture, 10, 1, tablet, offset, piece, NULL), 0);
    assert_int_equal(atomic_load(&memory.used), ROWSETS * (1024 + 2));
    assert_int_equal(fixture_send(fixture, 11, 2, 1, 0, piece, NULL), TG_NOMEM);
    rowset_store_cancel(fixture->store, 10);
    assert_int_equal(fixture_send(fixture, 11, 2, 1, 0, piece, NULL), 0);
    rowset_store_open_count(fixture->store, &rowsets, &bytes);
    assert_int_equal(rowsets, 1);
}

/* A replica must accept rows while requests hold all memory, because they may wait for it. */
static void test_open_rowsets_are_charged_but_never_refused(void **state)
{
    struct fixture *fixture = *state;
    enum { TABLETS = 40, LEN = 200000, LIMIT = 16 << 20 };
    static struct memory_budget memory = {.limit = LIMIT, .used = LIMIT};
    struct buf content = BUF_INIT;
    uint64_t rowsets;
    uint64_t bytes;
    fixture->options.memory = &memory;
    fixture_reopen(fixture);
    fixture_content(1, LEN, &content);
    for (tablet_id tablet = 1; tablet <= TABLETS; tablet++)
        assert_int_equal(fixture_send(fixture, 10, 1, tablet, 0, buf_slice(&content), NULL), 0);
    rowset_store_open_count(fixture->store, &rowsets, &bytes);
    assert_in_range(bytes, LEN, LIMIT / 8);
    /* If the writer thread has not committed yet, all rows are still charged, with their rowsets. */
    enum { ROWSET_BYTES = 1024 };
    assert_in_range(atomic_load(&memory.used) - LIMIT, bytes, TABLETS * (LEN + ROWSET_BYTES));
    fixture_close(fixture);
    assert_int_equal(atomic_load(&memory.used), LIMIT);
    buf_close(&content);
}

static void test_seals_are_atomic(void **state)
{
    struct fixture *fixture = *state;
    struct rowset_meta metas[3];
    struct replicate_piece pieces[3];
    struct rowset_reader reader;
    struct msg_replicate message = {.txn = 10,
                                    .rowset = 1,
                                    .table = FIXTURE_TABLE,
                                    .piece_count = 3,
                                    .pieces = pieces,
                                    .seal_count = 3,
                                    .seals = metas};
    for (uint32_t i = 0; i < 3; i++) {
        pieces[i] = (struct replicate_piece){.tablet = i + 1, .len = 5};
        fixture_meta(&metas[i], 10, 1, i + 1, slice_str("hello"));
    }
    assert_int_equal(
        rowset_store_replicate_wait(fixture->store, &message, slice_str("hellohelloHELLO")),
        TG_DIGEST);
    for (tablet_id tablet = 1; tablet <= 3; tablet++)
        assert_int_equal(rowset_reader_open(fixture->store, tablet, 1, &reader), TG_NOT_FOUND);
    assert_int_equal(
        rowset_store_replicate_wait(fixture->store, &message, slice_str("hellohellohello")), 0);
    for (tablet_id tablet = 1; tablet <= 3; tablet++) {
        assert_int_equal(rowset_reader_open(fixture->store, tablet, 1, &reader), 0);
        assert_int_equal(rowset_reader_verify(&reader), 0);
        rowset_reader_close(&reader);
    }
    for (uint32_t i = 0; i < 3; i++)
        rowset_meta_close(&metas[i]);
}

/* Blocks the writer of a block environment. */
struct held_writer {
    struct store_work work; /* must be first */
    pthread_mutex_t gate;
    atomic_bool is_done;
};

static int held_apply(struct store_work *work, struct lmdb_txn *txn)
{
    struct held_writer *held = (struct held_writer *)work;
    (void)txn;
    pthread_mutex_lock(&held->gate);
    pthread_mutex_unlock(&held->gate);
    return 0;
}

static void held_done(struct store_work *work, int err)
{
    assert_int_equal(err, 0);
    atomic_store(&((struct held_writer *)work)->is_done, true);
}

static void on_sealed(void *data, int err)
{
    assert_int_equal(err, 0);
    atomic_store((atomic_bool *)data, true);
}

static int do_nothing(void *data, struct lmdb_txn *txn)
{
    (void)data;
    (void)txn;
    return 0;
}

/* A seal must not be acknowledged while its content is still queued. */
static void test_seal_waits_for_durable_content(void **state)
{
    struct fixture *fixture = *state;
    struct held_writer held = {.work = {.apply = held_apply, .done = held_done}};
    struct buf content = BUF_INIT;
    struct rowset_meta meta;
    atomic_bool told = false;
    fixture_content(1, 60000, &content);
    fixture_meta(&meta, 10, 1, 1, slice_of(content.data, content.len));
    pthread_mutex_init(&held.gate, NULL);
    pthread_mutex_lock(&held.gate);
    assert_int_equal(store_writer_submit(fixture->store->block_writer[BLOCKS_64K], &held.work), 0);
    struct replicate_piece piece = {.tablet = 1, .len = (uint32_t)content.len};
    struct msg_replicate message = {.sender = 1,
                                    .receiver = 2,
                                    .txn = 10,
                                    .rowset = 1,
                                    .table = FIXTURE_TABLE,
                                    .piece_count = 1,
                                    .pieces = &piece,
                                    .seal_count = 1,
                                    .seals = &meta};
    rowset_store_replicate(fixture->store, &message, slice_of(content.data, content.len), on_sealed,
                           &told);
    /* A seal that did not wait would complete before this work item. */
    for (int i = 0; i < 2; i++)
        assert_int_equal(store_writer_run(fixture->store->meta_writer, true, 0, do_nothing, NULL),
                         0);
    bool early = atomic_load(&told);
    pthread_mutex_unlock(&held.gate);
    while (!atomic_load(&told) || !atomic_load(&held.is_done))
        usleep(1000);
    assert_false(early);
    assert_int_equal(fixture_check(fixture, 1, 1, 60000), 0);
    pthread_mutex_destroy(&held.gate);
    rowset_meta_close(&meta);
    buf_close(&content);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, fixture_setup, fixture_teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_round_trip_all_sizes),
        TEST(test_sealed_rowsets_survive_restart),
        TEST(test_unsealed_rowset_unreadable),
        TEST(test_out_of_order_piece_is_stale),
        TEST(test_pieces_and_seals_idempotent),
        TEST(test_wrong_digest_or_length_rejected),
        TEST(test_conflicting_seal_rejected),
        TEST(test_seal_with_gaps_invalid),
        TEST(test_payload_must_match_pieces),
        TEST(test_crash_leftovers_listed_and_stale),
        TEST(test_dead_txn_rejected),
        TEST(test_no_new_rowset_below_reserve),
        TEST(test_corrupt_extent_detected),
        TEST(test_corrupt_cache_entry_evicted),
        TEST(test_corrupt_metadata_detected),
        TEST(test_open_rowsets_memory_bounded),
        TEST(test_open_rowsets_are_limited_only_by_the_budget),
        TEST(test_open_rowsets_are_charged_but_never_refused),
        TEST(test_seals_are_atomic),
        TEST(test_seal_waits_for_durable_content),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
