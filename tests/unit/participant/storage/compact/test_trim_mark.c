/* SPDX-License-Identifier: Apache-2.0 */
/* Replicas return the same changes, whether from their changelogs or from their runs. */
#include "common/base/completion.h"
#include "participant/storage/compact/run_builder.h"
#include "participant/storage/store/rowset_reader.h"
#include "tests/lib/rowset_maker.h"
#include "tests/lib/test_dir.h"
#include "tests/unit/participant/storage/compact/replica_world.h"

static struct replica *const second = &world.replicas[1];

static void test_random_histories(void **state)
{
    for (unsigned seed = 0; seed < 6; seed++) {
        unsigned steps_with_mark = 0;

        open_world(false, seed % 2 == 1, seed);
        use_trim_marks();
        local->block_rows = 60;
        for (int step = 0; step < 30; step++) {
            load_random(seed >= 3 && step % 10 == 4);
            if (below(12) == 0)
                expire_at_random();
            if (seed > 0 && below(8) == 0)
                restore_at_random();
            if (below(6) == 0)
                world.clustered += below(world.version - world.clustered + 1);
            for (struct replica *r = first; r < first + REPLICAS; r++) {
                if (below(3) == 0)
                    adopt_mark(r);
                maintain_at_random(r);
            }
            version_t horizon = world.retention.horizon;
            version_t after = horizon + below(world.version - horizon + 1);
            int32_t k = (int32_t)below(KEYS);
            check_changes(horizon, world.version, k, k + 3);
            check_changes(after, after + below(world.version - after + 1), 0, INT32_MAX);
            steps_with_mark += manifest()->trim_mark > horizon;
        }
        assert_true(steps_with_mark > 0);
        check_local_scans();
        close_world(state);
    }
}

static bool is_stored(version_t version, rowset_id rowset)
{
    struct rowset_reader reader;
    int err = rowset_reader_open_version(local->store, TABLET, version, rowset, &reader);

    rowset_reader_close(&reader);
    return err == 0;
}

static void test_only_bulk_versions_stay_until_they_expire(void **state)
{
    (void)state;
    open_world(false, false, 1);
    load_keys(4000);
    load_bulk();
    load_keys(5);
    world.clustered = 3;
    adopt_mark(first);
    trim_to(first, 3);
    assert_true(merge(first, false, false).clusters);
    trim_to(first, 3);
    restart(first);
    assert_true(!is_stored(1, 1) && is_stored(2, 2) && !is_stored(3, 3));
    check_changes(0, 3, 0, INT32_MAX);
    expire(2, 0);
    assert_int_equal(adopt(first, &world.retention), 0);
    trim_to(first, 3);
    assert_false(is_stored(2, 2));
    check_changes(2, 3, 0, INT32_MAX);
}

/* Gives the first replica a run of the wrong rows: as many, but with other values. */
static void test_mark_does_not_pass_rows_that_runs_lack(void **state)
{
    (void)state;
    open_world(false, false, 1);
    load_keys(5);
    load_keys(5);
    struct compaction work = begin_work(first);
    const struct merge_input swapped[] = {{1, 2}, {2, 1}};
    struct manifest_edit edit = {.run = {.first = 1, .last = 2, .base = true}, .flushed = 2};
    const struct run_build build = {.store = local->store,
                                    .tablets = local->tablets,
                                    .tablet = TABLET,
                                    .inputs = swapped,
                                    .input_count = 2,
                                    .rows = 10,
                                    .retention = &world.retention,
                                    .top = UINT64_MAX,
                                    .block_rows = 4,
                                    .stop = &stop};
    assert_int_equal(run_build(&build, &edit, NULL), 0);
    assert_int_equal(version_map_chain(&work.state.map, 2, &edit.chain), 0);
    assert_int_equal(tablet_set_commit(local->tablets, &work.state, &edit), 0);
    run_release(&edit.run);
    tablet_state_close(&work.state);
    assert_int_equal(raise_trim_mark(first, 2), TG_DIGEST);
    assert_int_equal(manifest()->trim_mark, 0);
}

static void test_large_runs_and_trimmed_versions_stay_apart(void **state)
{
    struct run runs[3];
    struct manifest m = {.flushed = 30, .run_count = 3, .runs = runs};
    const struct tablet_state tablet = {.manifest = &m, .map.checkpoint.version = 30};
    const struct merge_policy policy = {.compact = 30};

    (void)state;
    for (uint32_t i = 0; i < 3; i++)
        runs[i] = (struct run){.first = 10 * i + 1,
                               .last = 10 * i + 10,
                               .base = i == 0,
                               .newest = {RUN_PART_ID_MIN + i, WORK_ROWS_MAX / 2, 1, NULL}};
    assert_int_equal(merge_plan_requested(&m, &policy).count, 3);
    assert_int_equal(m.trim_mark = trim_mark_next(&tablet, 30), 10);
    assert_int_equal(merge_plan_requested(&m, &policy).count, 2);
    runs[1].newest.rows = WORK_ROWS_MAX + 1;
    assert_int_equal(trim_mark_next(&tablet, 30), 0);
    m.retention.horizon = 20;
    assert_int_equal(trim_mark_next(&tablet, 25), 25);
    assert_int_equal(merge_plan_requested(&m, &policy).count, 3);
}

