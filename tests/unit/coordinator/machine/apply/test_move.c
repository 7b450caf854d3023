/* SPDX-License-Identifier: Apache-2.0 */
/* Moving replicas under open transactions (rule 17: placement changes have an epoch), and removing
 * participants. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "coordinator/machine/state/move.h"
#include "tests/lib/state_builder.h"
#include "tests/lib/time_limit.h"

/* Table t is on nodes 1, 2 and 3, in that slot order; 4 and 5 are spare. */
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
    state_builder_participants(b, 4, 5);
    for (node_id i = 0; i < 3; i++)
        assert_int_equal(tablet_of(b)->replicas[i].node, i + 1);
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

static int move(struct state_builder *b, enum command_type type, node_id node)
{
    struct command command = {.type = type};
    const struct table *table = tablet_of(b)->table;
    command.move = (struct command_move){tablet_of(b)->id, node, table->placement_epoch};
    return state_builder_apply(b, &command);
}

static int replica(struct state_builder *b, enum command_type type, node_id node, version_t version)
{
    struct command command = state_builder_replica_command(type, tablet_of(b), node, version);
    return state_builder_apply(b, &command);
}

static int drain(struct state_builder *b, node_id node, bool on)
{
    struct command command = {.type = COMMAND_NODE_DRAIN, .node = {node, 0, on}};
    return state_builder_apply(b, &command);
}

static int drop(struct state_builder *b, node_id node)
{
    struct command command = {.type = COMMAND_NODE_DROP,
                              .node = {node, state_builder_epoch(b, node), false}};
    return state_builder_apply(b, &command);
}

/* Adds a replica and repairs it until it is healthy. */
static void join(struct state_builder *b, node_id node)
{
    const struct tablet *tablet = tablet_of(b);
    assert_int_equal(move(b, COMMAND_REPLICA_ADD, node), 0);
    assert_int_equal(replica(b, COMMAND_REPLICA_CATCH_UP, node, 0), 0);
    version_t last = tablet->touched_count > 0 ? tablet->touched[tablet->touched_count - 1] : 0;
    assert_int_equal(replica(b, COMMAND_REPLICA_VERIFY, node, last), 0);
}

static txn_id begin(struct state_builder *b, const char *label, rowset_id *rowset)
{
    assert_int_equal(state_builder_begin(b, 1, "d", "t", label, true), 0);
    *rowset = b->last.rowset;
    return b->last.txn;
}

static void test_joining_replica_is_not_in_quorum(void **state)
{
    struct state_builder *b = *state;
    rowset_id rowset;
    state_builder_load(b, "d", "t", "a");
    uint64_t epoch = tablet_of(b)->table->placement_epoch;
    assert_int_equal(move(b, COMMAND_REPLICA_ADD, 4), 0);
    assert_int_equal(tablet_of(b)->table->placement_epoch, epoch + 1);
    assert_int_equal(tablet_joining(tablet_of(b)), 8);
    assert_int_equal(tablet_lagging(tablet_of(b)), 8);
    assert_int_equal(tablet_write_quorum(tablet_of(b)), 2); /* majority of three, not four */

    txn_id txn = begin(b, "too few", &rowset);
    assert_int_equal(state_builder_done(b, txn, rowset, 1, 8 | 1), TG_QUORUM);
    assert_int_equal(state_builder_done(b, txn, rowset, 1, 2 | 1), 0);
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, txn), 0);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, txn, 8 | 1), TG_QUORUM);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, txn, 2 | 1), 0);
    assert_int_equal(replica(b, COMMAND_REPLICA_VERIFY, 4, 2), TG_STALE);
    assert_int_equal(replica(b, COMMAND_REPLICA_CATCH_UP, 4, 0), 0);
    assert_int_equal(replica(b, COMMAND_REPLICA_VERIFY, 4, 1), TG_STALE);
    assert_int_equal(replica(b, COMMAND_REPLICA_VERIFY, 4, 2), 0);
    assert_int_equal(tablet_joining(tablet_of(b)), 0);
    assert_int_equal(tablet_healthy(tablet_of(b)), 8 | 2 | 1); /* node 3 missed a write */
}

