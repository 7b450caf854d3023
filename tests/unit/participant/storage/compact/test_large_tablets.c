/* SPDX-License-Identifier: Apache-2.0 */
/* Tablets that exceed the limits of a merge, which a knob makes small. */
#include "common/base/knob.h"
#include "participant/storage/compact/compaction.h"
#include "participant/storage/compact/compactor_internal.h"
#include "participant/storage/compact/run_builder.h"
#include "tests/lib/rowset_maker.h"
#include "tests/lib/test_dir.h"
#include "tests/unit/participant/storage/compact/replica_world.h"

static uint64_t stored_rows(void)
{
    uint64_t rows = 0;

    for (uint32_t i = 0; i < manifest()->run_count; i++)
        rows += manifest()->runs[i].newest.rows + manifest()->runs[i].history.rows;
    return rows;
}

/* The tablets have about 1, 3 and 19 times the rows of the largest merge. The last has more runs than one
 * merge reads. */
static void test_replaced_rows_are_freed_at_any_size(void **state)
{
    static const struct {
        uint32_t keys, step; /* a load has one of every `step` keys */
    } sizes[] = {{240, 12}, {840, 12}, {4800, 24}};

    knobs_drawn[KNOB_WORK_ROWS_MAX] = 8;
    for (int i = 0; i < 3; i++) {
        const uint32_t keys = sizes[i].keys, step = sizes[i].step;
        uint64_t peak = 0;

        open_world(true, false, 1);
        world.replicas[1].down = true;
        local->merge_runs = 4;
        local->block_rows = 1024;
        for (uint32_t load = 0; load < 4 * step; load++) {
            for (uint32_t k = 0; k < keys; k += step)
                add_row((int32_t)(k + (load < step ? load : below(step))), false);
            stage(keys / step, keys / step);
            publish(false, true);
            assert_int_equal(flush(first), 0);
            expire(world.version, 0);
            assert_int_equal(adopt(first, &world.retention), 0);
            peak = MAX(peak, stored_rows());
            for (int merges = 0; merge(first, false, false).count > 0; merges++)
                assert_true(merges < 200);
        }
        print_message("%u keys: at most %lu rows\n", keys, peak);
        assert_in_range(peak, keys, keys * 22 / 10);
        restart(first);
        assert_int_equal(merge(first, false, false).count, 0);
        assert_int_equal(clean(), keys);
        check_local_scans();
        close_world(state);
    }
}

static void load_range(int32_t from, uint32_t count, bool deleted)
{
    for (uint32_t i = 0; i < count; i++)
        add_row(from + (int32_t)i, deleted);
    stage(count, count);
    publish(false, true);
    assert_int_equal(flush(first), 0);
}

static void expire_and_merge(struct merge_policy policy)
{
    expire(world.version, 0);
    assert_int_equal(adopt(first, &world.retention), 0);
    for (int merges = 0; merge_by(first, policy, false).count > 0; merges++)
        assert_true(merges < 400);
}

/* The oldest rows stay, so the base never absorbs the tombstones. The last tablet has more earlier runs than
 * one merge reads. */
static void test_deleted_rows_are_freed_at_any_size(void **state)
{
    enum { STEP = 30 };

    knobs_drawn[KNOB_WORK_ROWS_MAX] = 1;
    for (int32_t kept = 2 * STEP; kept <= 32 * STEP; kept *= 4) {
        const uint64_t live = (uint64_t)kept + STEP;
        uint64_t peak = 0;
        int32_t k = 0;

        open_world(true, false, 1);
        world.replicas[1].down = true;
        local->block_rows = 1024;
        for (; k < 2 * kept + 10 * STEP; k += STEP) {
            load_range(k, STEP, false);
            if (k > kept)
                load_range(k - STEP, STEP, true);
            expire_and_merge((struct merge_policy){0});
            peak = MAX(peak, stored_rows());
        }
        print_message("%lu keys: at most %lu rows\n", live, peak);
        assert_in_range(peak, live, live * 22 / 10);
        assert_int_equal(clean(), live);
        load_range(STEP, (uint32_t)kept / 2, true); /* fewer tombstones than rows */
        expire_and_merge((struct merge_policy){0});
        assert_in_range(stored_rows(), 0, 2 * (live - (uint64_t)kept / 2));
        restart(first);
        assert_int_equal(clean(), live - (uint64_t)kept / 2);
        check_local_scans();
        close_world(state);
    }
}