/* Reads each version with a cursor of its own, and returns the number of blocks read. */
static uint64_t blocks_of_pages(void)
{
    struct block_filter filter = {0};

    for (version_t v = 1; v <= world.version; v++) {
        const struct msg_read_tablet read = {.tablet = TABLET,
                                             .mode = READ_TABLET_CHANGES,
                                             .after = v - 1,
                                             .version = v,
                                             .schema = world.schema};
        struct tablet_cursor *cursor;
        uint32_t total = 0;

        assert_int_equal(tablet_cursor_open_filtered(local->store, local->tablets, &read, &filter,
                                                     false, &cursor, NULL),
                         0);
        for (uint32_t rows = 1; rows > 0; total += rows)
            assert_int_equal(tablet_cursor_next(cursor, 100, NULL, NULL, &rows, NULL), 0);
        assert_int_equal(total, 10);
        tablet_cursor_close(cursor);
    }
    return filter.read;
}

static void test_pages_share_a_scan(void **state)
{
    (void)state;
    open_world(false, false, 1);
    second->down = true;
    local->block_rows = 20;
    while (world.version < 40)
        load_keys(10);
    trim_to(first, 40);
    assert_int_equal(blocks_of_pages(), 20);
    assert_int_equal(blocks_of_pages(), 0);
    for (int i = 0; i < 13; i++)
        window_cache_age(tablet_set_windows(local->tablets));
    assert_int_equal(blocks_of_pages(), 20);
    use_trim_marks();
    for (int pass = 0; pass < 2; pass++) /* the windows no longer fit the cache */
        assert_in_range(blocks_of_pages(), 2 * 20, 16 * 20);
}

static bool stop_at_second_block(void *data, const struct rowset_meta *meta, uint32_t block)
{
    (void)meta;
    atomic_store((atomic_bool *)data, block > 0);
    return false;
}

static void test_scan_for_a_window_can_be_canceled(void **state)
{
    (void)state;
    open_world(false, false, 1);
    local->block_rows = 20;
    load_keys(400);
    trim_to(first, 1);
    atomic_bool canceled = false;
    struct block_filter filter = {
        .excludes = stop_at_second_block, .data = &canceled, .stop = &canceled};
    const struct msg_read_tablet read = {
        .tablet = TABLET, .mode = READ_TABLET_CHANGES, .version = 1, .schema = world.schema};
    struct tablet_cursor *cursor;
    uint32_t rows;
    assert_int_equal(tablet_cursor_open_filtered(local->store, local->tablets, &read, &filter,
                                                 false, &cursor, NULL),
                     0);
    int err = tablet_cursor_next(cursor, 1, NULL, NULL, &rows, NULL);
    tablet_cursor_close(cursor);
    assert_int_equal(err, TG_CANCELED);
    assert_int_equal(filter.read, 1);
    check_changes(0, 1, 0, INT32_MAX);
}

static void on_published(void *data, int err, struct msg_publish_reply *reply)
{
    msg_publish_reply_close(reply);
    completion_signal(data, err);
}

/* Without its runs, the replica would merge the rowsets of its whole changelog. */
static void test_difference_waits_for_rebuilt_runs(void **state)
{
    enum { LOADS = 260, LAST = LOADS + PUBLISH_BINDS_MAX };
    struct msg_publish empty = {.bind_count = PUBLISH_BINDS_MAX,
                                .binds = calloc(PUBLISH_BINDS_MAX, sizeof *empty.binds)};
    struct completion published = COMPLETION_INIT;
    struct tablet_cursor *cursor = NULL;
    struct tablet_state tablet;

    (void)state;
    open_world(false, false, 1);
    second->down = true;
    while (world.version < LOADS)
        load_keys(1);
    for (version_t v = LOADS + 1; v <= LAST; v++)
        empty.binds[v - LOADS - 1] = publish_bind_of(TABLET, v, v - 1, v, NULL);
    publish_apply(local->store, local->tablets, clock_system(), &empty, 0, on_published,
                  &published);
    assert_int_equal(completion_wait(&published), 0);
    tablet_set_note_visible(local->tablets, TABLET, LAST);
    while (manifest()->flushed < LAST)
        assert_int_equal(flush(first), 0);
    assert_int_equal(raise_trim_mark(first, 0), 0); /* packs */
    tablet_set_state(local->tablets, TABLET, &tablet);
    tablet_set_discard_runs(local->tablets, &tablet);
    tablet_state_close(&tablet);
    const struct msg_read_tablet read = {.tablet = TABLET,
                                         .version = LAST,
                                         .schema = world.schema,
                                         .in_key_order = true,
                                         .written_until = LAST,
                                         .only_added = true};
    int err = tablet_cursor_open(local->store, local->tablets, &read, &cursor, NULL);
    tablet_cursor_close(cursor);
    assert_int_equal(err, TG_BUSY);
}

