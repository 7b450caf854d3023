/* SPDX-License-Identifier: Apache-2.0 */
/* Changes of replication_num under open and unpublished transactions. */
#include "coordinator/machine/state/replication.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "coordinator/machine/state/archive_table.h"
#include "tests/lib/state_builder.h"

static int setup(void **state)
{
    struct state_builder *b = *state = malloc(sizeof *b);

    state_builder_init(b);
    assert_int_equal(state_builder_db(b, "d"), 0);
    return 0;
}

static int teardown(void **state)
{
    state_builder_verify(*state);
    state_builder_close(*state);
    free(*state);
    return 0;
}

static struct tablet *tablet_of(struct state_builder *b)
{
    return state_builder_find(b, "d", "t")->tablets[0];
}

/* Three participants. Slot i of table t is on participant i + 1. */
static void create(struct state_builder *b, uint8_t replication)
{
    state_builder_participants(b, 1, 3);
    assert_int_equal(state_builder_table(
                         b, &(struct state_builder_table){"d", "t", 1, .replication = replication}),
                     0);
}

static int move(struct state_builder *b, enum command_type type, node_id node)
{
    const struct tablet *tablet = tablet_of(b);

    return state_builder_apply(
        b, &(struct command){.type = type,
                             .move = {tablet->id, node, tablet->table->placement_epoch}});
}

static void set_status(struct state_builder *b, enum command_type type, node_id node)
{
    struct command command =
        state_builder_replica_command(type, tablet_of(b), node, tablet_last_touched(tablet_of(b)));

    assert_int_equal(state_builder_apply(b, &command), 0);
}

static void repair(struct state_builder *b, node_id node)
{
    set_status(b, COMMAND_REPLICA_CATCH_UP, node);
    set_status(b, COMMAND_REPLICA_VERIFY, node);
}

static int step(struct state_builder *b, uint8_t replication)
{
    int err =
        state_builder_apply(b, &(struct command){.type = COMMAND_TABLET_REPLICATION,
                                                 .replication = {tablet_of(b)->id, replication}});

    state_builder_verify(b);
    return err;
}

static struct apply_result begin(struct state_builder *b, const char *label)
{
    assert_int_equal(state_builder_begin(b, 1, "d", "t", label, true), 0);
    return b->last;
}

static void test_quorum_rises_after_the_clone(void **state)
{
    struct state_builder *b = *state;

    create(b, 1);
    state_builder_load(b, "d", "t", "a");
    assert_int_equal(step(b, 2), TG_STALE);
    assert_int_equal(state_builder_replication(b, "t", 3), 0);
    for (uint8_t node = 2; node <= 3; node++) {
        assert_true(replication_is_changing(tablet_of(b)));
        assert_int_equal(move(b, COMMAND_REPLICA_ADD, node), 0);
        assert_int_equal(step(b, node), TG_BUSY);
        repair(b, node);
        assert_int_equal(tablet_write_quorum(tablet_of(b)), node - 1);
        assert_int_equal(step(b, node), 0);
        assert_int_equal(step(b, node), TG_STALE);
        assert_int_equal(tablet_write_quorum(tablet_of(b)), 2);
    }
    assert_false(replication_is_changing(tablet_of(b)));
}

static void test_quorum_rises_after_older_loads(void **state)
{
    struct state_builder *b = *state;

    create(b, 1);
    struct apply_result old = begin(b, "old");
    assert_int_equal(state_builder_replication(b, "t", 2), 0);
    assert_int_equal(move(b, COMMAND_REPLICA_ADD, 2), 0);
    repair(b, 2);
    assert_int_equal(step(b, 2), TG_BUSY);
    assert_int_equal(replication_blocker(&b->state, tablet_of(b))->id, old.txn);
    assert_int_equal(state_builder_done(b, old.txn, old.rowset, 1, 1), 0);
    assert_int_equal(step(b, 2), TG_BUSY);
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, old.txn), 0);
    assert_int_equal(step(b, 2), TG_BUSY); /* the new replica lacks that version */
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, old.txn, 1), 0);
    repair(b, 2);

    struct apply_result recent = begin(b, "recent");
    assert_int_equal(step(b, 2), 0);
    assert_int_equal(state_builder_done(b, recent.txn, recent.rowset, 1, 1), TG_QUORUM);
    assert_int_equal(state_builder_done(b, recent.txn, recent.rowset, 1, 1 | 2), 0);
}

static void test_removal_keeps_acknowledged_loads(void **state)
{
    struct state_builder *b = *state;

    create(b, 3);
    struct apply_result load = begin(b, "a");
    assert_int_equal(state_builder_done(b, load.txn, load.rowset, 1, 1 | 2), 0);
    assert_int_equal(state_builder_replication(b, "t", 1), 0);
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 3), TG_REFUSED);
    assert_int_equal(step(b, 1), TG_STALE);
    assert_int_equal(step(b, 2), 0);
    assert_int_equal(step(b, 1), TG_BUSY);
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 1), TG_BUSY);
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 3), 0);
    assert_int_equal(step(b, 1), 0);

    /* Under the new quorum, one of the two is enough. The other must not be the one that stays. */
    load = begin(b, "b");
    assert_int_equal(state_builder_done(b, load.txn, load.rowset, 1, 2), 0);
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 2), TG_BUSY);
    b->reachability.known = true;
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, load.txn), 0);
    assert_int_equal(tablet_of(b)->table->unpublished, 1);
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 2), TG_REFUSED);
    assert_true(replication_is_changing(tablet_of(b)));
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 1), 0);
    assert_false(replication_is_changing(tablet_of(b)));
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, load.txn, 2), 0);
}

