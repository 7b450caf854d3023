/* SPDX-License-Identifier: Apache-2.0 */
/* Filtered reads of replicas with different runs and indexes, checked against the list of all rows. */
#include "participant/storage/compact/compaction.h"
#include "participant/storage/index/index_build.h"
#include "participant/storage/index/tablet_scan.h"
#include "participant/storage/store/summary_store.h"
#include "tests/lib/rowset_maker.h"
#include "tests/lib/test_dir.h"
#include "tests/unit/participant/storage/compact/replica_world.h"

static uint32_t ids[] = {1, 2};
static struct index_def defs[] = {
    {.method = INDEX_BLOOM_FILTER, .terms = (char[]){"`2`"}, .column_count = 1, .columns = ids + 1},
    {.method = INDEX_MINMAX,
     .terms = (char[]){"cast(`2` as INT)"},
     .column_count = 1,
     .columns = ids + 1},
    {.method = INDEX_RECORD, .terms = (char[]){"`1`"}, .column_count = 1, .columns = ids}};

/* Keeps the first `count` indexes. Returns the number of summaries written. */
static uint64_t build(const struct replica *r, uint32_t count)
{
    struct index_build work = {
        .store = r->options.store, .tablets = r->options.tablets, .stop = &stop};
    const struct index_plan plan = {world.schema, {.count = count, .list = defs}};

    assert_int_equal(index_build_tablet(&work, TABLET, &plan, &(uint64_t){0}, NULL), 0);
    return work.written_blocks;
}

/* Reads the values in [low, high], where 0 is NULL. With `failover`, often resumes elsewhere. */
static struct read_stats check_values(version_t version, uint32_t low, uint32_t high, bool failover)
{
    static struct row expected[ROWS_MAX];
    char where[80] = "v IS NULL";
    struct msg_read_tablet read = {
        .tablet = TABLET,
        .version = version,
        .schema = world.schema,
        .column_count = 1,
        .columns = ids,
        .in_key_order = below(2) == 0,
        .condition = {.where = where, .indexes = {.count = 3, .list = defs}}};
    struct read_stats stats = {0};
    struct tablet_scan *scan = NULL;
    struct vector out, keys;
    uint32_t at = 0;

    if (low < high)
        snprintf(where, sizeof where, "CAST(v AS INT) BETWEEN %u AND %u", low, high);
    else if (low > 0)
        snprintf(where, sizeof where, "v = '%u'", low);
    vector_init(&out, world.schema.columns[0].type);
    vector_init(&keys, out.type);
    for (uint32_t i = 0, count = expected_rows(&read, 0, INT32_MAX, expected); i < count; i++)
        if (value_of(expected[i].index) >= low && value_of(expected[i].index) <= high)
            rowset_maker_append_key(&keys, expected[i].k);
    for (bool done = false; !done;) {
        const struct compactor_options *o = &world.replicas[failover ? below(REPLICAS) : 0].options;
        uint32_t rows, max = 1 + below(3 + (keys.rows - at) / 3);

        if (scan == NULL)
            assert_int_equal(tablet_scan_open(o->store, o->tablets, &read, &scan, NULL), 0);
        assert_int_equal(tablet_scan_next(scan, max, &out, NULL, &rows, NULL), 0);
        assert_true(rows <= max && at + rows <= keys.rows);
        for (uint32_t i = 0; i < rows; i++)
            assert_int_equal(vector_compare(&out, i, &keys, at++), 0);
        tablet_scan_take_stats(scan, &stats);
        done = tablet_scan_is_done(scan);
        if (done || (failover && below(2) == 0)) {
            buf_clear(&read.position);
            tablet_scan_position(scan, &read.position);
            tablet_scan_close(scan);
            scan = NULL;
        }
    }
    assert_int_equal(at, keys.rows);
    vector_close(&out);
    vector_close(&keys);
    buf_close(&read.position);
    return stats;
}

