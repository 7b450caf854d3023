/* SPDX-License-Identifier: Apache-2.0 */
/* When a new data directory takes over the participant at its address. */
#include "coordinator/leader/replica/replace_plan.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "coordinator/machine/state/replica.h"
#include "tests/lib/state_builder.h"

enum { LEASE_MS = 5000, NOW_MS = 100000 };

static struct state_builder b;
static struct health health;
static struct msg_register message;

static void heard(node_id node, uint64_t age_ms)
{
    health_record_registration(&health, node, 1, NOW_MS - age_ms);
}

/* Participant 1 is down, and an empty directory registers at its address. */
static int setup(void **state)
{
    (void)state;
    state_builder_init(&b);
    state_builder_participants(&b, 1, 3);
    assert_int_equal(state_builder_db(&b, "d"), 0);
    health_init(&health, LEASE_MS, 0);
    heard(2, 0);
    heard(3, 0);
    message = (struct msg_register){.node_uuid = "new", .rpc = "p1:8060"};
    strcpy(b.state.participants.list[0].rpc, message.rpc);
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    health_close(&health);
    state_builder_close(&b);
    return 0;
}

static void create(uint8_t replication)
{
    const struct state_builder_table table = {
        .db = "d", .table = "t", .buckets = 3, .replication = replication};

    assert_int_equal(state_builder_table(&b, &table), 0);
}

static void expect(node_id wanted, const char *reason)
{
    struct tg_errmsg msg = {0};
    node_id node;

    assert_int_equal(replace_plan(&b.state, &health, &message, NOW_MS, &node, &msg),
                     reason != NULL ? TG_CONFLICT : 0);
    assert_int_equal(node, wanted);
    assert_true(reason == NULL || strstr(msg.text, reason) != NULL);
}

static void test_which_directories_take_over(void **state)
{
    const struct msg_register empty = message;

    (void)state;
    expect(1, NULL);
    strcpy(message.cluster_uuid, b.state.cluster_uuid); /* one that was replaced */
    expect(1, NULL);
    strcpy(message.cluster_uuid, "other");
    expect(0, NULL);
    message = empty;
    message.requested_id = 4;
    expect(0, NULL);
    message = empty;
    strcpy(message.node_uuid, b.state.participants.list[1].uuid);
    expect(0, NULL);
    message = empty;
    b.state.participants.list[0].decommissioning = true;
    expect(0, NULL);
}

static void test_running_participant_is_not_replaced(void **state)
{
    (void)state;
    heard(1, LEASE_MS);
    expect(0, "lease has not expired");
    message.rejoin = true;
    expect(0, "lease has not expired");
}

static void test_only_copy_is_not_given_up(void **state)
{
    (void)state;
    create(1);
    expect(1, NULL);
    state_builder_load(&b, "d", "t", "a");
    expect(0, "has its tablet");
    message.rejoin = true;
    expect(1, NULL);
}

static void test_other_copies_must_be_running(void **state)
{
    (void)state;
    create(3);
    state_builder_load(&b, "d", "t", "a");
    heard(2, LEASE_MS - 1);
    expect(1, NULL);
    heard(3, LEASE_MS - 1);
    expect(0, "has its tablet");
}

/* As while replicas are verified after a recovery. The directory that was replaced may be the remedy. */
static void test_lagging_copy_may_be_the_last(void **state)
{
    (void)state;
    create(1);
    state_builder_load(&b, "d", "t", "a");
    for (struct tablet *tablet = b.state.catalog.tablets; tablet != NULL; tablet = tablet->hh.next)
        if (tablet->touched_count > 0)
            replica_mark_lagging(&b.state.catalog, tablet, &tablet->replicas[0], 1);
    expect(0, "has its tablet");
    strcpy(message.cluster_uuid, b.state.cluster_uuid);
    expect(1, NULL);
}

/* Each of the other two missed one load, so participant 1 has the only healthy replica. */
static void test_lagging_copies_complete_each_other(void **state)
{
    (void)state;
    create(3);
    struct tablet *tablet = b.state.catalog.tablets;
    const int second = tablet_slot(tablet, 2), third = tablet_slot(tablet, 3);
    txn_id txns[2];

    state_builder_load(&b, "d", "t", "a");
    for (int i = 0; i < 2; i++) {
        const uint8_t sealed = (uint8_t)(7 ^ 1 << (i == 0 ? second : third));

        assert_int_equal(state_builder_begin(&b, 2, "d", "t", i == 0 ? "b" : "c", true), 0);
        txns[i] = b.last.txn;
        assert_int_equal(state_builder_done(&b, txns[i], b.last.rowset, 1, sealed), 0);
    }
    for (int i = 0; i < 2; i++)
        assert_int_equal(state_builder_finish(&b, COMMAND_TXN_COMMIT, txns[i]), 0);
    assert_int_equal(tablet_healthy(tablet), 1 << tablet_slot(tablet, 1));
    expect(1, NULL);
    for (node_id node = 2; node <= 3; node++) {
        heard(node, LEASE_MS - 1);
        expect(0, "has its tablet");
        heard(node, 0);
    }
    tablet->replicas[second].diverged = true;
    expect(0, "has its tablet");
    tablet->replicas[second].diverged = false;
    /* Participant 3 reports that it lost the version that only it and participant 1 sealed. */
    replica_mark_lagging(&b.state.catalog, tablet, &tablet->replicas[third], 2);
    expect(0, "has its tablet");
}

static void test_precommitted_rows_are_not_given_up(void **state)
{
    (void)state;
    create(1);
    assert_int_equal(state_builder_begin(&b, 2, "d", "t", "a", true), 0);
    assert_int_equal(state_builder_done(&b, b.last.txn, b.last.rowset, 7, 1), 0);
    expect(0, "rows of transaction");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(test_which_directories_take_over),
        TEST(test_running_participant_is_not_replaced),
        TEST(test_only_copy_is_not_given_up),
        TEST(test_other_copies_must_be_running),
        TEST(test_lagging_copy_may_be_the_last),
        TEST(test_precommitted_rows_are_not_given_up),
        TEST(test_lagging_copies_complete_each_other),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