/* The deleted rows are in a run that a savepoint reads, or in a bulk version whose copy fails. */
static void test_tombstones_outlive_the_rows_of_earlier_runs(void **state)
{
    knobs_drawn[KNOB_WORK_ROWS_MAX] = 1;
    for (int bulk = 0; bulk < 2; bulk++) {
        open_world(true, false, 1);
        world.replicas[1].down = true;
        first->flush_bytes = bulk ? 1 : UINT64_MAX;
        load_range(0, 60, false);
        first->flush_bytes = UINT64_MAX;
        load_range(60, 30, false);
        load_range(40, 30, true);
        if (!bulk)
            expire(2, 1);
        expire_and_merge((struct merge_policy){.thorough = true, .after = (version_t)bulk});
        assert_int_equal(stored_rows(), bulk ? 20 + 30 : 60 + 20 + 20);
        check_local_scans();
        if (!bulk)
            release_savepoint(0);
        assert_int_equal(clean(), 60);
        check_local_scans();
        close_world(state);
    }
}

/* No two of the runs fit one merge, and no load follows the savepoint's removal. */
static void test_clean_frees_the_rows_of_a_dropped_savepoint(void **state)
{
    enum {
        RUN_KEYS = 30,
        REPLACED = 10,
        LOADS = 3,
        LIVE = LOADS * (RUN_KEYS - REPLACED) + REPLACED
    };
    version_t savepoint = 0;

    knobs_drawn[KNOB_WORK_ROWS_MAX] = 1;
    open_world(true, false, 1);
    world.replicas[1].down = true;
    for (int32_t load = 0; load < LOADS; load++) {
        savepoint = world.version;
        for (int32_t k = 0; k < RUN_KEYS; k++)
            add_row(load * (RUN_KEYS - REPLACED) + k, false);
        stage(RUN_KEYS, RUN_KEYS);
        publish(false, true);
        assert_int_equal(flush(first), 0);
    }
    expire(world.version, savepoint);
    assert_int_equal(clean(), LIVE + REPLACED);
    check_local_scans();
    release_savepoint(0);
    assert_int_equal(adopt(first, &world.retention), 0);
    assert_int_equal(merge(first, false, false).count, 0);
    assert_int_equal(clean(), LIVE);
    check_local_scans();
    close_world(state);
}

/* Loads never stop, and the horizon of each clean falls within a run. */
static void test_second_clean_erases_deleted_rows(void **state)
{
    enum { BASE_KEYS = 60 };
    const struct merge_policy policy = {.thorough = true, .erases = true};

    knobs_drawn[KNOB_WORK_ROWS_MAX] = 1;
    open_world(true, false, 1);
    world.replicas[1].down = true;
    load_range(0, BASE_KEYS, false);
    for (int32_t cleans = 0; cleans < 4; cleans++) {
        for (int32_t k = 2 * cleans; k < 2 * cleans + 2; k++) {
            add_row(k, true);
            stage(1, 1);
            publish(false, true);
        }
        assert_int_equal(flush(first), 0);
        assert_int_equal(manifest()->flushed, world.version);
        expire(world.version - 1, 0);
        assert_int_equal(adopt(first, &world.retention), 0);
        for (int merges = 0; merge_by(first, policy, false).count > 0; merges++)
            assert_true(merges < 100);
        assert_int_equal(manifest()->runs[0].newest.rows, BASE_KEYS - 2 * cleans);
        check_local_scans();
    }
    close_world(state);
}

static void test_pruning_keeps_retained_versions(void **state)
{
    knobs_drawn[KNOB_WORK_ROWS_MAX] = 1;
    for (unsigned seed = 0; seed < 3; seed++) {
        unsigned pruned = 0;

        open_world(true, seed == 1, seed);
        if (seed > 0)
            use_rules(seed == 2);
        for (int step = 0; step < 50; step++) {
            load_random(false);
            if (below(3) == 0)
                expire_at_random();
            if (below(30) == 0)
                restore_at_random();
            for (struct replica *r = first; r < first + REPLICAS; r++)
                maintain_at_random(r);
            for (int i = 0; i < 4; i++)
                pruned += merge(first, false, i == 0).later_count > 0;
            check_local_scans();
            check_all_modes(world.version);
        }
        assert_true(pruned > 0);
        close_world(state);
    }
}

/* ---- cleaning that falls behind ---- */

enum { LAG_KEYS = 600 };

static void set_busy_threads(struct compactor *c, uint32_t in_order, uint32_t lagging)
{
    pthread_mutex_lock(&c->lock);
    c->large_merges[LARGE_IN_ORDER] = in_order;
    c->large_merges[LARGE_LAGGING] = lagging;
    pthread_mutex_unlock(&c->lock);
}

/* Waits until the compactor has flushed everything and seen the result. Returns the lag that it reports. */
static uint32_t reported_lag(struct compactor *c)
{
    struct tablet_backlog backlog = {0};

    for (bool settled = false; !settled; usleep(1000)) {
        pthread_mutex_lock(&c->lock);
        const struct tablet_work *tablet = compactor_tablet(c, TABLET);
        settled = tablet->last == world.version && tablet->flushed;
        pthread_mutex_unlock(&c->lock);
    }
    (void)compactor_backlog(c, BACKLOG_TAIL_MIN, BACKLOG_RUNS_MIN, &backlog, 1);
    return backlog.lag;
}

