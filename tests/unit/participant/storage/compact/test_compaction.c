/* SPDX-License-Identifier: Apache-2.0 */
/* Compares two replicas, compacted differently, with a list of all rows ever loaded. */
#include "participant/storage/compact/history_hash.h"
#include "participant/storage/repair/scrubber.h"
#include "tests/lib/rowset_maker.h"
#include "tests/lib/test_dir.h"
#include "tests/unit/participant/storage/compact/replica_world.h"

/* ---- tests ---- */

/* Sometimes adds a version that rewrites most keys of a UNIQUE world, and so may start a base. */
static void reload_at_random(void)
{
    if (world.schema.key_model == KEY_DUPLICATE || below(5) != 0)
        return;
    uint32_t count = KEYS - below(2) * below(KEYS / 3);

    for (uint32_t k = KEYS - count; k < KEYS; k++)
        add_row((int32_t)k, below(8) == 0);
    stage(count, count);
    publish(false, true);
}

static void test_random_histories(void **state)
{
    unsigned frozen = 0, replaced = 0;

    for (unsigned seed = 0; seed < 6; seed++) {
        bool unique = seed % 2 == 0;

        open_world(unique, seed % 3 == 1, seed);
        if (seed % 3 == 2)
            world.schema.columns[0].type.kind = TYPE_BIGINT;
        for (int step = 0; step < 80; step++) {
            load_random(!unique && (step == 68 || step == 73 || step == 74));
            reload_at_random();
            for (struct replica *r = first; r < first + REPLICAS; r++) {
                limit_flushes_at_random(r);
                if (below(r == first ? 2 : 7) == 0)
                    assert_int_equal(flush(r), 0);
                if (below(3) == 0) {
                    struct merge_plan plan = merge(r, below(3) == 0, below(3) == 0);

                    frozen += plan.frozen;
                    replaced += plan.may_freeze;
                }
                if (below(25) == 0)
                    restart(r);
            }
            if (below(5) == 0)
                assert_no_garbage();
            check_all_modes(world.version);
            check_all_modes(below(world.version));
            for (int i = 0; i < REPLICAS; i++)
                assert_int_equal(tablet_set_run_stats(world.replicas[i].options.tablets).discards,
                                 0);
        }
        assert_true(manifest()->span_count > 0);
        uint64_t bytes = manifest_bytes(manifest());
        restart(first);
        assert_true(bytes > 0 && tablet_set_run_stats(local->tablets).bytes == bytes);
        for (version_t v = 0; v <= world.version; v++)
            check_all_modes(v);
        close_world(state);
    }
    assert_true(frozen > 0 && replaced > 0);
}

/* A run with blocks of several windows, a bulk version, another run, and a tail with key filters. */
static void test_gets_across_all_kinds_of_input(void **state)
{
    (void)state;
    open_world(true, false, 1);
    local->block_rows = 1000;
    for (int32_t version = 1; version <= 7; version++) {
        uint32_t count = 0;

        for (int32_t k = 0; k < 900; k += version, count++)
            add_row(k, below(5) == 0);
        stage(count, count);
        publish(false, true);
        first->flush_bytes = version == 4 ? 400 : UINT64_MAX;
        if (version >= 3 && version <= 5)
            assert_int_equal(flush(first), 0);
    }
    assert_true(manifest()->run_count == 3 && manifest()->runs[1].bulk);
    for (struct msg_read_tablet read = {.version = 1}; read.version <= 7; read.version++) {
        for (int32_t k = 0; k <= 900; k += read.version == 7 ? 1 : 11)
            check_read(read, k, k + 1, false);
        check_read(read, 500, 850, false);
    }
}

/* GreptimeTeam/greptimedb#9146: merging made old rows look newer than a delete and an update. */
static void test_merge_does_not_revive_old_rows(void **state)
{
    const struct merge_plan plans[] = {
        {.first = 0, .count = 2}, {.first = 1, .count = 2}, {.first = 0, .count = 3}};

    for (int i = 0; i < 3; i++) {
        open_world(true, false, 1);
        load_keys(2);
        assert_int_equal(flush(first), 0);
        add_row(0, true);
        add_row(1, false);
        stage(2, 2);
        publish(false, true);
        assert_int_equal(flush(first), 0);
        add_row(2, false);
        stage(1, 1);
        publish(false, true);
        assert_int_equal(flush(first), 0);
        struct compaction work = begin_work(first);
        assert_int_equal(compaction_merge(&work, plans[i]), 0);
        tablet_state_close(&work.state);
        /* Only the runs can serve these reads. */
        for (rowset_id id = 1; id <= 3; id++)
            assert_int_equal(rowset_drop_one(local->store, id, TABLET, id), 0);
        check_local_scans();
        close_world(state);
    }
}

