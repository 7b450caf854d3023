/* SPDX-License-Identifier: Apache-2.0 */
/* Only the leader proposes moves, one per table at a time, and never twice. */
#include "coordinator/leader/replica/move_daemon.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "coordinator/machine/state/move.h"
#include "tests/lib/coordinator_scene.h"
#include "tests/lib/state_builder.h"

enum { LEASE_MS = 2000, BUCKETS = 6 };

struct fixture {
    struct coordinator_scene scene;
    struct health health;
    struct daemon *daemon;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);
    struct state_builder_table table = {
        .db = "d", .table = "t", .buckets = BUCKETS, .replication = 3};
    struct state_builder builder;

    state_builder_init(&builder);
    state_builder_participants(&builder, 1, 3);
    assert_int_equal(state_builder_db(&builder, "d"), 0);
    assert_int_equal(state_builder_table(&builder, &table), 0);
    state_builder_participants(&builder, 4, 4);
    coordinator_scene_open_with(&f->scene, &builder);
    health_init(&f->health, LEASE_MS, clock_monotonic_ms(&f->scene.clock.clock));
    for (struct msg_heartbeat message = {.node = 1, .epoch = 1}; message.node <= 4; message.node++)
        assert_int_equal(health_record_heartbeat(&f->health, &message, f->health.since_ms), 0);
    f->scene.context.health = &f->health;
    f->scene.context.options = (struct daemon_options){.replace_dead_ms = 60000, .balance = true};
    f->daemon = daemon_open(&move_daemon, &f->scene.context);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    daemon_close(f->daemon);
    fake_consensus_run(f->scene.fake); /* late results are ignored */
    health_close(&f->health);
    coordinator_scene_close(&f->scene);
    free(f);
    return 0;
}

static uint32_t joining(struct fixture *f)
{
    const struct table *table = coordinator_scene_table(&f->scene, "t");
    uint32_t count = 0;

    for (uint32_t i = 0; i < table->tablet_count; i++)
        count += tablet_joining(table->tablets[i]) != 0;
    return count;
}

static void heal(struct fixture *f, node_id node)
{
    const struct table *table = coordinator_scene_table(&f->scene, "t");

    for (uint32_t i = 0; i < table->tablet_count; i++) {
        if (tablet_joining(table->tablets[i]) == 0)
            continue;
        struct command command = {.type = COMMAND_REPLICA_CATCH_UP,
                                  .replica = {table->tablets[i]->id, node, 0}};
        assert_int_equal(fake_consensus_do(f->scene.fake, &command).err, 0);
        command = state_builder_replica_command(COMMAND_REPLICA_VERIFY, table->tablets[i], node, 0);
        assert_int_equal(fake_consensus_do(f->scene.fake, &command).err, 0);
    }
}

static void test_steps_of_a_table_share_a_command(void **state)
{
    struct fixture *f = *state;

    daemon_run(f->daemon);
    daemon_run(f->daemon); /* waits for the first */
    assert_int_equal(fake_consensus_run(f->scene.fake), 1);
    assert_int_equal(joining(f), 4);
}

static void test_new_participant_balanced(void **state)
{
    struct fixture *f = *state;

    for (int i = 0; i < 40; i++) {
        struct msg_heartbeat message = {.epoch = 1};
        for (message.node = 1; message.node <= 4; message.node++)
            assert_int_equal(health_record_heartbeat(&f->health, &message,
                                                     clock_monotonic_ms(&f->scene.clock.clock)),
                             0);
        daemon_run(f->daemon);
        fake_consensus_run(f->scene.fake);
        heal(f, 4);
        fake_clock_advance_ms(&f->scene.clock, 200);
    }
    assert_in_range(move_replica_count(coordinator_scene_state(&f->scene), 4), 4, 5);
    assert_int_equal(coordinator_scene_state(&f->scene)->catalog.lagging_count, 0);
}

static void test_follower_idle(void **state)
{
    struct fixture *f = *state;

    fake_consensus_set_leader(f->scene.fake, false);
    daemon_run(f->daemon);
    assert_int_equal(fake_consensus_run(f->scene.fake), 0);
}

static void test_reset_discards_proposals(void **state)
{
    struct fixture *f = *state;

    daemon_run(f->daemon);
    fake_consensus_lose(f->scene.fake, true);
    daemon_reset(f->daemon);
    assert_int_equal(joining(f), 4);
    fake_consensus_set_leader(f->scene.fake, true);
    heal(f, 4);
    for (int i = 0; i < 3; i++) { /* finds the moves, chooses what leaves, and proposes that */
        daemon_run(f->daemon);
        fake_clock_advance_ms(&f->scene.clock, 1);
    }
    assert_int_equal(fake_consensus_run(f->scene.fake), 1);
}

static void test_dropped_node_evicted_from_health(void **state)
{
    struct fixture *f = *state;
    struct msg_heartbeat message = {.node = 77, .epoch = 1};

    assert_int_equal(health_record_heartbeat(&f->health, &message, 0), 0);
    daemon_run(f->daemon);
    assert_null(health_find(&f->health, 77));
}

int main(void)
{
#define TEST(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_steps_of_a_table_share_a_command),
        TEST(test_new_participant_balanced),
        TEST(test_follower_idle),
        TEST(test_reset_discards_proposals),
        TEST(test_dropped_node_evicted_from_health),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