static void test_invalid_add_fails(void **state)
{
    struct state_builder *b = *state;
    assert_int_equal(move(b, COMMAND_REPLICA_ADD, 9), TG_REFUSED);
    assert_int_equal(move(b, COMMAND_REPLICA_ADD, 2), TG_EXISTS);
    assert_int_equal(drain(b, 5, true), 0);
    assert_int_equal(move(b, COMMAND_REPLICA_ADD, 5), TG_REFUSED);
    assert_int_equal(drain(b, 5, false), 0);
    struct command stale = {.type = COMMAND_REPLICA_ADD, .move = {tablet_of(b)->id, 5, 99}};
    assert_int_equal(state_builder_apply(b, &stale), TG_STALE);
    struct command unknown = {.type = COMMAND_REPLICA_ADD, .move = {99, 5, 1}};
    assert_int_equal(state_builder_apply(b, &unknown), TG_NOT_FOUND);
    assert_int_equal(move(b, COMMAND_REPLICA_ADD, 4), 0);
    assert_int_equal(move(b, COMMAND_REPLICA_ADD, 5), TG_LIMIT);
    /* A joining replica can be removed at any time. */
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 4), 0);
    assert_int_equal(tablet_of(b)->replica_count, 3);
    assert_int_equal(b->state.catalog.lagging_count, 0);
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 4), 0);
    assert_true(b->last.repeated);
}

static void test_remove_needs_healthy_replicas(void **state)
{
    struct state_builder *b = *state;
    state_builder_load(b, "d", "t", "a");
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 1), TG_REFUSED);
    assert_int_equal(move(b, COMMAND_REPLICA_ADD, 4), 0);
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 1), TG_REFUSED);
    assert_int_equal(replica(b, COMMAND_REPLICA_CATCH_UP, 4, 0), 0);
    assert_int_equal(replica(b, COMMAND_REPLICA_VERIFY, 4, 1), 0);
    assert_int_equal(replica(b, COMMAND_REPLICA_LACKS, 3, 1), 0);
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 1), TG_REFUSED);
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 3), 0); /* the lagging one */
    assert_int_equal(tablet_all(tablet_of(b)), 8 | 2 | 1);
    assert_int_equal(tablet_healthy(tablet_of(b)), 8 | 2 | 1);
    assert_int_equal(tablet_slot(tablet_of(b), 4), 3);
}

/* Rule 17 (placement changes have an epoch). */
static void test_older_transaction_blocks_remove(void **state)
{
    struct state_builder *b = *state;
    rowset_id running_rowset;
    rowset_id done_rowset;
    txn_id done = begin(b, "done", &done_rowset);
    assert_int_equal(state_builder_done(b, done, done_rowset, 1, 7), 0); /* PRECOMMITTED */
    txn_id running = begin(b, "running", &running_rowset);
    join(b, 4);
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 1), TG_BUSY);
    assert_int_equal(move_blocker(&b->state, tablet_of(b), 0)->id, done);
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_ABORT, done), 0);
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 1), TG_BUSY);
    assert_int_equal(move_blocker(&b->state, tablet_of(b), 0)->id, running);
    /* A report planned under the older placement is accepted. */
    assert_int_equal(state_builder_done(b, running, running_rowset, 1, 7), 0);
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 1), TG_BUSY);
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, running), 0);
    /* That load did not write to node 4, which now lags. */
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 1), TG_REFUSED);
    assert_true(tablet_of(b)->replicas[3].catching_up);
    assert_int_equal(replica(b, COMMAND_REPLICA_VERIFY, 4, 1), 0);
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 1), 0);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, running, 2), TG_QUORUM);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, running, 8 | 2), 0);
}

