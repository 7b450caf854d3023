/* SPDX-License-Identifier: Apache-2.0 */
/* A rebucketing of partition p, with tablets 0 and 1, against concurrent loads. Tablet 2 is partition q. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "coordinator/leader/txn/reservations.h"
#include "coordinator/leader/txn/txn_plan.h"
#include "coordinator/leader/txn/txn_sweeper.h"
#include "coordinator/machine/state/horizon.h"
#include "coordinator/machine/state/rebucket.h"
#include "tests/lib/state_builder.h"

enum { SOURCE = 0x3, OTHER = 0x4, STAGED = 0x38, ALL_SLOTS = 7 };

static struct state_builder b;
static struct apply_result copy;

static struct table *table(void)
{
    return state_builder_find(&b, "d", "t");
}

static int step(void)
{
    return state_builder_apply(
        &b, &(struct command){
                .type = COMMAND_REBUCKET_STEP,
                .rebucket = {.table = table()->id, .candidate_count = 3, .candidates = {1, 2, 3}}});
}

/* The same label repeats the request. */
static int begin(char label, struct commit_options commit_options, bool two_phase)
{
    return state_builder_apply(
        &b,
        &(struct command){.type = COMMAND_TXN_BEGIN,
                          .begin = {.key = {1, state_builder_epoch(&b, 1), 1000 + (uint64_t)label},
                                    .db = "d",
                                    .table = "t",
                                    .label = {label},
                                    .two_phase = two_phase,
                                    .commit_options = commit_options}});
}

static struct apply_result start_load(bool full_plan, bool two_phase)
{
    assert_int_equal(begin('l', (struct commit_options){.full_plan = full_plan}, two_phase), 0);
    return b.last;
}

static int finish(struct apply_result load, uint64_t tablets)
{
    return state_builder_done(&b, load.txn, load.rowset, tablets, ALL_SLOTS);
}

static void create_table(void)
{
    const struct state_builder_table definition = {.db = "d",
                                                   .table = "t",
                                                   .buckets = 2,
                                                   .replication = 3,
                                                   .occ = true,
                                                   .partitions = "pq",
                                                   .partition_buckets = {2, 1}};

    assert_int_equal(state_builder_table(&b, &definition), 0);
}

static int setup(void **state)
{
    (void)state;
    state_builder_init(&b);
    state_builder_participants(&b, 1, 3);
    state_builder_db(&b, "d");
    create_table();
    state_builder_load(&b, "d", "t", "first");
    return state_builder_apply(&b, &(struct command){.type = COMMAND_ACTION_REQUEST,
                                                     .action_request = {.table = table()->id,
                                                                        .kind = ACTION_REBUCKET,
                                                                        .partition = "p",
                                                                        .buckets = 3}});
}

static int teardown(void **state)
{
    (void)state;
    state_builder_verify(&b);
    state_builder_close(&b);
    return 0;
}

static void start_copy(void)
{
    struct rebucket_order order = {0};

    assert_int_equal(step(), 0);
    rebucket_offer(&b.state, &(table_id){0}, &order);
    assert_int_equal(begin('c', (struct commit_options){.staged = order.staged}, false), 0);
    copy = b.last;
    assert_int_equal(begin('x', (struct commit_options){.staged = order.staged}, false),
                     TG_REFUSED);
    state_builder_verify(&b);
}

static void assert_rolls_back(void)
{
    assert_int_equal(step(), 0);
    assert_null(rebucket_action(table()));
    assert_int_equal(table()->tablet_count, 3);
}

static void test_load_with_partial_plan_continues_in_new_tablets(void **state)
{
    struct msg_txn_begin_reply plan;

    (void)state;
    start_copy();
    struct apply_result load = start_load(false, false);
    msg_txn_begin_reply_init(&plan);
    assert_int_equal(
        txn_plan_fill(&b.state, txn_table_find(&b.state.txns, load.txn), load.rowset, NULL, &plan),
        0);
    assert_true(plan.tablet_count == 1 && plan.has_more_partitions);
    msg_txn_begin_reply_close(&plan);
    assert_int_equal(finish(copy, STAGED), 0);
    assert_int_equal(finish(start_load(true, false), OTHER | STAGED), 0);
    assert_int_equal(step(), TG_STALE);
    assert_int_equal(state_builder_publish(&b, COMMAND_TXN_VISIBLE, copy.txn, ALL_SLOTS), 0);
    assert_int_equal(step(), 0);
    assert_null(rebucket_action(table()));
    assert_int_equal(partition_by_name(&table()->partitions, "p")->bucket_count, 3);
}