static void test_only_visible_versions_are_flushed(void **state)
{
    (void)state;
    open_world(true, false, 1);
    load_keys(3);
    add_row(1, false);
    stage(1, 1);
    publish(false, false);
    assert_int_equal(flush(first), 0);
    assert_int_equal(manifest()->flushed, 1);
}

static void test_bulk_versions_are_not_copied(void **state)
{
    (void)state;
    open_world(false, false, 1);
    for (int i = 0; i < 3; i++) {
        load_keys(BULK_ROWS);
        assert_int_equal(flush(first), 0);
    }
    assert_int_equal(manifest()->flushed, 3);
    assert_int_equal(manifest()->span_count, 1);
    assert_int_equal(stored_parts(), 0);
}

static void test_every_version_needs_few_rows_and_runs(void **state)
{
    (void)state;
    open_world(true, false, 1);
    for (int i = 0; i < 100; i++) {
        load_keys(i == 0 ? 40 : 10);
        assert_int_equal(flush(first), 0);
        while (merge(first, false, false).count > 0)
            continue;
    }
    uint64_t rows = 0, runs = 0;
    for (uint32_t i = 0; i < manifest()->run_count; i++) {
        const struct run *run = &manifest()->runs[i];

        rows = (run->base ? 0 : rows) + run->newest.rows;
        runs = (run->base ? 0 : runs) + 1;
        assert_true(rows + run->history.rows <= 6 * 40 && runs <= 4);
    }
}

static uint64_t blocks_of_scan(version_t version)
{
    const struct msg_read_tablet read = {
        .tablet = TABLET, .version = version, .schema = world.schema};
    struct block_filter filter = {0};
    struct tablet_cursor *cursor;

    assert_int_equal(tablet_cursor_open_filtered(local->store, local->tablets, &read, &filter,
                                                 false, &cursor, NULL),
                     0);
    for (uint32_t rows = 1; rows > 0;)
        assert_int_equal(tablet_cursor_next(cursor, 100, NULL, NULL, &rows, NULL), 0);
    tablet_cursor_close(cursor);
    return filter.read;
}

/* Flushes the whole tail before it merges, as after a burst. Returns the rows that the runs then have. */
static uint64_t settle(struct merge_policy policy)
{
    uint64_t rows = 0;

    while (manifest()->flushed < world.version)
        assert_int_equal(flush(first), 0);
    while (merge_by(first, policy, false).count > 0)
        continue;
    for (uint32_t i = 0; i < manifest()->run_count; i++)
        rows += manifest()->runs[i].newest.rows + manifest()->runs[i].history.rows;
    return rows;
}

static void test_past_versions_read_few_blocks(void **state)
{
    enum { TABLE_KEYS = 400, BLOCKS = 40, VERSIONS = 20 };
    static const struct {
        uint32_t rows, burst; /* of a version; versions between compactions */
        bool idle, requested;
        uint32_t read_percent, stored_percent; /* of the table's blocks; of the loaded rows */
    } cases[] = {{400, VERSIONS, false, false, 100, 100}, {400, 1, false, false, 100, 100},
                 {320, VERSIONS, false, true, 100, 125},  {200, VERSIONS, false, false, 350, 140},
                 {80, VERSIONS, false, true, 350, 140},   {80, 1, false, false, 350, 140},
                 {80, 1, true, false, 350, 140}};

    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        uint64_t stored = 0;

        open_world(true, false, i);
        world.replicas[1].down = true;
        local->merge_runs = 4;
        local->block_rows = TABLE_KEYS / BLOCKS;
        first->flush_rows = local->history_rows;
        load_keys(TABLE_KEYS);
        for (uint32_t step = 1; step <= VERSIONS; step++) {
            for (uint32_t k = 0, left = cases[i].rows; left > 0; k++)
                if (below(TABLE_KEYS - k) < left && left-- > 0)
                    add_row((int32_t)k, false);
            stage(cases[i].rows, cases[i].rows);
            publish(false, true);
            if (step % cases[i].burst == 0)
                stored = settle((struct merge_policy){
                    .idle = cases[i].idle, .compact = cases[i].requested ? world.version : 0});
        }
        for (version_t v = 1; v <= world.version; v++)
            assert_in_range(blocks_of_scan(v), BLOCKS, BLOCKS * cases[i].read_percent / 100);
        assert_in_range(stored, world.row_count, world.row_count * cases[i].stored_percent / 100);
        close_world(state);
    }
}