static void test_newer_transaction_allows_remove(void **state)
{
    struct state_builder *b = *state;
    rowset_id running_rowset;
    rowset_id done_rowset;
    state_builder_load(b, "d", "t", "a");
    join(b, 4);
    txn_id running = begin(b, "running", &running_rowset);
    txn_id done = begin(b, "done", &done_rowset);
    assert_int_equal(state_builder_done(b, done, done_rowset, 1, 15), 0);
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 1), 0);
    assert_int_equal(tablet_of(b)->replicas[0].node, 0);
    assert_int_equal(txn_table_find(&b->state.txns, done)->loads[0].tablets[0].sealed, 14);
    /* One of the four planned replicas was removed; its seal is ignored. */
    assert_int_equal(state_builder_done(b, running, running_rowset, 1, 8 | 1), TG_QUORUM);
    assert_int_equal(state_builder_done(b, running, running_rowset, 1, 15), 0);
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, running), 0);
    assert_int_equal(tablet_lagging(tablet_of(b)), 0);
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, done), 0);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, running, 14), 0);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, done, 14), 0);
    assert_int_equal(b->state.txns.publishing.count, 0);
}

/* The slot has been reused by the time the report arrives. */
static void test_reused_slot_ignores_old_report(void **state)
{
    struct state_builder *b = *state;
    rowset_id rowset;
    state_builder_load(b, "d", "t", "a");
    join(b, 4);
    txn_id txn = begin(b, "long", &rowset); /* planned for 1, 2, 3 and 4 */
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 1), 0);
    assert_int_equal(move(b, COMMAND_REPLICA_ADD, 5), 0);
    assert_int_equal(tablet_slot(tablet_of(b), 5), 0);
    assert_int_equal(replica(b, COMMAND_REPLICA_CATCH_UP, 5, 0), 0);
    assert_int_equal(state_builder_done(b, txn, rowset, 1, 15), 0);
    assert_int_equal(txn_table_find(&b->state.txns, txn)->loads[0].tablets[0].sealed, 14);
    assert_int_equal(replica(b, COMMAND_REPLICA_VERIFY, 5, 1), 0);
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, txn), 0);
    assert_int_equal(tablet_lagging(tablet_of(b)), 1); /* node 5 lacks the version */
    assert_int_equal(replica(b, COMMAND_REPLICA_VERIFY, 5, 2), 0);
}

static void test_remove_clears_confirmations(void **state)
{
    struct state_builder *b = *state;
    rowset_id rowset;
    join(b, 4);
    txn_id txn = begin(b, "a", &rowset);
    assert_int_equal(state_builder_done(b, txn, rowset, 1, 15), 0);
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_COMMIT, txn), 0);
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_VISIBLE, txn, 1 | 2 | 4), 0);
    assert_int_equal(b->state.txns.publishing.count, 1); /* 4 is awaited */
    assert_int_equal(move(b, COMMAND_REPLICA_REMOVE, 1), 0);
    assert_int_equal(txn_table_find(&b->state.txns, txn)->publish[0].confirmed, 2 | 4);
    assert_int_equal(move(b, COMMAND_REPLICA_ADD, 5), 0);
    /* Proposed while node 1 held the slot. */
    assert_int_equal(state_builder_publish(b, COMMAND_TXN_CONFIRM, txn, 8), 0);
    assert_int_equal(b->state.txns.publishing.count, 0);
}

static void test_write_quorum_all_during_move(void **state)
{
    struct state_builder *b = *state;
    struct table *table = tablet_of(b)->table;
    table->write_all = true;
    assert_int_equal(tablet_write_quorum(tablet_of(b)), 3);
    assert_int_equal(move(b, COMMAND_REPLICA_ADD, 4), 0);
    assert_int_equal(tablet_write_quorum(tablet_of(b)), 3);
    assert_int_equal(replica(b, COMMAND_REPLICA_CATCH_UP, 4, 0), 0);
    assert_int_equal(replica(b, COMMAND_REPLICA_VERIFY, 4, 0), 0);
    assert_int_equal(tablet_write_quorum(tablet_of(b)), 3);
    table->write_all = false; /* restore the replicated value */
}

