/* SPDX-License-Identifier: Apache-2.0 */
/* Replica status transitions (rule 3: lagging replicas do not count), and garbage collection during
 * a repair (rule 10: only the log authorizes garbage collection). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "tests/lib/state_builder.h"

static struct tablet *tablet_of(struct state_builder *b)
{
    return state_builder_find(b, "d", "t")->tablets[0];
}

static int setup(void **state)
{
    struct state_builder *b = malloc(sizeof *b);
    struct state_builder_table table = {.db = "d", .table = "t", .buckets = 1, .replication = 3};
    state_builder_init(b);
    state_builder_participants(b, 1, 3);
    assert_int_equal(state_builder_db(b, "d"), 0);
    assert_int_equal(state_builder_table(b, &table), 0);
    *state = b;
    return 0;
}

static int teardown(void **state)
{
    struct state_builder *b = *state;
    state_builder_verify(b);
    state_builder_close(b);
    free(b);
    return 0;
}

static int apply(struct state_builder *b, enum command_type type, unsigned slot, version_t version)
{
    const struct tablet *tablet = tablet_of(b);
    struct command command =
        state_builder_replica_command(type, tablet, tablet->replicas[slot].node, version);
    return state_builder_apply(b, &command);
}

/* Commits a load that these slots have sealed. */
static struct txn *committed(struct state_builder *b, const char *label, uint8_t sealed)
{
    assert_int_equal(state_builder_begin(b, 1, "d", "t", label, false), 0);
    txn_id txn = b->last.txn;
    assert_int_equal(state_builder_done(b, txn, b->last.rowset, 1, sealed), 0);
    return txn_table_find(&b->state.txns, txn);
}

static struct txn *visible(struct state_builder *b, const char *label, uint8_t sealed)
{
    struct txn *txn = committed(b, label, sealed);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, txn->id, sealed & 3), 0);
    return txn;
}

static void assert_status(struct state_builder *b, unsigned slot, bool lagging, bool catching_up)
{
    assert_int_equal(tablet_of(b)->replicas[slot].lagging, lagging);
    assert_int_equal(tablet_of(b)->replicas[slot].catching_up, catching_up);
    assert_int_equal(b->state.catalog.lagging_count, lagging);
}

static void test_lag_catch_up_and_verify(void **state)
{
    struct state_builder *b = *state;
    visible(b, "a", 3);
    assert_status(b, 2, true, false);
    assert_int_equal(tablet_of(b)->replicas[2].first_missing, 1);
    assert_int_equal(apply(b, COMMAND_REPLICA_VERIFY, 2, 1), TG_STALE);
    assert_int_equal(apply(b, COMMAND_REPLICA_CATCH_UP, 2, 0), 0);
    assert_status(b, 2, true, true);
    assert_int_equal(apply(b, COMMAND_REPLICA_CATCH_UP, 2, 0), 0);
    assert_true(b->last.repeated);
    assert_int_equal(apply(b, COMMAND_REPLICA_VERIFY, 2, 1), 0);
    assert_status(b, 2, false, false);
    assert_int_equal(tablet_of(b)->replicas[2].first_missing, 0);
    assert_int_equal(apply(b, COMMAND_REPLICA_VERIFY, 2, 1), 0);
    assert_true(b->last.repeated);
}

/* Verification is judged at apply time, when the replica may have missed another version. */
static void test_verify_fails_after_another_miss(void **state)
{
    struct state_builder *b = *state;
    visible(b, "a", 3);
    /* Begun before REPLICA_CATCH_UP, so the replica is not in its plan. */
    assert_int_equal(state_builder_begin(b, 1, "d", "t", "old", false), 0);
    txn_id old = b->last.txn;
    rowset_id rowset = b->last.rowset;
    assert_int_equal(apply(b, COMMAND_REPLICA_CATCH_UP, 2, 0), 0);
    assert_int_equal(state_builder_done(b, old, rowset, 1, 3), 0);
    assert_status(b, 2, true, true); /* still catching up: no write failed */
    assert_int_equal(apply(b, COMMAND_REPLICA_VERIFY, 2, 1), TG_STALE);
    assert_int_equal(apply(b, COMMAND_REPLICA_VERIFY, 2, 2), 0);
    assert_status(b, 2, false, false);
}