static void test_only_a_complete_reload_is_not_copied(void **state)
{
    enum { ALL, BUT_A_ROW, BUT_A_TOMBSTONE };

    for (int kind = ALL; kind <= BUT_A_TOMBSTONE; kind++) {
        open_world(true, false, 1);
        for (int32_t k = 0; k < KEYS; k++)
            add_row(k, k == KEYS - 1 && kind != BUT_A_ROW);
        stage(KEYS, KEYS);
        publish(false, true);
        assert_int_equal(flush(first), 0);
        load_keys(kind == ALL ? KEYS : KEYS - 1);
        assert_int_equal(flush(first), 0);
        rowset_id flushed = manifest()->runs[1].newest.id;
        assert_true(merge(first, false, false).may_freeze);
        assert_true(manifest()->run_count == 2 && manifest()->runs[1].base);
        assert_int_equal(manifest()->runs[1].newest.id == flushed, kind == ALL);
        assert_no_garbage();
        restart(first);
        for (version_t v = 1; v <= 2; v++)
            check_read((struct msg_read_tablet){.version = v, .include_deleted = true}, 0,
                       INT32_MAX, false);
        close_world(state);
    }
}

static void test_inserts_are_stored_once(void **state)
{
    (void)state;
    open_world(true, false, 1);
    for (int32_t k = 0, count = 50; count <= 400; count *= 2) {
        for (int32_t end = k + count; k < end; k++)
            add_row(k, false);
        stage((uint32_t)count, (uint32_t)count);
        publish(false, true);
        assert_int_equal(settle((struct merge_policy){0}), world.row_count);
    }
    assert_int_equal(manifest()->run_count, 1);
    check_local_scans();
}

static void test_plan_skips_failed_merge(void **state)
{
    (void)state;
    open_world(false, false, 1);
    for (int i = 0; i < 3; i++) {
        load_keys(5);
        assert_int_equal(flush(first), 0);
    }
    assert_int_equal(
        merge_plan_next(manifest(), &(struct merge_policy){.merge_runs = 2, .after = 0}).count, 3);
    assert_int_equal(
        merge_plan_next(manifest(), &(struct merge_policy){.merge_runs = 2, .after = 1}).first, 1);
    assert_int_equal(
        merge_plan_next(manifest(), &(struct merge_policy){.merge_runs = 2, .after = 2}).count, 0);
}

static void test_reader_keeps_replaced_runs(void **state)
{
    (void)state;
    open_world(false, false, 1);
    for (int i = 0; i < 2; i++) {
        load_keys(5);
        assert_int_equal(flush(first), 0);
    }
    struct compaction reader = begin_work(first);
    assert_int_equal(merge(first, false, false).count, 2);
    assert_int_equal(stored_parts(), 3);
    tablet_state_close(&reader.state);
    assert_int_equal(stored_parts(), 1);
}

static void test_unfinished_output_is_deleted_after_restart(void **state)
{
    struct rowset_meta meta = {
        .tablet = TABLET, .rowset = RUN_PART_ID_MIN, .bytes = RUN_WRITE_BYTES};
    struct buf pending = BUF_INIT;
    struct store_usage usage;

    (void)state;
    open_world(true, false, 1);
    memset(buf_extend(&pending, RUN_WRITE_BYTES), 1, RUN_WRITE_BYTES);
    assert_int_equal(run_store_write(local->store, &meta, &pending, false), 0);
    buf_close(&pending);
    restart(first);
    assert_true(store_measure(local->store, &usage) == 0 &&
                usage.blocks_64k_bytes >= RUN_WRITE_BYTES);
    assert_int_equal(stored_parts(), 0);
    assert_true(store_measure(local->store, &usage) == 0 &&
                usage.blocks_64k_bytes < EXTENT_64K_BYTES);
}

static void test_deleting_a_missing_run_succeeds(void **state)
{
    struct buf keys = BUF_INIT;

    (void)state;
    open_world(true, false, 1);
    load_keys(3);
    assert_int_equal(flush(first), 0);
    assert_true(run_store_list(local->store, &keys) == 0 && keys.len > 0);
    for (int attempt = 0; attempt < 2; attempt++)
        assert_int_equal(run_store_drop(local->store, (const void *)keys.data,
                                        keys.len / sizeof(struct run_key)),
                         0);
    assert_int_equal(stored_parts(), 0);
    buf_close(&keys);
}

