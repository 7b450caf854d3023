/* SPDX-License-Identifier: Apache-2.0 */
/* Merges of runs whose keys overlap little. A copied block is recognized by its number of rows. */
#include "participant/storage/compact/compaction.h"
#include "participant/storage/store/rowset_reader.h"
#include "tests/lib/rowset_maker.h"
#include "tests/lib/test_dir.h"
#include "tests/unit/participant/storage/compact/replica_world.h"

enum { FLUSHED_BLOCK_ROWS = 4, MERGED_BLOCK_ROWS = 3 };

static void flush_keys(int32_t from, int32_t to, int32_t deleted)
{
    for (int32_t k = from; k < to; k++)
        add_row(k, k == deleted);
    stage((uint32_t)(to - from), (uint32_t)(to - from));
    publish(false, true);
    local->block_rows = FLUSHED_BLOCK_ROWS;
    assert_int_equal(flush(first), 0);
    local->block_rows = MERGED_BLOCK_ROWS;
}

static int merge_all(void)
{
    struct compaction work = begin_work(first);
    int err = compaction_merge(
        &work, (struct merge_plan){.count = work.state.manifest->run_count, .tiered = true});

    tablet_state_close(&work.state);
    return err;
}

static uint32_t copied_blocks(void)
{
    struct rowset_reader reader;
    uint32_t count = 0;

    assert_int_equal(
        rowset_reader_open(local->store, TABLET, manifest()->runs[0].newest.id, &reader), 0);
    for (uint32_t i = 0; i < reader.meta->block_count; i++)
        count += reader.meta->blocks[i].rows == FLUSHED_BLOCK_ROWS;
    rowset_reader_close(&reader);
    return count;
}

static void test_only_isolated_blocks_are_copied(void **state)
{
    /* The first run has the keys [100, 140). */
    static const struct {
        int32_t from, to, deleted;
        bool text_keys, expires;
        uint32_t copied;
    } cases[] = {
        {140, 180, .copied = 20},
        {60, 100, .copied = 20},
        {139, 179, .copied = 18}, /* one key in common, at either end */
        {61, 101, .copied = 18},
        {120, 121, .copied = 9},
        {108, 109, .copied = 7}, /* the two blocks before it are too few */
        {140, 180, .deleted = 150, .copied = 10},
        {140, 180, .text_keys = true}, /* the metadata cannot tell them apart */
        {140, 180, .expires = true},
    };

    for (size_t i = 0; i < 2 * sizeof cases / sizeof *cases; i++) {
        const bool unique = i % 2 == 0;

        if (!unique && cases[i / 2].deleted != 0)
            continue;
        open_world(unique, cases[i / 2].text_keys, 1);
        flush_keys(100, 140, 0);
        flush_keys(cases[i / 2].from, cases[i / 2].to, cases[i / 2].deleted);
        if (cases[i / 2].expires) {
            expire(2, 0);
            assert_int_equal(adopt(first, &world.retention), 0);
        }
        assert_int_equal(merge_all(), 0);
        assert_int_equal(copied_blocks(), cases[i / 2].copied);
        assert_int_equal(manifest()->runs[0].tombstones, cases[i / 2].deleted != 0);
        check_local_scans();
        check_all_modes(2);
        close_world(state);
    }
}

static void test_blocks_with_other_columns_are_not_copied(void **state)
{
    (void)state;
    open_world(false, false, 1);
    flush_keys(0, 40, -1);
    world.schema.id++;
    world.schema.columns[1].id++;
    flush_keys(40, 80, -1);
    assert_int_equal(merge_all(), 0);
    assert_int_equal(copied_blocks(), 0);
}

static void test_random_histories_with_growing_keys(void **state)
{
    for (unsigned seed = 0; seed < 2; seed++) {
        open_world(seed == 0, false, seed);
        for (int32_t step = 0, end = 0; step < 30; step++) {
            const int32_t from = below(6) == 0 ? (int32_t)below(1 + (uint32_t)end)
                                               : end - (int32_t)below(2) * (end > 0);
            const int32_t to = from + 1 + (int32_t)below(50);

            flush_keys(from, to, -1);
            end = to > end ? to : end;
            merge(first, below(3) == 0, false);
            check_all_modes(world.version);
            check_all_modes(below(world.version));
        }
        assert_true(copied_blocks() > 0);
        assert_int_equal(tablet_set_run_stats(local->tablets).discards, 0);
        check_local_scans();
        close_world(state);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_only_isolated_blocks_are_copied),
        cmocka_unit_test_teardown(test_blocks_with_other_columns_are_not_copied, close_world),
        cmocka_unit_test(test_random_histories_with_growing_keys),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