/* ---- nodes ---- */

static void test_drain_needs_enough_participants(void **state)
{
    struct state_builder *b = *state;
    assert_int_equal(drain(b, 9, true), TG_NOT_FOUND);
    assert_int_equal(drain(b, 4, true), 0);
    assert_int_equal(drain(b, 4, true), 0);
    assert_true(b->last.repeated);
    assert_int_equal(drain(b, 1, true), 0);
    assert_int_equal(drain(b, 2, true), TG_REFUSED);
    assert_non_null(strstr(b->last.msg.text, "table t has replication_num 3"));
    assert_int_equal(drain(b, 1, false), 0);
    assert_int_equal(drain(b, 2, true), 0);
    assert_true(participants_find(&b->state.participants, 2)->decommissioning);
    /* The node is still decommissioning after it registers again. */
    struct command again = {.type = COMMAND_PARTICIPANT_REGISTER};
    memcpy(again.participant.message.node_uuid, participants_find(&b->state.participants, 2)->uuid,
           UUID_BYTES);
    again.participant.message.previous_nonce = participants_find(&b->state.participants, 2)->nonce;
    again.participant.message.new_nonce = b->next_nonce++;
    assert_int_equal(state_builder_apply(b, &again), 0);
    assert_true(participants_find(&b->state.participants, 2)->decommissioning);
    /* New tables go elsewhere. */
    struct state_builder_table table = {.db = "d", .table = "u", .buckets = 9, .replication = 3};
    assert_int_equal(state_builder_table(b, &table), 0);
    for (uint32_t i = 0; i < 9; i++) {
        assert_int_equal(tablet_slot(state_builder_find(b, "d", "u")->tablets[i], 2), -1);
        assert_int_equal(tablet_slot(state_builder_find(b, "d", "u")->tablets[i], 4), -1);
    }
    table = (struct state_builder_table){.db = "d", .table = "v", .buckets = 1, .replication = 4};
    assert_int_not_equal(state_builder_table(b, &table), 0);
}

static void test_drop_node_removes_replicas(void **state)
{
    struct state_builder *b = *state;
    state_builder_load(b, "d", "t", "a");
    struct command stale = {.type = COMMAND_NODE_DROP, .node = {3, 1, false}};
    assert_int_equal(state_builder_apply(b, &stale), TG_STALE); /* it has registered again */
    assert_int_equal(drop(b, 9), TG_NOT_FOUND);
    assert_int_equal(move_replica_count(&b->state, 3), 1);
    assert_int_equal(drop(b, 3), 0);
    assert_null(participants_find(&b->state.participants, 3));
    assert_int_equal(tablet_all(tablet_of(b)), 3);
    assert_int_equal(tablet_of(b)->replica_count, 2);
    assert_int_equal(tablet_write_quorum(tablet_of(b)), 2); /* still a majority of three */
    assert_int_equal(move(b, COMMAND_REPLICA_ADD, 5), 0);
    assert_int_equal(tablet_slot(tablet_of(b), 5), 2);
    /* Its id is not reused, its directory is refused, and its loads are fenced. */
    struct command again = {.type = COMMAND_PARTICIPANT_REGISTER};
    memcpy(again.participant.message.node_uuid, "00000000-0000-4000-8000-000000000003", UUID_BYTES);
    memcpy(again.participant.message.cluster_uuid, b->state.cluster_uuid, UUID_BYTES);
    again.participant.message.previous_nonce = 3;
    again.participant.message.new_nonce = 1000;
    assert_int_equal(state_builder_apply(b, &again), TG_REFUSED);
    /* A delayed duplicate of its first registration is refused. */
    again.participant.message.cluster_uuid[0] = '\0';
    again.participant.message.previous_nonce = 0;
    again.participant.message.requested_id = 3;
    assert_int_equal(state_builder_apply(b, &again), TG_REFUSED);
    assert_null(participants_find(&b->state.participants, 3));
    again.participant.message.requested_id = 0;
    again.participant.message.node_uuid[UUID_BYTES - 2] = 'f';
    assert_int_equal(state_builder_apply(b, &again), 0);
    assert_int_equal(b->last.node, 6);
    assert_int_equal(state_builder_begin(b, 3, "d", "t", "b", false), TG_FENCED);
}