static void test_copied_tombstones_are_no_deletion(void **state)
{
    (void)state;
    start_copy();
    table()->schema.merge_on_write = true;
    txn_table_find(&b.state.txns, copy.txn)->loads[0].deletes = true;
    assert_int_equal(finish(copy, STAGED), 0);
    assert_int_equal(table()->committed, 2);
    assert_int_equal(table()->deleted, 0);
    /* The teardown replays the log, which has neither change. */
    table()->schema.merge_on_write = false;
    txn_table_find(&b.state.txns, copy.txn)->loads[0].deletes = false;
}

/* Turns the staged copy into one that a cluster has kept from feature level 2. No command does that,
 * so the test's log no longer leads to its state. */
static void set_copy_once(void)
{
    rebucket_action(table())->copy.phase = COPY_ONCE;
}

static int teardown_without_replay(void **state)
{
    (void)state;
    state_builder_restore(&b);
    state_builder_check(&b.state);
    state_builder_close(&b);
    return 0;
}

static void test_loses_to_a_commit(void **state)
{
    (void)state;
    start_copy();
    set_copy_once();
    assert_int_equal(finish(start_load(true, false), SOURCE), 0);
    assert_int_equal(finish(copy, STAGED), TG_CONFLICT);
    assert_rolls_back();
    assert_int_equal(finish(copy, STAGED), TG_TXN_ABORTED);
}

static void test_loses_to_an_open_load(void **state)
{
    (void)state;
    start_copy();
    set_copy_once();
    start_load(false, true);
    struct apply_result load = start_load(true, true);
    assert_int_equal(finish(copy, STAGED), TG_CONFLICT);
    assert_int_equal(finish(load, SOURCE), 0);
    assert_int_equal(finish(copy, STAGED), TG_CONFLICT);
    assert_rolls_back();
    assert_int_equal(state_builder_finish(&b, COMMAND_TXN_COMMIT, load.txn), 0);
}

static void test_loses_to_a_conditional_load(void **state)
{
    (void)state;
    start_copy();
    assert_int_equal(
        begin('l', (struct commit_options){.condition = {.version = 1, .has_version = true}},
              false),
        0);
    assert_int_equal(finish(copy, STAGED), TG_CONFLICT);
    assert_int_equal(state_builder_failed(&b, copy.txn, copy.rowset, "lost"), 0);
    assert_rolls_back();
}

static void test_waits_for_earlier_loads_but_not_forever(void **state)
{
    struct rebucket_order order = {0};

    (void)state;
    start_load(false, false);
    assert_int_equal(step(), 0);
    set_copy_once();
    rebucket_offer(&b.state, &(table_id){0}, &order);
    assert_int_equal(order.staged, 0);
    assert_int_equal(step(), TG_STALE);
    state_builder_elapse(&b, REBUCKET_BEGIN_MS);
    assert_rolls_back();
}

static void test_tables_take_turns(void **state)
{
    state_builder_table(&b, &(struct state_builder_table){"d", "u", 1, .replication = 1});
    table_id other = state_builder_find(&b, "d", "u")->id;
    struct command request = {
        .type = COMMAND_ACTION_REQUEST,
        .action_request = {.table = other, .kind = ACTION_REBUCKET, .buckets = 2}};
    struct command stage = {.type = COMMAND_REBUCKET_STEP,
                            .rebucket = {.table = other, .candidate_count = 1, .candidates = {1}}};
    table_id previous = 0;

    (void)state;
    assert_int_equal(state_builder_apply(&b, &request), 0);
    assert_int_equal(state_builder_apply(&b, &stage), 0);
    assert_int_equal(step(), 0);
    for (int i = 0; i < 4; i++) {
        struct rebucket_order order = {0};

        rebucket_offer(&b.state, &previous, &order);
        assert_string_equal(order.table, i % 2 == 0 ? "t" : "u");
    }
}

/* ---- Copies that catch up ---- */