static void test_random_histories(void **state)
{
    for (unsigned seed = 0; seed < 5; seed++) {
        uint64_t skipped = 0;

        open_world(seed > 0, seed == 2, seed);
        if (seed >= 3)
            use_rules(seed == 4);
        load_keys(KEYS);
        for (int step = 0; step < 40; step++) {
            load_random(seed == 0 && step == 36);
            for (struct replica *r = first; r < first + REPLICAS; r++) {
                maintain_at_random(r);
                if (below(3) > 0)
                    build(r, 3);
            }
            for (uint32_t i = 0; i < 8; i++) {
                const struct row *row = &world.rows[below(world.row_count)];
                version_t version = row->version + below(3);
                uint32_t low = value_of(row->index);

                skipped += check_values(version < world.version ? version : world.version, low,
                                        low > 0 ? low + i % 2 * below(60) : 0, true)
                               .blocks_skipped;
            }
        }
        assert_true(skipped > 0);
        close_world(state);
    }
}

static void load_indexed(void)
{
    open_world(true, false, 1);
    local->block_rows = 100;
    load_keys(3000);
    assert_int_equal(flush(first), 0);
    assert_int_equal(build(first, 1), 30);
}

static void test_skipping_does_not_uncover_old_rows(void **state)
{
    (void)state;
    load_indexed();
    load_one(1001, false);
    load_one(2002, true);
    assert_int_equal(flush(first), 0);
    assert_int_equal(build(first, 1), 1);
    for (version_t version = 1; version <= 3; version++)
        for (uint32_t k = 1001; k <= 2002; k += 1001)
            assert_in_range(check_values(version, k + 1, k + 1, false).blocks_read, 1, 6);
}

static int corrupt_first_summary(void *data, struct lmdb_txn *txn)
{
    struct lmdb_cursor cursor;
    struct buf value = BUF_INIT;
    uint8_t key[STORE_KEY_MAX];

    (void)data;
    if (!lmdb_cursor_open(&cursor, txn, local->store->db_summary) || !lmdb_cursor_next(&cursor))
        return TG_NOT_FOUND;
    memcpy(key, cursor.key.data, sizeof key);
    buf_append(&value, cursor.value.data, cursor.value.len);
    memset(value.data + value.len / 2, 0, value.len / 2);
    lmdb_cursor_close(&cursor);
    lmdb_txn_put_buf(txn, local->store->db_summary, slice_of(key, sizeof key), &value);
    return txn->err;
}

static void test_corrupt_summary_is_ignored_and_rebuilt(void **state)
{
    (void)state;
    load_indexed();
    assert_int_equal(
        store_writer_run(local->store->meta_writer, true, 0, corrupt_first_summary, NULL), 0);
    for (uint32_t value = 1; value < 20; value++)
        check_values(1, value, value, false);
    assert_true(build(first, 1) > 0);
    assert_int_equal(build(first, 1), 0);
}

static void test_lagging_replica_refuses(void **state)
{
    struct tablet_scan *scan;

    (void)state;
    open_world(true, false, 1);
    load_keys(1);
    const struct msg_read_tablet read = {.tablet = TABLET,
                                         .version = 2,
                                         .required_version = 2,
                                         .schema = world.schema,
                                         .column_count = 1,
                                         .columns = ids,
                                         .condition.where = (char[]){"v = '1'"}};
    assert_int_equal(tablet_scan_open(local->store, local->tablets, &read, &scan, NULL), TG_BEHIND);
}

static uint32_t stored_groups(void)
{
    uint32_t count = 0;

    for (struct summary_group group = {0}; summary_store_next(local->store, &group);)
        count++;
    return count;
}

static void test_summaries_are_deleted(void **state)
{
    (void)state;
    load_indexed();
    struct index_build work = {.store = local->store, .tablets = local->tablets, .stop = &stop};
    build(first, 3);
    assert_int_equal(stored_groups(), 3);
    load_one(3000, false);
    assert_int_equal(flush(first), 0);
    assert_int_equal(merge_by(first, (struct merge_policy){.compact = 2}, false).count, 2);
    build(first, 2);
    assert_int_equal(index_build_sweep(&work), 0);
    assert_int_equal(stored_groups(), 2);
    tablet_set_remove(local->tablets, TABLET);
    assert_int_equal(index_build_sweep(&work), 0);
    assert_int_equal(stored_groups(), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random_histories),
        cmocka_unit_test_teardown(test_lagging_replica_refuses, close_world),
        cmocka_unit_test_teardown(test_skipping_does_not_uncover_old_rows, close_world),
        cmocka_unit_test_teardown(test_corrupt_summary_is_ignored_and_rebuilt, close_world),
        cmocka_unit_test_teardown(test_summaries_are_deleted, close_world),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