static uint32_t lag_after_updating(struct compactor *c, uint32_t keys)
{
    for (uint32_t k = 0; k < keys; k++)
        add_row((int32_t)k, false);
    stage(keys, keys);
    publish(false, true);
    return reported_lag(c);
}

/* Three copies of all rows, while other tablets occupy the threads for large merges. */
static struct compactor *open_busy_compactor(bool expired)
{
    knobs_drawn[KNOB_WORK_ROWS_MAX] = LAG_KEYS;
    open_world(true, false, 1);
    world.replicas[1].down = true;
    local->block_rows = 1024;
    local->flush_rowsets = 1;
    struct compactor *c = compactor_open(local);
    set_busy_threads(c, 1, 1);
    for (int i = 0; i < 3; i++)
        assert_int_equal(lag_after_updating(c, LAG_KEYS), 0);
    expire(expired ? world.version : 1, 0);
    assert_int_equal(adopt(first, &world.retention), 0);
    pthread_mutex_lock(&c->lock);
    compactor_activate(c, compactor_tablet(c, TABLET));
    pthread_mutex_unlock(&c->lock);
    return c;
}

static void test_loads_add_no_more_than_a_late_clean_frees(void **state)
{
    struct compactor *c = open_busy_compactor(true);
    const uint64_t before = manifest_bytes(manifest());
    const uint64_t garbage = before - manifest()->runs[2].newest.bytes;

    assert_int_equal(reported_lag(c), 0); /* however much has expired at once */
    for (uint32_t keys = LAG_KEYS; keys >= LAG_KEYS / 2; keys /= 2) {
        const uint32_t lag = lag_after_updating(c, keys);

        assert_int_equal(lag, 100 * (manifest_bytes(manifest()) - before) / garbage);
    }
    assert_int_equal(lag_after_updating(c, LAG_KEYS), 100);
    set_busy_threads(c, 1, 0);
    while (reported_lag(c) > 0)
        continue;
    compactor_close(c);
    assert_int_equal(stored_rows(), LAG_KEYS * 7 / 2);
    check_local_scans();
    close_world(state);
}

static void test_retained_rows_cause_no_lag(void **state)
{
    struct compactor *c = open_busy_compactor(false);

    for (int i = 0; i < 3; i++)
        assert_int_equal(lag_after_updating(c, LAG_KEYS), 0);
    compactor_close(c);
    close_world(state);
}

/* The estimate cannot know that savepoints need the rows, but it takes only one merge to find out. */
static void test_rows_of_savepoints_end_the_lag(void **state)
{
    knobs_drawn[KNOB_WORK_ROWS_MAX] = LAG_KEYS;
    open_world(true, false, 1);
    for (int i = 0; i < 3; i++) {
        load_range(0, LAG_KEYS, false);
        expire(world.version, world.version - 1);
    }
    assert_int_equal(adopt(first, &world.retention), 0);
    assert_int_equal(merge_plan_large_clean(manifest()).count, 3);
    assert_int_equal(merge(first, false, false).count, 3);
    assert_int_equal(stored_rows(), 3 * LAG_KEYS);
    assert_int_equal(merge_plan_large_clean(manifest()).count, 0);
    close_world(state);
}

/* A block index of 6 MiB describes about 41,000 blocks. */
static void test_blocks_grow_if_rows_are_far_larger_than_planned(void **state)
{
    const uint64_t planned = 1024 * 1024;
    uint64_t total = 0;

    (void)state;
    assert_int_equal(run_block_bytes(planned, 16000), planned);
    for (uint32_t written = 0; written < 41000; written++)
        total += run_block_bytes(planned, written);
    assert_true(total > UINT64_C(500) << 30);
    assert_true(run_block_bytes(planned, ROWSET_BLOCKS_MAX) < BLOCK_BYTES_MAX);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_replaced_rows_are_freed_at_any_size),
        cmocka_unit_test(test_deleted_rows_are_freed_at_any_size),
        cmocka_unit_test(test_tombstones_outlive_the_rows_of_earlier_runs),
        cmocka_unit_test(test_clean_frees_the_rows_of_a_dropped_savepoint),
        cmocka_unit_test(test_second_clean_erases_deleted_rows),
        cmocka_unit_test(test_pruning_keeps_retained_versions),
        cmocka_unit_test(test_loads_add_no_more_than_a_late_clean_frees),
        cmocka_unit_test(test_retained_rows_cause_no_lag),
        cmocka_unit_test(test_rows_of_savepoints_end_the_lag),
        cmocka_unit_test(test_blocks_grow_if_rows_are_far_larger_than_planned),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