static struct rebucket_order offer(void)
{
    struct rebucket_order order = {0};

    rebucket_offer(&b.state, &(table_id){0}, &order);
    return order;
}

static int follow(struct rebucket_order order)
{
    assert_true(order.catches_up);
    b.commit_options = (struct commit_options){
        .staged = order.staged, .copy_after = order.after, .copy_end = table()->visible + 1};
    const int err = order.txn != 0 ? state_builder_load_start(&b, 1, order.txn, "d", "t")
                                   : state_builder_begin(&b, 1, "d", "t", "copy", false);
    b.commit_options = (struct commit_options){0};
    if (err == 0)
        copy = b.last;
    return err;
}

static void run_offered_load(void)
{
    assert_int_equal(follow(offer()), 0);
    assert_int_equal(finish(copy, STAGED), 0);
    state_builder_verify(&b);
}

/* Returns the precommitted transaction for which the copy waits. */
static txn_id copy_beside_a_load(void)
{
    const struct apply_result load = start_load(true, true);

    assert_int_equal(finish(load, SOURCE), 0);
    assert_int_equal(step(), 0);
    run_offered_load();
    assert_int_equal(offer().staged, 0);
    return load.txn;
}

static void commit(txn_id txn)
{
    assert_int_equal(state_builder_finish(&b, COMMAND_TXN_COMMIT, txn), 0);
    assert_int_equal(state_builder_publish(&b, COMMAND_TXN_VISIBLE, txn, ALL_SLOTS), 0);
}

static bool is_swapped(void)
{
    return partition_by_name(&table()->partitions, "p")->bucket_count == 3;
}

static bool holds(txn_id txn)
{
    static const struct reservations none;
    const struct command join = {
        .type = COMMAND_LOAD_START,
        .load_start = {.txn = txn, .db = "d", .table = "t", .commit_options.full_plan = true}};

    return reservations_hold_load(&none, &b.state, &join, b.state.elapsed_ms);
}

static txn_id begin_explicit(const char *label)
{
    assert_int_equal(state_builder_begin(&b, 0, "d", "", label, true), 0);
    return b.last.txn;
}

static void test_releases_loads_and_keeps_its_copy(void **state)
{
    const txn_id older = begin_explicit("older");
    const struct apply_result awaited = start_load(true, false);

    (void)state;
    assert_int_equal(step(), 0);
    run_offered_load();
    const txn_id newer = begin_explicit("newer"), first = copy.txn;
    state_builder_elapse(&b, REBUCKET_HOLD_MS - 100);
    assert_true(holds(newer) && !holds(older));
    state_builder_elapse(&b, 100);
    assert_false(holds(newer));
    assert_int_equal(step(), 0);
    state_builder_elapse(&b, REBUCKET_BEGIN_MS);
    assert_int_equal(step(), 0);
    run_offered_load();
    assert_false(holds(newer)); /* not twice for the same transaction */
    assert_int_equal(step(), TG_STALE);
    assert_int_equal(finish(awaited, SOURCE), 0);
    assert_int_equal(state_builder_publish(&b, COMMAND_TXN_VISIBLE, awaited.txn, ALL_SLOTS), 0);
    assert_int_equal(horizon_allowed(&b.state, table(), 2), 1);
    assert_int_equal(step(), 0);
    run_offered_load();
    assert_true(is_swapped() && copy.txn == first);
}

static struct apply_result start_checkpointed(char label)
{
    assert_int_equal(begin(label, (struct commit_options){.full_plan = true}, true), 0);
    return b.last;
}

static bool holds_new_loads(void)
{
    return holds(0);
}

static void test_holds_loads_only_at_a_checkpoint(void **state)
{
    const struct apply_result first = start_checkpointed('1'), second = start_checkpointed('2');

    (void)state;
    assert_int_equal(step(), 0);
    run_offered_load();
    assert_false(holds_new_loads());
    state_builder_elapse(&b, 60000);
    assert_int_equal(step(), TG_STALE);
    assert_int_equal(rebucket_waits_for(&b.state, table(), b.state.elapsed_ms)->id, first.txn);

    /* A job with more frequent checkpoints starts no hold, which the others would outlast. */
    const struct apply_result frequent = start_checkpointed('3');
    assert_int_equal(finish(frequent, SOURCE), 0);
    assert_false(holds_new_loads());
    assert_int_equal(state_builder_finish(&b, COMMAND_TXN_ABORT, frequent.txn), 0);

    assert_int_equal(finish(second, 0x2), 0);
    assert_true(holds_new_loads());
    assert_int_equal(finish(first, 0x1), 0);
    commit(first.txn);
    commit(second.txn);
    run_offered_load();
    assert_true(is_swapped());
}

