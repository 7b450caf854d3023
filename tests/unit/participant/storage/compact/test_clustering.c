/* SPDX-License-Identifier: Apache-2.0 */
/* Replicas that have clustered to different degrees return the same rows in the same order. */
#include <unistd.h>

#include "participant/storage/compact/compaction.h"
#include "tests/lib/rowset_maker.h"
#include "tests/lib/test_dir.h"
#include "tests/unit/participant/storage/compact/replica_world.h"

static void open_duplicates(uint64_t seed)
{
    open_world(false, false, seed);
    local->block_rows = 250;
}

static void cluster_all(void)
{
    world.clustered = world.version;
    adopt_mark(first);
    tablet_set_note_visible(local->tablets, TABLET, world.version);
    clean();
    assert_int_equal(manifest()->span_count, 0);
    assert_int_equal(changelog_trim(local->tablets, TABLET, 0, &(uint64_t){0}), 0);
    restart(first);
    check_local_scans();
}

static void test_random_histories(void **state)
{
    for (unsigned seed = 0; seed < 6; seed++) {
        open_duplicates(seed);
        load_bulk();
        for (int step = 0; step < 24; step++) {
            load_random(below(5) == 0);
            if (below(6) == 0)
                expire_at_random();
            if (seed > 0 && below(5) == 0)
                restore_at_random();
            if (below(6) == 0)
                world.clustered += below(world.version - world.clustered + 1);
            for (struct replica *r = first; r < first + REPLICAS; r++) {
                if (below(3) == 0)
                    adopt_mark(r);
                maintain_at_random(r);
            }
            check_read((struct msg_read_tablet){.version = world.version}, 3, 6, true);
        }
        cluster_all();
        check_all_modes(world.version);
        close_world(state);
    }
}

static void test_step_splits_the_run_around_it(void **state)
{
    struct tablet_cursor *cursor;

    open_duplicates(1);
    for (int i = 0; i < 2; i++) {
        load_keys(5);
        load_bulk();
    }
    assert_int_equal(flush(first), 0);
    world.clustered = 2;
    adopt_mark(first);
    assert_true(merge(first, false, false).clusters);
    assert_true(manifest()->run_count == 2 && manifest()->runs[1].newest.rows == 5);
    check_all_modes(4);
    const struct msg_read_tablet old = {.tablet = TABLET, .version = 4, .schema = world.schema};
    assert_int_equal(tablet_cursor_open(local->store, local->tablets, &old, &cursor, NULL),
                     TG_STALE);
    close_world(state);
}

static void test_concurrent_flush_keeps_the_clustered_base(void **state)
{
    open_duplicates(1);
    load_bulk();
    assert_int_equal(flush(first), 0);
    load_keys(5);
    struct compaction work = begin_work(first);
    world.clustered = 1;
    adopt_mark(first);
    assert_true(merge(first, false, false).clusters);
    assert_int_equal(compaction_flush(&work), 0);
    tablet_state_close(&work.state);
    check_local_scans();
    close_world(state);
}

static void test_copied_restore_keeps_its_bulk_versions(void **state)
{
    for (version_t savepoint = 0; savepoint <= 2; savepoint += 2) {
        open_duplicates(1);
        load_bulk();
        load_bulk();
        restore(1);
        expire(3, savepoint);
        clean();
        clean();
        cluster_all();
        close_world(state);
    }
}

/* As after a restart with automatic compaction turned off. The leader sends no further order. */
static void test_adopted_mark_is_reached_without_an_order(void **state)
{
    tablet_id id = TABLET;
    bool done = false;

    open_duplicates(1);
    load_bulk();
    world.clustered = 1;
    adopt_mark(first);
    tablet_set_note_visible(local->tablets, TABLET, world.version);
    local->flush_rowsets = 0;
    struct compactor *compactor = compactor_open(local);
    for (int polls = 0; !done && polls < 20000; polls++, usleep(1000)) {
        struct msg_heartbeat heartbeat = {.tablets = &id, .tablet_count = 1};

        compactor_report(compactor, &heartbeat);
        done = heartbeat.reports[0].clustering_limit != 0;
        heartbeat.tablets = NULL;
        heartbeat.tablet_count = 0;
        msg_heartbeat_close(&heartbeat);
    }
    compactor_close(compactor);
    assert_true(done);
    assert_int_equal(manifest()->span_count, 0);
    close_world(state);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_step_splits_the_run_around_it),
        cmocka_unit_test(test_concurrent_flush_keeps_the_clustered_base),
        cmocka_unit_test(test_copied_restore_keeps_its_bulk_versions),
        cmocka_unit_test(test_adopted_mark_is_reached_without_an_order),
        cmocka_unit_test(test_random_histories),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