/* Removes the last version, which has `rows` rows, as declare-lost does. */
static void lose_last_version(uint32_t rows)
{
    world.version--;
    world.row_count -= rows;
    for (int i = 0; i < REPLICAS; i++) {
        assert_int_equal(
            changelog_truncate(world.replicas[i].options.tablets, TABLET, world.version, NULL), 0);
    }
}

static void test_replaced_versions_invalidate_runs(void **state)
{
    (void)state;
    open_world(true, false, 1);
    load_keys(3);
    load_keys(9);
    assert_int_equal(flush(first), 0);
    struct buf old = BUF_INIT;
    manifest_encode(manifest(), &old);
    lose_last_version(9);
    load_keys(4);
    check_local_scans();
    /* The manifest of a tablet that is dropped and cloned again can outlive it like this. */
    assert_int_equal(run_store_set_manifest(local->store, TABLET, slice_of(old.data, old.len)), 0);
    buf_close(&old);
    restart(first);
    check_local_scans();
    assert_int_equal(stored_parts(), 0);
}

static void test_work_on_truncated_tablet_is_rejected(void **state)
{
    (void)state;
    open_world(true, false, 1);
    for (int i = 0; i < 2; i++) {
        load_keys(5);
        assert_int_equal(flush(first), 0);
    }
    struct compaction work = begin_work(first);
    lose_last_version(5);
    load_keys(2);
    assert_int_equal(flush(first), 0);
    assert_int_equal(compaction_merge(&work, (struct merge_plan){.count = 2}), TG_STALE);
    tablet_state_close(&work.state);
    check_local_scans();
    assert_no_garbage();
}

static void test_work_on_removed_tablet_is_rejected(void **state)
{
    struct buf record = BUF_INIT;

    (void)state;
    open_world(true, false, 1);
    load_keys(3);
    assert_int_equal(flush(first), 0);
    load_keys(3);
    struct compaction work = begin_work(first);
    tablet_set_remove(local->tablets, TABLET);
    assert_int_equal(compaction_flush(&work), TG_STALE);
    tablet_state_close(&work.state);
    assert_int_equal(stored_parts(), 0);
    assert_int_equal(run_store_next_manifest(local->store, &(tablet_id){0}, &record), TG_NOT_FOUND);
}

/* Builds a run that takes several write transactions, then deletes its later extents. */
static void flush_and_corrupt(void)
{
    open_world(true, true, 1);
    load_keys(30000);
    local->block_rows = 1;
    assert_int_equal(flush(first), 0);
    check_local_scans();
    assert_true(manifest_bytes(manifest()) > RUN_WRITE_BYTES);
    assert_int_equal(
        rowset_drop_extents(local->store, TABLET, manifest()->runs[0].newest.id, RUN_WRITE_BYTES),
        0);
}

static void test_read_survives_corrupt_run(void **state)
{
    (void)state;
    flush_and_corrupt();
    check_local_scans();
    assert_int_equal(stored_parts(), 0);
    assert_int_equal(flush(first), 0);
    check_local_scans();
    assert_int_equal(tablet_set_run_stats(local->tablets).discards, 1);
    assert_int_equal(tablet_set_take_suspect(local->tablets), 0);
}

static void test_scrubber_discards_corrupt_run(void **state)
{
    struct corruption_list list;
    struct scrubber *scrubber;
    struct scrubber_state progress = {0};

    (void)state;
    flush_and_corrupt();
    corruption_list_init(&list);
    const struct scrubber_options options = {.store = local->store,
                                             .tablets = local->tablets,
                                             .corruption = &list,
                                             .clock = clock_system(),
                                             .interval_ms = 1000};
    scrubber = scrubber_open(&options);
    for (; progress.passes == 0; usleep(1000))
        scrubber_get_state(scrubber, &progress);
    scrubber_close(scrubber);
    corruption_list_close(&list);
    assert_int_equal(progress.corrupt, 0);
    assert_int_equal(stored_parts(), 0);
}

static void test_corrupt_manifest_is_discarded(void **state)
{
    (void)state;
    open_world(true, false, 1);
    load_keys(3);
    assert_int_equal(flush(first), 0);
    assert_int_equal(run_store_set_manifest(local->store, TABLET, slice_str("junk")), 0);
    restart(first);
    check_local_scans();
    assert_int_equal(stored_parts(), 0);
}