/* Version 4 does not write the tablet, so the packed tail up to it ends below the required version. */
static void test_difference_across_truncate_while_runs_are_rebuilt(void **state)
{
    struct tablet_cursor *cursor = NULL;
    struct tablet_state tablet;

    (void)state;
    open_world(false, false, 1);
    second->down = true;
    load_keys(1);
    load_keys(1);
    publish(true, true);
    publish(false, true);
    load_keys(1);
    while (manifest()->flushed < 5)
        assert_int_equal(flush(first), 0);
    assert_int_equal(raise_trim_mark(first, 0), 0); /* packs */
    tablet_set_state(local->tablets, TABLET, &tablet);
    tablet_set_discard_runs(local->tablets, &tablet);
    tablet_state_close(&tablet);
    const struct msg_read_tablet read = {.tablet = TABLET,
                                         .version = 4,
                                         .required_version = 4,
                                         .schema = world.schema,
                                         .in_key_order = true,
                                         .written_until = 4,
                                         .only_added = true};
    int err = tablet_cursor_open(local->store, local->tablets, &read, &cursor, NULL);
    tablet_cursor_close(cursor);
    assert_int_equal(err, 0);
}

static void test_read_of_pending_first_version_delays_trimming(void **state)
{
    struct tablet_cursor *cursor;
    struct rowset_reader reader;
    struct tablet_state oldest = {0};

    (void)state;
    open_world(false, false, 1);
    load_keys(1);
    assert_int_equal(rowset_reader_open(local->store, TABLET, 1, &reader), 0);
    struct publish_rowset rowset = {1, reader.meta->digest};
    const struct publish_bind bind = publish_bind_of(TABLET, 1, 0, 1, &rowset);
    const struct msg_read_tablet read = {
        .tablet = TABLET, .version = 1, .required_version = 1, .schema = world.schema};
    rowset_reader_close(&reader);
    tablet_set_remove(local->tablets, TABLET); /* as before its first bind */
    pending_binds_set(tablet_set_pending(local->tablets), &bind, 1, 0);
    assert_int_equal(tablet_cursor_open(local->store, local->tablets, &read, &cursor, NULL), 0);
    assert_int_equal(tablet_set_append(local->tablets, &bind), 0);
    int err = tablet_set_oldest_state(local->tablets, TABLET, &oldest);
    tablet_state_close(&oldest);
    tablet_cursor_close(cursor);
    assert_int_equal(err, TG_BUSY);
}

static void test_version_larger_than_a_window(void **state)
{
    (void)state;
    open_world(false, false, 1);
    use_trim_marks();
    load_keys(300);
    load_keys(300);
    trim_to(first, 2);
    check_changes(0, 2, 0, INT32_MAX);
    check_read((struct msg_read_tablet){.mode = READ_TABLET_CHANGES, .version = 2}, 0, INT32_MAX,
               false);
}

static void test_requested_compaction_raises_the_mark(void **state)
{
    struct replica_order order = {.tablet = TABLET, .compact_action = 1, .trim_mark = 3};

    (void)state;
    open_world(false, false, 1);
    local->pack_versions = 256;
    for (int i = 0; i < 3; i++)
        load_keys(5);
    struct compactor *compactor = compactor_open(local);
    compactor_on_heartbeat_response(
        compactor, &(struct msg_heartbeat_reply){.orders = &order, .order_count = 1});
    for (bool done = false; !done; usleep(1000)) {
        struct msg_heartbeat heartbeat = {.tablets = &order.tablet, .tablet_count = 1};

        compactor_report(compactor, &heartbeat);
        done = heartbeat.reports[0].compact_action == 1;
        heartbeat.tablets = NULL;
        heartbeat.tablet_count = 0;
        msg_heartbeat_close(&heartbeat);
    }
    compactor_close(compactor);
    assert_int_equal(manifest()->trim_mark, 3);
    check_changes(0, 3, 0, INT32_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random_histories),
        cmocka_unit_test_teardown(test_only_bulk_versions_stay_until_they_expire, close_world),
        cmocka_unit_test_teardown(test_mark_does_not_pass_rows_that_runs_lack, close_world),
        cmocka_unit_test(test_large_runs_and_trimmed_versions_stay_apart),
        cmocka_unit_test_teardown(test_pages_share_a_scan, close_world),
        cmocka_unit_test_teardown(test_difference_waits_for_rebuilt_runs, close_world),
        cmocka_unit_test_teardown(test_difference_across_truncate_while_runs_are_rebuilt,
                                  close_world),
        cmocka_unit_test_teardown(test_read_of_pending_first_version_delays_trimming, close_world),
        cmocka_unit_test_teardown(test_scan_for_a_window_can_be_canceled, close_world),
        cmocka_unit_test_teardown(test_version_larger_than_a_window, close_world),
        cmocka_unit_test_teardown(test_requested_compaction_raises_the_mark, close_world),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