static void test_removal_waits_for_loads_with_the_old_quorum(void **state)
{
    struct state_builder *b = *state;

    create(b, 2);
    struct apply_result old = begin(b, "old");
    assert_int_equal(state_builder_replication(b, "t", 1), 0);
    assert_int_equal(step(b, 1), 0);
    begin(b, "recent");
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 1), TG_BUSY);
    assert_int_equal(replication_blocker(&b->state, tablet_of(b))->id, old.txn);
    assert_int_equal(state_builder_done(b, old.txn, old.rowset, 1, 1 | 2), 0);
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 1), 0);
}

static void test_lowering_to_the_last_healthy_replica(void **state)
{
    struct state_builder *b = *state;

    create(b, 3);
    state_builder_load(b, "d", "t", "a");
    set_status(b, COMMAND_REPLICA_LACKS, 3);
    assert_int_equal(state_builder_replication(b, "t", 1), 0);
    assert_int_equal(step(b, 2), 0);
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 1), TG_REFUSED); /* the quorum is still two */
    set_status(b, COMMAND_REPLICA_LACKS, 2);
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 3), 0);
    assert_int_equal(step(b, 1), 0);
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 1), TG_REFUSED);
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 2), 0);
}

static void test_step_ends_only_its_tables_leases(void **state)
{
    struct state_builder *b = *state;

    create(b, 2);
    assert_int_equal(
        state_builder_table(b, &(struct state_builder_table){"d", "other", 1, .replication = 1}),
        0);
    assert_int_equal(state_builder_replication(b, "t", 1), 0);
    assert_int_equal(state_builder_lease(b, 1, "d", "t", 4), 0);
    assert_int_equal(state_builder_lease(b, 1, "d", "other", 4), 0);
    assert_int_equal(step(b, 1), 0);
    assert_int_equal(b->state.load_leases.count, 1);
    assert_int_equal(b->state.load_leases.list[0].table, state_builder_find(b, "d", "other")->id);
}

static void assert_targets(struct state_builder *b, unsigned grows, unsigned fixed,
                           unsigned archive)
{
    state_builder_verify(b);
    assert_int_equal(state_builder_find(b, "d", "t")->replication, grows);
    assert_int_equal(state_builder_find(b, "d", "fixed")->replication, fixed);
    assert_int_equal(archive_table(&b->state)->replication, archive);
    assert_int_equal(tablet_write_quorum(tablet_of(b)), 1);
}

static void test_default_follows_the_cluster(void **state)
{
    struct state_builder *b = *state;
    struct state_builder_table table = {"d", "fixed", 1, .replication = 1};
    struct command drain = {.type = COMMAND_NODE_DRAIN, .node = {.node = 3, .drain = true}};

    state_builder_participants(b, 1, 1);
    assert_int_equal(state_builder_table(b, &table), 0);
    table.table = "t";
    table.replication_grows = true;
    assert_int_equal(state_builder_table(b, &table), 0);
    assert_int_equal(
        state_builder_apply(b, &(struct command){.type = COMMAND_ARCHIVE_CREATE,
                                                 .archive_create = {.count = 1, .nodes = {1}}}),
        0);
    assert_int_equal(state_builder_replication(b, "t", 2), TG_REFUSED);
    state_builder_participants(b, 2, 2);
    assert_targets(b, 2, 1, 2);
    state_builder_participants(b, 3, 4);
    assert_targets(b, 3, 1, 3);
    assert_int_equal(
        state_builder_apply(b, &(struct command){.type = COMMAND_NODE_DROP,
                                                 .node = {4, state_builder_epoch(b, 4), false}}),
        0);
    assert_int_equal(state_builder_apply(b, &drain), TG_REFUSED);
    assert_int_equal(
        state_builder_apply(b, &(struct command){.type = COMMAND_NODE_DROP,
                                                 .node = {2, state_builder_epoch(b, 2), false}}),
        0);
    assert_targets(b, 3, 1, 2);
    assert_int_equal(state_builder_replication(b, "t", 1), 0);
    assert_int_equal(state_builder_apply(b, &drain), 0);
    assert_targets(b, 1, 1, 1);
    state_builder_participants(b, 5, 6);
    assert_targets(b, 1, 1, 3);
}

int main(void)
{
#define TEST(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_quorum_rises_after_the_clone),
        TEST(test_quorum_rises_after_older_loads),
        TEST(test_removal_keeps_acknowledged_loads),
        TEST(test_removal_waits_for_loads_with_the_old_quorum),
        TEST(test_lowering_to_the_last_healthy_replica),
        TEST(test_step_ends_only_its_tables_leases),
        TEST(test_default_follows_the_cluster),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