static void test_flush_leaves_space_for_loads(void **state)
{
    uint64_t free_bytes, total_bytes;

    (void)state;
    open_world(true, false, 1);
    assert_int_equal(store_disk(local->store, &free_bytes, &total_bytes), 0);
    local->store->options.disk_reserve_bytes = free_bytes / 4 * 3;
    load_keys(3);
    assert_int_equal(flush(first), TG_NOSPACE);
}

static void test_background_compaction_settles(void **state)
{
    struct compactor *compactor;
    struct compactor_stats stats = {.tablets = 1};

    (void)state;
    open_world(true, false, 1);
    compactor = compactor_open(local);
    while (stats.merges < 3) {
        load_random(false);
        check_all_modes(world.version);
        do {
            (void)compactor_backlog(compactor, 1, 1, NULL, 0);
            compactor_stats(compactor, &stats);
        } while (stats.tail_max > 8 && usleep(1000) == 0);
    }
    for (; stats.tablets > 0; usleep(1000))
        compactor_stats(compactor, &stats);
    compactor_close(compactor);
    assert_int_equal(stats.failures, 0);
    assert_int_equal(merge(first, true, false).count, 0);
    check_local_scans();
    assert_no_garbage();
}

/* ---- cleaning ---- */

static void test_random_histories_with_rules(void **state)
{
    for (unsigned seed = 0; seed < 4; seed++) {
        open_world(true, seed >= 2, seed);
        use_rules(seed % 2 == 1);
        for (int step = 0; step < 70; step++) {
            load_random(false);
            reload_at_random();
            if (step > 15 && below(5) == 0)
                expire_at_random();
            for (struct replica *r = first; r < first + REPLICAS; r++)
                maintain_at_random(r);
            check_local_scans();
            check_all_modes(retention_next(&world.retention, below(world.version + 1)));
        }
        load_keys(1); /* makes all versions visible */
        clean();
        check_local_scans();
        close_world(state);
    }
}

static void test_idle_merge_on_write_tablet_has_one_run(void **state)
{
    for (int eager = 0; eager < 2; eager++) {
        open_world(true, false, 1);
        world.schema.merge_on_write = eager;
        load_keys(500);
        assert_int_equal(flush(first), 0);
        load_keys(1);
        assert_int_equal(flush(first), 0);
        restart(first);
        assert_int_equal(merge(first, false, false).count, 0);
        merge(first, true, false);
        assert_int_equal(manifest()->run_count, eager ? 1 : 2);
        close_world(state);
    }
}

static void test_random_histories_with_cleaning(void **state)
{
    static struct row rows[ROWS_MAX];

    for (unsigned seed = 0; seed < 4; seed++) {
        bool unique = seed % 3 != 0;

        open_world(unique, seed % 2 == 1, seed);
        for (int step = 0; step < 70; step++) {
            load_random(!unique && step > 55 && below(4) == 0);
            reload_at_random();
            if (below(unique ? 30 : 10) == 0)
                publish(true, true);
            if (below(5) == 0)
                expire_at_random();
            for (struct replica *r = first; r < first + REPLICAS; r++)
                maintain_at_random(r);
            check_local_scans();
            check_all_modes(retention_next(&world.retention, below(world.version)));
        }
        /* With one version retained, exactly its rows are left. */
        load_keys(1);
        world.retention.kept_count = 0;
        expire(world.version, 0);
        uint32_t count =
            expected_rows(&(struct msg_read_tablet){.version = world.version}, 0, INT32_MAX, rows);
        uint32_t bulk = 0;
        while (bulk < count && rows[bulk].bulk)
            bulk++;
        assert_int_equal(clean(), count - bulk);
        assert_int_equal(manifest()->span_count > 0, bulk > 0);
        check_all_modes(world.version);
        close_world(state);
    }
}

static void test_savepoint_costs_only_its_images(void **state)
{
    (void)state;
    open_world(true, false, 1);
    for (int i = 0; i < 6; i++)
        load_keys(i == 0 ? 20 : 5);
    assert_int_equal(clean(), 45);
    expire(6, 3);
    assert_int_equal(clean(), 25);
    check_local_scans();
    publish(true, true);
    expire(7, 0);
    assert_int_equal(clean(), 20);
    check_local_scans();
    release_savepoint(0);
    assert_int_equal(clean(), 0);
}

static void test_tombstone_outlives_older_images(void **state)
{
    (void)state;
    open_world(true, false, 1);
    load_keys(2);
    assert_int_equal(flush(first), 0);
    load_one(0, true);
    expire(2, 1);
    assert_int_equal(clean(), 3);
    check_local_scans();
    release_savepoint(0);
    assert_int_equal(clean(), 1);
    check_local_scans();
}