static void test_holds_no_loads_for_a_precommit(void **state)
{
    (void)state;
    copy_beside_a_load();
    assert_false(holds_new_loads());
    state_builder_elapse(&b, REBUCKET_HOLD_MS);
    assert_int_equal(finish(start_checkpointed('1'), SOURCE), 0);
    assert_false(holds_new_loads());
    assert_int_equal(step(), TG_STALE);
}

static void test_abandoned_precommit_keeps_no_versions(void **state)
{
    const txn_id abandoned = copy_beside_a_load();
    const struct apply_result other = start_checkpointed('1');

    (void)state;
    assert_int_equal(finish(other, SOURCE), 0);
    commit(other.txn);
    state_builder_elapse(&b, REBUCKET_HOLD_MS);
    assert_int_equal(step(), 0); /* to rest */
    state_builder_elapse(&b, 2 * REBUCKET_HOLD_MS);
    assert_int_equal(step(), 0); /* to catch up */
    run_offered_load();
    const struct apply_result later = start_checkpointed('2');
    assert_int_equal(finish(later, SOURCE), 0);
    commit(later.txn);
    assert_int_equal(horizon_allowed(&b.state, table(), 3), 2);

    state_builder_elapse(&b, REBUCKET_ABANDONED_MS);
    assert_int_equal(step(), 0);
    assert_int_equal(horizon_allowed(&b.state, table(), 3), 3);
    assert_int_equal(table()->tablet_count, 3);
    state_builder_verify(&b);
    assert_int_equal(step(), TG_STALE);
    assert_int_equal(rebucket_waits_for(&b.state, table(), b.state.elapsed_ms)->id, abandoned);

    assert_int_equal(state_builder_finish(&b, COMMAND_TXN_ABORT, abandoned), 0);
    assert_int_equal(step(), 0);
    run_offered_load();
    assert_true(is_swapped());
}

static void test_each_change_is_copied_once(void **state)
{
    (void)state;
    commit(copy_beside_a_load());
    const struct rebucket_order order = offer();
    assert_int_equal(follow(order), 0);
    assert_int_not_equal(follow(order), 0);
    assert_int_equal(begin('m', (struct commit_options){.full_plan = true}, true), 0);
    assert_int_equal(finish(b.last, SOURCE), 0);
    commit(b.last.txn);
    assert_int_equal(finish(copy, STAGED), 0);
    assert_false(is_swapped());
    assert_int_equal(follow(order), TG_REFUSED);
    assert_int_equal(offer().after, 2);
    run_offered_load();
    assert_true(is_swapped());
}

static void test_failed_catch_ups_are_repeated_but_not_forever(void **state)
{
    (void)state;
    commit(copy_beside_a_load());
    for (int i = 1; i < REBUCKET_LOADS_MAX; i++) {
        assert_int_equal(offer().after, 1);
        assert_int_equal(follow(offer()), 0);
        assert_int_equal(state_builder_failed(&b, copy.txn, copy.rowset, "no"), TG_TXN_ABORTED);
        assert_int_equal(finish(copy, STAGED), 0); /* too late to have an effect */
        state_builder_elapse(&b, REBUCKET_BEGIN_MS);
        assert_int_equal(step(), 0);
    }
    assert_null(rebucket_action(table()));
    assert_int_equal(table()->tablet_count, 3);
}

static void test_copy_outlasts_the_participant_of_a_catch_up(void **state)
{
    static struct health silent;
    struct txn_sweep sweep;

    (void)state;
    commit(copy_beside_a_load());
    assert_int_equal(follow(offer()), 0);
    health_init(&silent, 1, 0);
    txn_sweeper_plan(&b.state, &silent, &(struct txn_sweeper_options){0}, b.state.elapsed_ms, 1000,
                     &sweep);
    assert_int_equal(sweep.abort_count, 1);
    struct command command = txn_sweeper_command(&b.state, sweep.aborts);
    assert_int_equal(state_builder_apply(&b, &command), TG_TXN_ABORTED);
    state_builder_elapse(&b, REBUCKET_BEGIN_MS);
    assert_int_equal(step(), 0);
    run_offered_load();
    assert_true(is_swapped() && copy.txn == sweep.aborts->txn);
    txn_sweep_close(&sweep);
    health_close(&silent);
}