/* Repair converges under steady load: versions that the replica wrote need not be bound yet. */
static void test_verify_with_versions_in_flight(void **state)
{
    struct state_builder *b = *state;
    visible(b, "a", 3);
    assert_int_equal(apply(b, COMMAND_REPLICA_CATCH_UP, 2, 0), 0);
    struct txn *second = visible(b, "b", 7);
    struct txn *third = committed(b, "c", 7);
    assert_int_equal(second->loads[0].tablets[0].sealed, 7);
    assert_status(b, 2, true, true);
    /* The transactions wait for the replica, which keeps their staged rowsets and publish lists. */
    assert_false(second->confirmed);
    assert_int_equal(apply(b, COMMAND_REPLICA_VERIFY, 2, 1), 0);
    assert_status(b, 2, false, false);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_CONFIRM, second->id, 4), 0);
    assert_true(second->confirmed);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, third->id, 6), 0);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_CONFIRM, third->id, 1), 0);
    assert_true(third->confirmed);
}

static void test_catching_up_is_not_in_quorum(void **state)
{
    struct state_builder *b = *state;
    visible(b, "a", 3);
    assert_int_equal(apply(b, COMMAND_REPLICA_CATCH_UP, 2, 0), 0);
    assert_int_equal(state_builder_begin(b, 1, "d", "t", "b", false), 0);
    assert_int_equal(state_builder_done(b, b->last.txn, b->last.rowset, 1, 5), TG_QUORUM);
    struct txn *txn = committed(b, "c", 7);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, txn->id, 5), TG_QUORUM);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, txn->id, 3), 0);
}

static void test_failed_write_ends_catch_up(void **state)
{
    struct state_builder *b = *state;
    visible(b, "a", 3);
    assert_int_equal(apply(b, COMMAND_REPLICA_CATCH_UP, 2, 0), 0);
    struct txn *second = visible(b, "b", 7);
    visible(b, "c", 3); /* the replica fails a planned write */
    assert_status(b, 2, true, false);
    assert_int_equal(tablet_of(b)->replicas[2].first_missing, 1);
    assert_true(second->confirmed); /* the replica is no longer awaited */
    assert_int_equal(apply(b, COMMAND_REPLICA_VERIFY, 2, 3), TG_STALE);
}

/* An old load that commits after verification puts the replica straight back to catching up, so
 * that new loads still write to it. */
static void test_old_load_resumes_catch_up(void **state)
{
    struct state_builder *b = *state;
    visible(b, "a", 3);
    assert_int_equal(state_builder_begin(b, 1, "d", "t", "old", false), 0);
    txn_id old = b->last.txn;
    rowset_id rowset = b->last.rowset;
    assert_int_equal(apply(b, COMMAND_REPLICA_CATCH_UP, 2, 0), 0);
    assert_int_equal(apply(b, COMMAND_REPLICA_VERIFY, 2, 1), 0);
    assert_status(b, 2, false, false);
    assert_int_equal(state_builder_done(b, old, rowset, 1, 3), 0);
    assert_status(b, 2, true, true);
    assert_int_equal(tablet_of(b)->replicas[2].first_missing, 2);
    struct txn *next = committed(b, "next", 7);
    assert_status(b, 2, true, true);
    assert_int_equal(apply(b, COMMAND_REPLICA_VERIFY, 2, 2), 0);
    assert_int_equal(next->loads[0].tablets[0].sealed, 7);
    assert_status(b, 2, false, false);
}

static void test_corrupt_version_marks_lagging(void **state)
{
    struct state_builder *b = *state;
    state_builder_load(b, "d", "t", "a");
    state_builder_load(b, "d", "t", "b");
    assert_int_equal(apply(b, COMMAND_REPLICA_LACKS, 1, 3), TG_NOT_FOUND);
    assert_int_equal(apply(b, COMMAND_REPLICA_LACKS, 1, 0), TG_NOT_FOUND);
    assert_int_equal(apply(b, COMMAND_REPLICA_LACKS, 1, 2), 0);
    assert_status(b, 1, true, false);
    assert_int_equal(apply(b, COMMAND_REPLICA_CATCH_UP, 1, 0), 0);
    /* More corruption found during the repair restarts it. */
    assert_int_equal(apply(b, COMMAND_REPLICA_LACKS, 1, 1), 0);
    assert_status(b, 1, true, false);
    assert_int_equal(tablet_of(b)->replicas[1].first_missing, 1);
    assert_int_equal(apply(b, COMMAND_REPLICA_VERIFY, 1, 2), TG_STALE);
    assert_int_equal(apply(b, COMMAND_REPLICA_CATCH_UP, 1, 0), 0);
    assert_int_equal(apply(b, COMMAND_REPLICA_VERIFY, 1, 2), 0);
    assert_int_equal(apply(b, COMMAND_REPLICA_VERIFY, 1, 77), 0);
    assert_true(b->last.repeated);
}