static void test_run_is_rewritten_at_a_third_garbage(void **state)
{
    (void)state;
    open_world(true, false, 1);
    local->block_rows = 1000;
    for (int i = 0; i < 10; i++)
        load_keys(500);
    assert_int_equal(flush(first), 0);
    for (version_t horizon = 3; horizon < 7; horizon += 3) {
        expire(horizon, 0);
        assert_int_equal(adopt(first, &world.retention), 0);
        assert_int_equal(merge(first, true, false).cleans, horizon == 6);
    }
    assert_int_equal(manifest()->runs[0].history.rows, 4 * 500);
}

static int open_read(struct msg_read_tablet read)
{
    struct tablet_cursor *cursor = NULL;

    read.tablet = TABLET;
    read.schema = world.schema;
    int err = tablet_cursor_open(local->store, local->tablets, &read, &cursor, NULL);
    tablet_cursor_close(cursor);
    return err;
}

static void test_flush_keeps_columns_that_a_load_lacks(void **state)
{
    (void)state;
    open_world(true, false, 1);
    load_keys(3);
    assert_int_equal(flush(first), 0);
    world.schema.columns[1].id++;
    world.rule = RULE_KEEP_ADDED;
    load_one(1, false);
    world.schema.columns[1].id--;
    world.rows[3].rule = RULE_KEEP;
    assert_int_equal(flush(first), 0);
    check_local_scans();
}

static void test_clean_frees_expired_columns(void **state)
{
    uint8_t value_column = 1 << 2;

    (void)state;
    open_world(false, false, 1);
    load_keys(100);
    expire(1, 0);
    clean();
    uint64_t before = manifest_bytes(manifest());
    world.retention.expired_columns = (struct buf){.data = &value_column, .len = 1};
    expire(1, 0);
    assert_int_equal(clean(), 100);
    world.retention.expired_columns = (struct buf){0};
    assert_true(manifest_bytes(manifest()) < before);
}

static void test_expired_reads_fail(void **state)
{
    (void)state;
    open_world(true, false, 1);
    for (int i = 0; i < 5; i++)
        load_keys(3);
    expire(4, 2);
    clean();
    /* Neither an old record, nor a wider one, nor a restart brings a version back. */
    assert_int_equal(adopt(first, &(struct retention){.horizon = 1}), 0);
    assert_int_equal(adopt(first, &(struct retention){.seq = 9, .horizon = 1}), 0);
    restart(first);
    for (version_t v = 1; v < 5; v++) {
        struct msg_read_tablet since = {.after = v, .version = 5, .include_deleted = true};

        assert_int_equal(open_read((struct msg_read_tablet){.version = v}),
                         v % 2 == 0 ? 0 : TG_EXPIRED);
        assert_int_equal(open_read(since), v == 4 ? 0 : TG_EXPIRED);
        since.include_deleted = false;
        since.mode = READ_TABLET_CHANGES;
        assert_int_equal(open_read(since), v == 4 ? 0 : TG_EXPIRED);
    }
}

/* apache/hudi#19290: clean judged a transaction by its start, and took files from a planned merge. */
static void test_clean_between_plan_and_merge(void **state)
{
    (void)state;
    open_world(true, false, 1);
    add_row(7, false);
    stage(1, 1);
    struct publish_rowset precommitted = world.loads[--world.load_count];
    load_keys(1);
    expire(1, 0);
    assert_int_equal(clean(), 1);
    world.loads[world.load_count++] = precommitted;
    world.rows[0].version = 2;
    publish(false, true);
    assert_int_equal(flush(first), 0);
    struct compaction planned = begin_work(first);
    expire(2, 0);
    assert_int_equal(adopt(first, &world.retention), 0);
    assert_no_garbage();
    assert_int_equal(compaction_merge(&planned, (struct merge_plan){.count = 2}), 0);
    tablet_state_close(&planned.state);
    assert_int_equal(manifest()->retention.horizon, 2);
    check_local_scans();
}

/* Hashes one key's images, given as versions (negative for tombstones) and ended by 0. */
static uint64_t hash_images(const int *versions)
{
    struct retention retention = {.horizon = 8, .kept_count = 1, .kept = (version_t[]){3}};
    struct history_hash hash = {
        .retention = &retention, .first = 1, .top = UINT64_MAX, .base = true};

    for (const int *v = versions; *v != 0; v++)
        history_hash_add(&hash, (struct image){(version_t)abs(v[0]), (version_t)abs(v[1]), *v < 0},
                         checksum64(v, sizeof *v));
    return hash.sum;
}

