/* SPDX-License-Identifier: Apache-2.0 */
/* Repairs after an operator has declared data lost, which must discard only that data. */
#include "participant/storage/compact/compaction.h"
#include "participant/storage/repair/clone_tablet.h"
#include "tests/lib/rowset_maker.h"
#include "tests/lib/test_dir.h"
#include "tests/unit/participant/storage/repair/repair_world.h"

/* The rounds that the leader requests of a single replica after declare-lost. */
static int continue_without(struct clone_damage damage)
{
    prepare(first, first, false);
    cloning.request.last = damage.intact;
    cloning.request.discard = damage;
    int err = run_round();
    if (err != 0)
        return err;
    prepare(first, first, false);
    cloning.request.catching_up = true;
    cloning.request.last = cloning.request.missed = damage.intact;
    cloning.request.verify_to = world.version;
    assert_int_equal(run_round(), 0);
    assert_int_equal(result.bound, damage.intact);
    restart(first);
    assert_int_equal(first_corrupt(first), 0);
    return 0;
}

static void test_lost_pack_costs_no_rows(void **state)
{
    for (version_t lost = 4; lost <= 12; lost += 4) {
        open_world(true, false, 1);
        for (uint32_t v = 1; v <= 13; v++) {
            load_keys(v);
            if (v % 4 == 0)
                pack(first);
        }
        expire_all(2, 0);
        rot_pack(first, lost);
        assert_int_equal(repair(first, first, false), TG_CORRUPT);
        assert_int_equal(cloning.damage.changes, lost);
        assert_int_equal(continue_without(cloning.damage), 0);
        check_local_scans();
        struct msg_read_tablet feed = {
            .tablet = TABLET, .mode = READ_TABLET_CHANGES, .after = lost, .version = 13};
        check_read(feed, 0, INT32_MAX, false);
        feed.after--;
        struct tablet_cursor *cursor;
        assert_int_equal(tablet_cursor_open(local->store, local->tablets, &feed, &cursor, NULL),
                         TG_EXPIRED);
        prepare(second, first, true);
        cloning.request.replace = true;
        assert_int_equal(run_round(), 0);
        check_all_modes(3);
        close_world(state);
    }
}

static void test_only_declared_keys_are_discarded(void **state)
{
    (void)state;
    open_cleaned_world(true);
    rot_run(first, 0, 1);
    assert_int_equal(repair(first, first, false), TG_CORRUPT);
    rot_run(first, 0, 9);
    assert_int_equal(continue_without(cloning.damage), TG_CORRUPT);
    assert_int_equal(continue_without(cloning.damage), 0);
    assert_int_equal(count_rows(4), 60 - 6);
}

static void test_only_declared_bulk_versions_are_discarded(void **state)
{
    (void)state;
    open_world(false, false, 1);
    for (int i = 0; i < 4; i++)
        load_keys(BULK_ROWS);
    expire_all(4, 0);
    rot_block(first, 2, 1);
    assert_int_equal(repair(first, first, false), TG_CORRUPT);
    rot_block(first, 1, 1);
    rot_block(first, 3, 1);
    assert_int_equal(continue_without(cloning.damage), TG_CORRUPT);
    assert_int_equal(repair(first, second, false), 0);
    assert_int_equal(count_rows(4), 3 * BULK_ROWS);
}

static void load_and_flush(uint32_t keys, bool bulk)
{
    first->flush_bytes = bulk ? 1 : UINT64_MAX;
    load_keys(keys);
    assert_int_equal(flush(first), 0);
}

/* Versions 1 and 10 are bulk, and keys 700 to 1399 of the latter are lost. */
static void test_lost_block_of_keyed_bulk_version(void **state)
{
    for (int cleaned = 0; cleaned < 2; cleaned++) {
        open_world(true, false, 1);
        third->down = true;
        load_and_flush(2500, true);
        while (world.version < 9)
            load_one((int32_t)world.version, true);
        first->flush_bytes = UINT64_MAX;
        assert_int_equal(flush(first), 0);
        load_and_flush(2000, true);
        load_and_flush(701, false);
        if (cleaned)
            expire_all(10, 9);
        rot_block(first, 10, 1);
        assert_int_equal(repair(first, first, false), TG_CORRUPT);
        assert_int_equal(cloning.damage.bulk, 10);
        assert_int_equal(continue_without(cloning.damage), 0);
        /* Earlier versions are not copied, and their rows do not replace the lost ones. */
        assert_int_equal(manifest()->run_count, 3);
        check_read((struct msg_read_tablet){.version = 9}, 0, INT32_MAX, false);
        assert_int_equal(count_rows(10), 2500 - 700);
        check_read((struct msg_read_tablet){.version = 11}, 0, 701, false);
        check_read((struct msg_read_tablet){.version = 11}, 1400, INT32_MAX, false);
        world.retention.kept_count = 0;
        expire_all(11, 0);
        assert_int_equal(manifest()->span_count, 0);
        assert_int_equal(clean(), 2500 - 699);
        close_world(state);
    }
}

static void test_lost_keys_do_not_revert_to_older_rows(void **state)
{
    (void)state;
    open_world(true, false, 1);
    load_keys(30);
    expire_all(1, 0);
    load_keys(9);
    expire_all(2, 0);
    rot_run(first, 1, 1);
    assert_int_equal(repair(first, first, false), TG_CORRUPT);
    assert_int_equal(continue_without(cloning.damage), 0);
    assert_int_equal(count_rows(2), 30 - 3);
}

/* Version 6 is corrupt in the tail, or its record is corrupt and its rows are in a run. */
static void test_lost_versions_of_cleaned_tablet(void **state)
{
    for (int flushed = 0; flushed < 2; flushed++) {
        open_cleaned_world(true);
        publish(false, true);
        load_one(71, false);
        load_one(72, false);
        if (flushed) {
            struct rot rot = {local->store->db_version, .from_end = 1};
            assert_int_equal(flush(first), 0);
            store_key_version(&rot.key, TABLET, 6);
            rot_record(local->store, rot);
            restart(first);
        } else {
            rot_block(first, world.rowset - 1, 0);
        }
        assert_int_equal(repair(first, first, false), TG_CORRUPT);
        assert_int_equal(cloning.damage.intact, 4);
        assert_int_equal(result.expired, 3);
        assert_int_equal(continue_without(cloning.damage), 0);
        assert_true(manifest()->flushed <= 4);
        check_all_modes(1);
        check_all_modes(4);
        close_world(state);
    }
}

static void test_read_from_before_loss_fails(void **state)
{
    (void)state;
    open_cleaned_world(true);
    prepare(first, second, true);
    cloning.request.loss_generation = 1;
    cloning.request.replace = true;
    assert_int_equal(run_round(), 0);
    assert_int_equal(flush(first), 0);
    restart(first);
    assert_int_equal(count_rows(4), TG_STALE);
    check_read((struct msg_read_tablet){.version = 4, .loss_generation = 1}, 0, INT32_MAX, false);
}

int main(void)
{
#define TEST(f) cmocka_unit_test_teardown(f, close_world)
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_lost_pack_costs_no_rows),
        TEST(test_only_declared_keys_are_discarded),
        TEST(test_only_declared_bulk_versions_are_discarded),
        cmocka_unit_test(test_lost_block_of_keyed_bulk_version),
        TEST(test_lost_keys_do_not_revert_to_older_rows),
        cmocka_unit_test(test_lost_versions_of_cleaned_tablet),
        TEST(test_read_from_before_loss_fails),
    };

    throttle_init(&unlimited, clock_system(), 0);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
