/* SPDX-License-Identifier: Apache-2.0 */
/* Reverts on replicas that compact and clean independently. */
#include <sys/param.h>

#include "common/base/knob.h"
#include "participant/storage/compact/compaction.h"
#include "tests/lib/rowset_maker.h"
#include "tests/lib/test_dir.h"
#include "tests/unit/participant/storage/compact/replica_world.h"

/* Makes the next load one whose rows give way to all that was written after `version`. */
static void make_conditional(version_t version)
{
    world.unless_after[world.version + 1] = version;
    world.rule = RULE_REPLACE;
}

static void revert_keys_at_random(void)
{
    const uint8_t rule = world.rule;
    const version_t read = world.version - below(MIN(world.version, 6));

    make_conditional(MAX(MAX(world.retention.horizon, world.truncated[world.version]), read));
    const uint32_t count = add_random_segment();
    stage(count, count);
    publish(false, true);
    world.rule = rule;
}

static void revert_load_at_random(void)
{
    const version_t era = world.truncated[world.version];

    if (era == world.version)
        return;
    const version_t load = world.toggled[world.version + 1] = era + 1 + below(world.version - era);
    publish(false, true);
    hidden_loads_toggle(&world.hidden, load, world.version);
    for (version_t v = world.version - 1; v <= world.version; v++)
        check_read((struct msg_read_tablet){.version = v, .in_key_order = v % 2, .only_load = load},
                   0, INT32_MAX, true);
}

static void test_random_histories(void **state)
{
    for (unsigned seed = 0; seed < 5; seed++) {
        const bool unique = seed % 4 != 0;

        open_world(unique, false, seed);
        if (seed % 4 >= 2)
            use_rules(seed % 4 == 3);
        if (seed == 4)
            use_trim_marks();
        load_one(0, false);
        for (int step = 0; step < 60; step++) {
            if (below(12) == 0)
                restore_at_random();
            else if (below(3) == 0)
                (unique ? revert_keys_at_random : revert_load_at_random)();
            else
                load_random(!unique && step % 19 == 1);
            if (step > 10 && below(5) == 0)
                expire_at_random();
            hidden_loads_forget(&world.hidden, &world.retention, 0);
            for (struct replica *r = first; r < first + REPLICAS; r++)
                maintain_at_random(r);
            check_all_modes(step % 2 == 0 ? world.version
                                          : retention_next(&world.retention, below(world.version)));
        }
        expire_at_random();
        clean();
        check_local_scans();
        close_world(state);
    }
}

/* Version 2 deletes a key while version 3 reverts it, and all of them expire before the last is flushed. */
static void test_tombstone_outlasts_the_row_that_it_overrides(void **state)
{
    for (int by_merge = 0; by_merge < 2; by_merge++) {
        open_world(true, false, 1);
        load_keys(2);
        load_one(1, true);
        if (by_merge)
            assert_int_equal(flush(first), 0);
        make_conditional(1);
        load_keys(2);
        expire(3, 0);
        assert_int_equal(adopt(first, &world.retention), 0);
        first->flush_rows = 3;
        if (by_merge)
            assert_int_equal(merge_by(first, (struct merge_policy){.thorough = true}, false).count,
                             1);
        else
            assert_int_equal(flush(first), 0);
        assert_int_equal(manifest()->flushed, 2);
        check_local_scans();
        assert_int_equal(clean(), 1);
        check_local_scans();
        close_world(state);
    }
}

static void test_pruning_keeps_a_tombstone_that_a_revert_needs(void **state)
{
    knobs_drawn[KNOB_WORK_ROWS_MAX] = 1;
    open_world(true, false, 1);
    load_keys(40);
    assert_int_equal(flush(first), 0);
    load_one(1, true);
    assert_int_equal(flush(first), 0);
    make_conditional(1);
    load_keys(2);
    expire(3, 0);
    assert_int_equal(adopt(first, &world.retention), 0);
    for (int i = 0; i < 2; i++)
        assert_true(merge_by(first, (struct merge_policy){.thorough = true}, false).prunes);
    check_local_scans();
    assert_int_equal(clean(), 39);
    check_local_scans();
    close_world(state);
    knobs_drawn[KNOB_WORK_ROWS_MAX] = 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_tombstone_outlasts_the_row_that_it_overrides),
        cmocka_unit_test(test_pruning_keeps_a_tombstone_that_a_revert_needs),
        cmocka_unit_test(test_random_histories),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