static void test_hash_covers_every_retained_version(void **state)
{
    uint64_t all = hash_images((int[]){1, 2, 4, -6, 9, 10, -11, 0});

    (void)state;
    assert_true(hash_images((int[]){2, -6, 9, 10, -11, 0}) == all);
    assert_true(hash_images((int[]){1, -6, 9, 10, -11, 0}) != all);
    assert_true(hash_images((int[]){2, 9, 10, -11, 0}) != all);
    assert_true(hash_images((int[]){2, -6, 10, -11, 0}) != all);
    assert_true(hash_images((int[]){2, -6, 9, 10, 0}) != all);
}

/* Plays the leader: repeats an order until it is carried out. Returns the report, without spans. */
static struct replica_report carry_out(struct compactor *compactor, uint64_t compact_action,
                                       uint64_t clean_action)
{
    struct replica_order order = {.tablet = TABLET,
                                  .retention = world.retention,
                                  .compact_action = compact_action,
                                  .clean_action = clean_action};

    for (;; usleep(2000)) {
        struct msg_heartbeat heartbeat = {.tablets = &order.tablet, .tablet_count = 1};

        compactor_on_heartbeat_response(
            compactor, &(struct msg_heartbeat_reply){.orders = &order, .order_count = 1});
        compactor_report(compactor, &heartbeat);
        struct replica_report report = heartbeat.reports[0];
        heartbeat.tablets = NULL;
        heartbeat.tablet_count = 0;
        msg_heartbeat_close(&heartbeat);
        report.spans = NULL;
        if (report.retention_seq == order.retention.seq &&
            report.compact_action >= compact_action && report.clean_action >= clean_action)
            return report;
    }
}

static void test_orders(void **state)
{
    struct compactor *compactor;

    (void)state;
    open_world(true, false, 1);
    first->flush_bytes = 400;
    for (int i = 0; i < 2; i++) {
        load_keys(200);
        assert_int_equal(flush(first), 0);
    }
    assert_int_equal(manifest()->span_count, 2);
    load_one(0, true);
    local->flush_rowsets = 0;
    compactor = compactor_open(local);
    struct replica_report before = carry_out(compactor, 1, 0);
    assert_true(before.compaction.items > 0 && before.clean.items == 0 && before.span_count > 0);
    assert_int_equal(before.reclaimable_bytes, 0);
    check_local_scans();
    load_one(1, true);
    expire(world.version, 0);
    struct replica_report after = carry_out(compactor, 1, 1);
    compactor_close(compactor);
    assert_true(after.clean.bytes_in > after.clean.bytes_out &&
                after.live_bytes < before.live_bytes);
    assert_int_equal(after.reclaimable_bytes + after.span_count, 0);
    assert_int_equal(after.live_bytes, manifest()->runs[0].newest.bytes);
    assert_int_equal(manifest()->runs[0].newest.rows, 198);
    check_local_scans();
}

/* With compaction disabled, only the clean itself can have the rest of the runs rebuilt. */
static void test_clean_finishes_while_runs_are_rebuilt(void **state)
{
    (void)state;
    open_world(true, false, 1);
    load_keys(5);
    for (int32_t k = 0; k < 4; k++)
        load_one(k, true);
    assert_int_equal(flush(first), 0);
    struct compaction work = begin_work(first);
    assert_int_equal(changelog_pack(local->tablets, &work.state, &(struct pack_stats){0}), 0);
    tablet_state_close(&work.state);
    work = begin_work(first);
    tablet_set_discard_runs(local->tablets, &work.state);
    tablet_state_close(&work.state);
    first->flush_rows = 7;
    assert_int_equal(flush(first), 0);
    assert_in_range(manifest()->flushed, 2, world.version - 1);
    expire(2, 0);
    local->flush_rowsets = 0;
    struct compactor *compactor = compactor_open(local);
    carry_out(compactor, 0, 1);
    compactor_close(compactor);
    assert_int_equal(manifest()->flushed, world.version);
    check_local_scans();
}