static void test_truncate_during_catch_up(void **state)
{
    struct state_builder *b = *state;
    visible(b, "a", 3);
    assert_int_equal(apply(b, COMMAND_REPLICA_CATCH_UP, 2, 0), 0);
    assert_int_equal(state_builder_name(b, COMMAND_TRUNCATE_TABLE, "d", "t", false, false), 0);
    struct txn *txn = txn_table_find(&b->state.txns, b->last.txn);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, txn->id, 3), 0);
    assert_false(txn->confirmed);
    assert_int_equal(apply(b, COMMAND_REPLICA_VERIFY, 2, 1), 0);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_CONFIRM, txn->id, 4), 0);
    assert_true(txn->confirmed);
}

static bool is_dead(struct state_builder *b, txn_id txn, node_id node)
{
    return state_staged_is_garbage(&b->state, txn, catalog_has_lagging(&b->state.catalog, node));
}

/* Rule 10: a clone stages rowsets of long finished transactions. */
static void test_clone_in_progress_is_not_garbage(void **state)
{
    struct state_builder *b = *state;
    struct txn *old = visible(b, "a", 3);
    node_id node = tablet_of(b)->replicas[2].node;
    node_id other = tablet_of(b)->replicas[0].node;
    assert_int_equal(state_builder_begin(b, 1, "d", "t", "x", false), 0);
    txn_id aborted = b->last.txn;
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_ABORT, aborted), 0);
    assert_true(old->confirmed);
    assert_true(old->id < b->state.txn_low_water);
    assert_true(is_dead(b, old->id, other));
    assert_false(is_dead(b, old->id, node));
    assert_true(is_dead(b, aborted, node));
    assert_false(is_dead(b, b->state.next_txn, node));
    /* The same holds after the transaction is evicted. */
    txn_id id = old->id;
    state_builder_elapse(b, UINT64_C(13) * 3600 * 1000);
    assert_int_equal(state_builder_evict(b, id), 0);
    assert_false(is_dead(b, id, node));
    assert_int_equal(apply(b, COMMAND_REPLICA_CATCH_UP, 2, 0), 0);
    assert_false(is_dead(b, id, node));
    assert_int_equal(apply(b, COMMAND_REPLICA_VERIFY, 2, 1), 0);
    assert_true(is_dead(b, id, node));
}

static void test_drop_table_updates_lagging_count(void **state)
{
    struct state_builder *b = *state;
    struct state_builder_table table = {.db = "d", .table = "u", .buckets = 2, .replication = 3};
    assert_int_equal(state_builder_table(b, &table), 0);
    assert_int_equal(state_builder_begin(b, 1, "d", "u", "u", false), 0);
    txn_id txn = b->last.txn;
    assert_int_equal(state_builder_done(b, txn, b->last.rowset, 3, 3), 0);
    assert_int_equal(b->state.catalog.lagging_count, 2);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, txn, 3), 0);
    assert_int_equal(state_builder_name(b, COMMAND_DROP_TABLE, "d", "u", false, false), 0);
    assert_int_equal(b->state.catalog.lagging_count, 0);
}

static void test_unknown_replica_fails(void **state)
{
    struct state_builder *b = *state;
    const enum command_type types[] = {COMMAND_REPLICA_LACKS, COMMAND_REPLICA_CATCH_UP,
                                       COMMAND_REPLICA_VERIFY};
    for (size_t i = 0; i < 3; i++) {
        struct command command = state_builder_replica_command(types[i], tablet_of(b), 77, 1);
        assert_int_equal(state_builder_apply(b, &command), TG_NOT_FOUND);
        command = state_builder_replica_command(types[i], &(struct tablet){.id = 77}, 1, 1);
        assert_int_equal(state_builder_apply(b, &command), TG_NOT_FOUND);
    }
}

int main(void)
{
#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_lag_catch_up_and_verify),
        TEST(test_verify_fails_after_another_miss),
        TEST(test_verify_with_versions_in_flight),
        TEST(test_catching_up_is_not_in_quorum),
        TEST(test_failed_write_ends_catch_up),
        TEST(test_old_load_resumes_catch_up),
        TEST(test_corrupt_version_marks_lagging),
        TEST(test_truncate_during_catch_up),
        TEST(test_clone_in_progress_is_not_garbage),
        TEST(test_drop_table_updates_lagging_count),
        TEST(test_unknown_replica_fails),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
