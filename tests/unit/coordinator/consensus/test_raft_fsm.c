/* SPDX-License-Identifier: Apache-2.0 */
/* Snapshot round trips and corruption detection. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/endian.h"
#include "coordinator/consensus/raft_fsm.h"
#include "coordinator/machine/apply/batch.h"
#include "tests/lib/state_builder.h"

static void build(struct state_builder *builder)
{
    state_builder_init(builder);
    state_builder_participants(builder, 1, 3);
    assert_int_equal(state_builder_db(builder, "shop"), 0);
}

static void test_snapshot_round_trip(void **state)
{
    (void)state;
    struct state_builder builder;
    struct state copy;
    struct buf bytes = BUF_INIT;
    uint64_t index = 0;
    build(&builder);
    assert_int_equal(raft_fsm_encode_snapshot(&builder.state, 4711, &bytes), 0);
    state_init(&copy);
    assert_int_equal(raft_fsm_decode_snapshot(slice_of(bytes.data, bytes.len), &copy, &index, NULL),
                     0);
    assert_int_equal(index, 4711);
    assert_true(state_hash(&copy) == state_hash(&builder.state));
    state_close(&copy);
    buf_close(&bytes);
    state_builder_close(&builder);
}

static void test_restore_replaces_state(void **state)
{
    (void)state;
    struct state_builder builder, other;
    struct buf bytes = BUF_INIT;
    uint64_t index;
    build(&builder);
    build(&other);
    assert_int_equal(state_builder_db(&other, "second"), 0);
    assert_int_equal(raft_fsm_encode_snapshot(&builder.state, 1, &bytes), 0);
    assert_int_equal(
        raft_fsm_decode_snapshot(slice_of(bytes.data, bytes.len), &other.state, &index, NULL), 0);
    assert_true(state_hash(&other.state) == state_hash(&builder.state));
    assert_null(catalog_database(&other.state.catalog, "second"));
    buf_close(&bytes);
    state_builder_close(&builder);
    state_builder_close(&other);
}

static void test_corrupt_snapshot_leaves_state_unchanged(void **state)
{
    (void)state;
    struct state_builder builder;
    struct buf bytes = BUF_INIT;
    uint64_t index;
    build(&builder);
    uint64_t hash = state_hash(&builder.state);
    assert_int_equal(raft_fsm_encode_snapshot(&builder.state, 1, &bytes), 0);
    for (size_t i = 0; i < bytes.len; i++) {
        bytes.data[i] ^= 0x10;
        assert_int_not_equal(
            raft_fsm_decode_snapshot(slice_of(bytes.data, bytes.len), &builder.state, &index, NULL),
            0);
        bytes.data[i] ^= 0x10;
    }
    for (size_t len = 0; len < bytes.len; len++)
        assert_int_not_equal(
            raft_fsm_decode_snapshot(slice_of(bytes.data, len), &builder.state, &index, NULL), 0);
    assert_true(state_hash(&builder.state) == hash);
    buf_close(&bytes);
    state_builder_close(&builder);
}

static void test_unknown_format_is_unsupported(void **state)
{
    (void)state;
    struct state_builder builder;
    struct buf bytes = BUF_INIT;
    struct tg_errmsg msg;
    uint64_t index;
    build(&builder);
    assert_int_equal(raft_fsm_encode_snapshot(&builder.state, 1, &bytes), 0);
    bytes.data[4] = 2;
    assert_int_equal(
        raft_fsm_decode_snapshot(slice_of(bytes.data, bytes.len), &builder.state, &index, &msg),
        TG_UNSUPPORTED);
    assert_string_equal(msg.text, "unknown snapshot format 2");
    buf_close(&bytes);
    state_builder_close(&builder);
}

/* Entries that a snapshot already contains must have no effect when replayed. */
static void test_replay_after_snapshot_is_idempotent(void **state)
{
    (void)state;
    struct state_builder builder;
    struct state copy;
    struct buf bytes = BUF_INIT;
    uint64_t index;
    build(&builder);
    struct state_builder_table table = {.db = "shop", .table = "t", .buckets = 2, .replication = 3};
    assert_int_equal(state_builder_table(&builder, &table), 0);
    size_t from = builder.log.len;
    state_builder_load(&builder, "shop", "t", "one");
    assert_int_equal(
        state_builder_name(&builder, COMMAND_TRUNCATE_TABLE, "shop", "t", false, false), 0);
    state_builder_elapse(&builder, 1000);
    uint64_t hash = state_hash(&builder.state);
    assert_int_equal(raft_fsm_encode_snapshot(&builder.state, 7, &bytes), 0);
    state_init(&copy);
    assert_int_equal(raft_fsm_decode_snapshot(slice_of(bytes.data, bytes.len), &copy, &index, NULL),
                     0);
    for (size_t at = from; at < builder.log.len;) {
        uint32_t count;
        struct tg_errmsg msg;
        size_t len = (size_t)load_u64le(builder.log.data + at);
        at += sizeof(uint64_t);
        assert_int_equal(
            batch_apply(&copy, slice_of(builder.log.data + at, len), NULL, 0, &count, &msg), 0);
        at += len;
    }
    assert_true(state_hash(&copy) == hash);
    state_close(&copy);
    buf_close(&bytes);
    state_builder_close(&builder);
}

/* A leader of the previous release can send either, and libraft can fall back to an older snapshot. */
static void test_log_and_snapshot_of_an_earlier_level_are_refused(void **unused)
{
    (void)unused;
    for (uint32_t level = 0; level <= FEATURE_LEVEL_MAX; level++) {
        const int expected = level < FEATURE_LEVEL_MIN ? TG_UNSUPPORTED : 0;
        struct buf snapshot = BUF_INIT;
        struct state_builder b;
        struct state state;
        uint64_t index;
        uint32_t count;

        state_builder_init_at(&b, level);
        state_init(&state);
        const struct slice entry = slice_of(b.log.data + 8, b.log.len - 8);
        assert_int_equal(batch_apply(&state, entry, NULL, 0, &count, NULL), expected);
        assert_int_equal(raft_fsm_encode_snapshot(&b.state, 1, &snapshot), 0);
        assert_int_equal(raft_fsm_decode_snapshot(buf_slice(&snapshot), &state, &index, NULL),
                         expected);
        buf_close(&snapshot);
        state_close(&state);
        state_builder_close(&b);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_log_and_snapshot_of_an_earlier_level_are_refused),
        cmocka_unit_test(test_snapshot_round_trip),
        cmocka_unit_test(test_restore_replaces_state),
        cmocka_unit_test(test_corrupt_snapshot_leaves_state_unchanged),
        cmocka_unit_test(test_unknown_format_is_unsupported),
        cmocka_unit_test(test_replay_after_snapshot_is_idempotent),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