static void test_cleaning_may_use_the_reserve(void **state)
{
    uint64_t free_bytes, total_bytes;

    (void)state;
    open_world(true, false, 1);
    for (int i = 0; i < 3; i++)
        load_keys(3);
    assert_int_equal(store_disk(local->store, &free_bytes, &total_bytes), 0);
    local->store->options.disk_reserve_bytes = 2 * free_bytes;
    expire(2, 0);
    assert_int_equal(adopt(first, &world.retention), 0);
    assert_int_equal(flush(first), 0);
    assert_int_equal(flush(first), TG_NOSPACE);
    expire(3, 0);
    assert_int_equal(clean(), 3);
}

/* More versions than a cursor lists at once, from packs and from memory. */
static void test_long_packed_changelog(void **state)
{
    open_world(true, false, 1);
    for (uint32_t i = 1; i <= 300; i++) {
        load_keys(1 + i % 3);
        if (i % 90 != 0)
            continue;
        assert_int_equal(flush(first), 0);
        struct compaction work = begin_work(first);
        assert_int_equal(changelog_pack(local->tablets, &work.state, &(struct pack_stats){0}), 0);
        tablet_state_close(&work.state);
    }
    restart(first);
    struct msg_read_tablet read = {.mode = READ_TABLET_CHANGES, .version = world.version};
    for (read.after = 0; read.after <= 100; read.after += 4)
        check_read(read, 0, INT32_MAX, read.after % 8 == 0);

    /* Without runs, reads and flushes take their input from the packs. */
    assert_int_equal(changelog_truncate(local->tablets, TABLET, world.version, NULL), 0);
    check_all_modes(100);
    assert_int_equal(flush(first), 0);
    assert_int_equal(manifest()->flushed, world.version);
    check_local_scans();
    close_world(state);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_random_histories),
        cmocka_unit_test(test_long_packed_changelog),
        cmocka_unit_test_teardown(test_gets_across_all_kinds_of_input, close_world),
        cmocka_unit_test(test_merge_does_not_revive_old_rows),
        cmocka_unit_test_teardown(test_only_visible_versions_are_flushed, close_world),
        cmocka_unit_test_teardown(test_bulk_versions_are_not_copied, close_world),
        cmocka_unit_test_teardown(test_every_version_needs_few_rows_and_runs, close_world),
        cmocka_unit_test(test_past_versions_read_few_blocks),
        cmocka_unit_test(test_only_a_complete_reload_is_not_copied),
        cmocka_unit_test_teardown(test_inserts_are_stored_once, close_world),
        cmocka_unit_test_teardown(test_plan_skips_failed_merge, close_world),
        cmocka_unit_test_teardown(test_reader_keeps_replaced_runs, close_world),
        cmocka_unit_test_teardown(test_unfinished_output_is_deleted_after_restart, close_world),
        cmocka_unit_test_teardown(test_deleting_a_missing_run_succeeds, close_world),
        cmocka_unit_test_teardown(test_replaced_versions_invalidate_runs, close_world),
        cmocka_unit_test_teardown(test_work_on_truncated_tablet_is_rejected, close_world),
        cmocka_unit_test_teardown(test_work_on_removed_tablet_is_rejected, close_world),
        cmocka_unit_test_teardown(test_read_survives_corrupt_run, close_world),
        cmocka_unit_test_teardown(test_scrubber_discards_corrupt_run, close_world),
        cmocka_unit_test_teardown(test_corrupt_manifest_is_discarded, close_world),
        cmocka_unit_test_teardown(test_flush_leaves_space_for_loads, close_world),
        cmocka_unit_test_teardown(test_background_compaction_settles, close_world),
        cmocka_unit_test(test_random_histories_with_cleaning),
        cmocka_unit_test(test_random_histories_with_rules),
        cmocka_unit_test(test_idle_merge_on_write_tablet_has_one_run),
        cmocka_unit_test(test_hash_covers_every_retained_version),
        cmocka_unit_test_teardown(test_savepoint_costs_only_its_images, close_world),
        cmocka_unit_test_teardown(test_tombstone_outlives_older_images, close_world),
        cmocka_unit_test_teardown(test_run_is_rewritten_at_a_third_garbage, close_world),
        cmocka_unit_test_teardown(test_flush_keeps_columns_that_a_load_lacks, close_world),
        cmocka_unit_test_teardown(test_clean_frees_expired_columns, close_world),
        cmocka_unit_test_teardown(test_expired_reads_fail, close_world),
        cmocka_unit_test_teardown(test_clean_between_plan_and_merge, close_world),
        cmocka_unit_test_teardown(test_orders, close_world),
        cmocka_unit_test_teardown(test_clean_finishes_while_runs_are_rebuilt, close_world),
        cmocka_unit_test_teardown(test_cleaning_may_use_the_reserve, close_world),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
