/* SPDX-License-Identifier: Apache-2.0 */
/* Restores on replicas that compact and clean independently. */
#include "participant/storage/compact/garbage.h"
#include "tests/lib/rowset_maker.h"
#include "tests/lib/test_dir.h"
#include "tests/unit/participant/storage/compact/replica_world.h"

static void test_random_histories(void **state)
{
    for (unsigned seed = 0; seed < 5; seed++) {
        bool unique = seed % 4 != 0;

        open_world(unique, false, seed);
        if (seed % 4 >= 2)
            use_rules(seed % 4 == 3);
        for (int step = 0; step < 70; step++) {
            if (below(4) == 0)
                restore_at_random();
            else
                load_random(!unique && step % 9 == 1);
            if (step > 20 && below(8) == 0)
                expire_at_random();
            for (struct replica *r = first; r < first + REPLICAS; r++)
                maintain_at_random(r);
            check_all_modes(step % 2 == 0 ? world.version
                                          : retention_next(&world.retention, below(world.version)));
        }
        expire_at_random();
        clean();
        clean();
        assert_int_equal(manifest()->retention.seq, world.retention.seq);
        check_local_scans();
        close_world(state);
    }
}

/* apache/hudi#872: a compaction that was planned before a restore took effect after it. */
static void test_restore_with_pending_merge(void **state)
{
    (void)state;
    open_world(true, false, 1);
    for (int i = 0; i < 2; i++) {
        load_one(1, false);
        assert_int_equal(flush(first), 0);
    }
    struct compaction work = begin_work(first);
    load_one(2, false);
    restore(1);
    while (manifest()->flushed < world.version)
        assert_int_equal(flush(first), 0);
    assert_int_equal(compaction_merge(&work, (struct merge_plan){.count = 2}), 0);
    tablet_state_close(&work.state);
    check_local_scans();
    restart(first);
    check_local_scans();
}

/* Version 3 restores version 1, and both have expired. The first replica may have missed it. */
static void expire_a_restore(bool missed)
{
    open_world(true, false, 1);
    load_keys(3);
    load_keys(5);
    assert_int_equal(flush(first), 0);
    first->down = missed;
    restore(1);
    expire(3, 0);
}

static void test_parent_stays_until_it_is_copied(void **state)
{
    (void)state;
    expire_a_restore(false);
    for (int flushed = 0; flushed < 2; flushed++) {
        assert_int_equal(adopt(first, &world.retention), 0);
        assert_true(manifest()->retention.seq == 0 && !retention_keeps(&manifest()->retention, 2));
        restart(first);
        check_local_scans();
        assert_int_equal(flush(first), 0);
        assert_int_equal(stored_parts(), 2);
    }
    assert_int_equal(clean(), 3 + 3);
    assert_int_equal(clean(), 3);
    assert_int_equal(manifest()->retention.seq, 1);
    check_local_scans();
}

static void test_lagging_replica_keeps_unknown_parent(void **state)
{
    (void)state;
    expire_a_restore(true);
    assert_int_equal(clean(), 3 + 5);
}

static void test_tombstone_hides_row_of_parent(void **state)
{
    (void)state;
    expire_a_restore(false);
    load_one(1, true);
    expire(4, 0);
    clean();
    assert_int_equal(clean(), 2);
    check_local_scans();
}

static void test_bulk_versions_are_inherited_without_a_copy(void **state)
{
    struct history_span spans[REPORT_SPANS_MAX];
    struct replica_report report = {.spans = spans};

    (void)state;
    open_world(false, false, 1);
    for (int day = 0; day < 3; day++) {
        load_keys(BULK_ROWS);
        load_keys(BULK_ROWS);
        restore(world.version - 1);
        expire(world.version, 0);
        assert_int_equal(clean() + clean(), 0);
        assert_int_equal(changelog_trim(local->tablets, TABLET, 0, &(uint64_t){0}), 0);
    }
    for (uint32_t i = 0; i < world.row_count; i++)
        world.rows[i].bulk = true;
    restart(first);
    check_all_modes(world.version);
    struct compaction work = begin_work(first);
    garbage_report(&work.state, false, &report);
    assert_true(work.state.map.version_count == 3 && manifest()->inherited_count == 3);
    assert_true(report.live_bytes > 0 && report.reclaimable_bytes == 0 && report.span_count == 0);
    tablet_state_close(&work.state);
    publish(true, true);
    expire(world.version, 0);
    clean();
    assert_true(manifest()->span_count == 0 && manifest()->inherited_count == 0);
}

/* A good load, a bad load and a restore each day, with a week retained. */
static void test_daily_restores_stay_bounded(void **state)
{
    for (int unique = 0; unique < 2; unique++) {
        open_world(unique, false, 1);
        world.replicas[1].down = true;
        for (int day = 0; day < 30; day++) {
            load_one(day % KEYS, false);
            load_keys(KEYS);
            restore(world.version - 1);
            expire(day < 7 ? 0 : world.version - 7 * 3, 0);
            clean();
            int depth = 0;
            for (version_t v = world.version; (v = manifest_parent(manifest(), v)) != 0;)
                depth++;
            assert_true(depth <= 2 && manifest()->run_count <= 2 * 9 &&
                        manifest()->retention.kept_count <= 2);
        }
        check_local_scans();
        close_world(state);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(test_restore_with_pending_merge, close_world),
        cmocka_unit_test_teardown(test_parent_stays_until_it_is_copied, close_world),
        cmocka_unit_test_teardown(test_lagging_replica_keeps_unknown_parent, close_world),
        cmocka_unit_test_teardown(test_tombstone_hides_row_of_parent, close_world),
        cmocka_unit_test_teardown(test_bulk_versions_are_inherited_without_a_copy, close_world),
        cmocka_unit_test(test_daily_restores_stay_bounded),
        cmocka_unit_test(test_random_histories),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