static void test_loads_of_a_copy_need_a_common_quorum(void **state)
{
    const struct apply_result load = start_load(true, true);

    (void)state;
    assert_int_equal(step(), 0);
    assert_int_equal(follow(offer()), 0);
    assert_int_equal(state_builder_done(&b, copy.txn, copy.rowset, STAGED, 3), 0);
    assert_int_equal(finish(load, SOURCE), 0);
    commit(load.txn);
    assert_int_equal(follow(offer()), 0);
    assert_int_equal(state_builder_done(&b, copy.txn, copy.rowset, STAGED, 6), TG_QUORUM);
}

static void replace_disk(node_id node)
{
    struct command command = {.type = COMMAND_PARTICIPANT_REJOIN};
    struct msg_register *message = &command.participant.message;

    message->requested_id = node;
    message->new_nonce = b.next_nonce++;
    snprintf(message->node_uuid, sizeof message->node_uuid, "new disk %u", node);
    assert_int_equal(state_builder_apply(&b, &command), 0);
}

static void test_starts_over_when_the_copy_has_lost_its_quorum(void **state)
{
    (void)state;
    copy_beside_a_load();
    replace_disk(2);
    assert_int_equal(step(), TG_STALE);
    replace_disk(3);
    assert_int_equal(step(), 0);
    assert_int_equal(txn_table_find(&b.state.txns, copy.txn)->state, TXN_ABORTED);
    assert_int_equal(rebucket_action(table())->copy.restarts, 1);
}

static void test_starts_over_but_not_forever(void **state)
{
    (void)state;
    for (int i = 0; i <= REBUCKET_RESTARTS_MAX; i++) {
        assert_int_equal(step(), 0);
        assert_int_equal(follow(offer()), 0);
        assert_int_equal(state_builder_name(&b, COMMAND_TRUNCATE_TABLE, "d", "t", false, false), 0);
        assert_int_equal(state_builder_publish(&b, COMMAND_TXN_VISIBLE, b.last.txn, ALL_SLOTS), 0);
        assert_int_equal(finish(copy, STAGED), TG_CONFLICT);
        assert_int_equal(step(), 0);
    }
    assert_null(rebucket_action(table()));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(test_load_with_partial_plan_continues_in_new_tablets, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_copied_tombstones_are_no_deletion, setup, teardown),
        cmocka_unit_test_setup_teardown(test_loses_to_a_commit, setup, teardown_without_replay),
        cmocka_unit_test_setup_teardown(test_loses_to_an_open_load, setup, teardown_without_replay),
        cmocka_unit_test_setup_teardown(test_loses_to_a_conditional_load, setup, teardown),
        cmocka_unit_test_setup_teardown(test_waits_for_earlier_loads_but_not_forever, setup,
                                        teardown_without_replay),
        cmocka_unit_test_setup_teardown(test_tables_take_turns, setup, teardown),
        cmocka_unit_test_setup_teardown(test_releases_loads_and_keeps_its_copy, setup, teardown),
        cmocka_unit_test_setup_teardown(test_copy_outlasts_the_participant_of_a_catch_up, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_holds_loads_only_at_a_checkpoint, setup, teardown),
        cmocka_unit_test_setup_teardown(test_holds_no_loads_for_a_precommit, setup, teardown),
        cmocka_unit_test_setup_teardown(test_abandoned_precommit_keeps_no_versions, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_each_change_is_copied_once, setup, teardown),
        cmocka_unit_test_setup_teardown(test_failed_catch_ups_are_repeated_but_not_forever, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_loads_of_a_copy_need_a_common_quorum, setup, teardown),
        cmocka_unit_test_setup_teardown(test_starts_over_when_the_copy_has_lost_its_quorum, setup,
                                        teardown),
        cmocka_unit_test_setup_teardown(test_starts_over_but_not_forever, setup, teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