static void test_drop_last_healthy_replica_fails(void **state)
{
    struct state_builder *b = *state;
    state_builder_load(b, "d", "t", "a");
    assert_int_equal(replica(b, COMMAND_REPLICA_LACKS, 1, 1), 0);
    assert_int_equal(replica(b, COMMAND_REPLICA_LACKS, 2, 1), 0);
    assert_int_equal(drop(b, 3), TG_REFUSED);
    assert_non_null(strstr(b->last.msg.text, "without a healthy replica"));
    assert_int_equal(drop(b, 2), 0);
    assert_int_equal(drop(b, 3), TG_REFUSED);
}

static void test_drop_only_copy_of_open_transaction_fails(void **state)
{
    struct state_builder *b = *state;
    struct state_builder_table table = {.db = "d", .table = "one", .buckets = 5, .replication = 1};
    rowset_id rowset;
    assert_int_equal(state_builder_table(b, &table), 0);
    txn_id txn = begin(b, "kept", &rowset);
    assert_int_equal(state_builder_done(b, txn, rowset, 1, 1 | 2), 0);
    assert_int_equal(drop(b, 3), TG_REFUSED); /* has a tablet of `one` */
    assert_int_equal(state_builder_name(b, COMMAND_DROP_TABLE, "d", "one", false, false), 0);
    assert_int_equal(drop(b, 1), 0);
    assert_int_equal(drop(b, 2), TG_REFUSED);
    assert_non_null(strstr(b->last.msg.text, "which loses the transaction's rows"));
    assert_int_equal(state_builder_finish(b, COMMAND_TXN_ABORT, txn), 0);
    assert_int_equal(drop(b, 2), 0);
}

static int64_t time_drop(struct state_builder *b, node_id node)
{
    int64_t before = test_thread_cpu_us();
    assert_int_equal(drop(b, node), 0);
    return test_thread_cpu_us() - before;
}

static void test_drop_does_not_search_transactions_for_each_tablet(void **state)
{
    struct state_builder *b = *state;
    struct state_builder_table table = {.db = "d", .buckets = BUCKETS_MAX, .replication = 3};
    for (const char *names = "abcdefgh"; *names != '\0'; names++) {
        table.table = names;
        assert_int_equal(state_builder_table(b, &table), 0);
    }
    int64_t alone = time_drop(b, 4);
    table.table = "last";
    assert_int_equal(state_builder_table(b, &table), 0);
    for (int i = 0; i < 100; i++) {
        char label[LABEL_BYTES];
        snprintf(label, sizeof label, "open%d", i);
        assert_int_equal(state_builder_begin(b, 1, "d", "last", label, true), 0);
        assert_int_equal(state_builder_done(b, b->last.txn, b->last.rowset, UINT64_MAX, 7), 0);
    }
    assert_in_range(time_drop(b, 5), 0, 10 * alone);
}

int main(void)
{
#define TEST(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_joining_replica_is_not_in_quorum),
        TEST(test_invalid_add_fails),
        TEST(test_drop_does_not_search_transactions_for_each_tablet),
        TEST(test_remove_needs_healthy_replicas),
        TEST(test_older_transaction_blocks_remove),
        TEST(test_newer_transaction_allows_remove),
        TEST(test_reused_slot_ignores_old_report),
        TEST(test_remove_clears_confirmations),
        TEST(test_write_quorum_all_during_move),
        TEST(test_drain_needs_enough_participants),
        TEST(test_drop_node_removes_replicas),
        TEST(test_drop_last_healthy_replica_fails),
        TEST(test_drop_only_copy_of_open_transaction_fails),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
