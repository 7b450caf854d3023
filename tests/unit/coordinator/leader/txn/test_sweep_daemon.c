/* SPDX-License-Identifier: Apache-2.0 */
/* The sweep daemon on a fake consensus. */
#include "coordinator/leader/txn/sweep_daemon.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "tests/lib/coordinator_scene.h"

struct fixture {
    struct coordinator_scene scene;
    struct health health;
    struct daemon *daemon;
};

static int setup(void **state)
{
    struct fixture *f = calloc(1, sizeof *f);

    coordinator_scene_open(&f->scene);
    health_init(&f->health, 5000, clock_monotonic_ms(&f->scene.clock.clock));
    f->scene.context.health = &f->health;
    f->scene.context.options.precommit_timeout_ms = 3600000;
    f->daemon = daemon_open(&sweep_daemon, &f->scene.context);
    *state = f;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *f = *state;

    daemon_close(f->daemon);
    health_close(&f->health);
    coordinator_scene_close(&f->scene);
    free(f);
    return 0;
}

static void test_precommit_times_out(void **state)
{
    struct fixture *f = *state;
    txn_id txn = coordinator_scene_load(&f->scene, 1, "l", LOAD_FINISH_PRECOMMIT);

    daemon_run(f->daemon);
    fake_consensus_run(f->scene.fake);
    assert_int_equal(coordinator_scene_txn(&f->scene, txn)->state, TXN_PRECOMMITTED);
    fake_clock_advance_ms(&f->scene.clock, 3600000);
    daemon_run(f->daemon);
    daemon_run(f->daemon); /* a round is in flight: no second proposal */
    assert_int_equal(fake_consensus_run(f->scene.fake), 1);
    assert_int_equal(coordinator_scene_txn(&f->scene, txn)->state, TXN_ABORTED);
}

static void test_wall_clock_jump_is_ignored(void **state)
{
    struct fixture *f = *state;
    txn_id txn = coordinator_scene_load(&f->scene, 1, "l", LOAD_FINISH_PRECOMMIT);

    fake_clock_jump_wall(&f->scene.clock, INT64_C(86400) * 1000000);
    daemon_run(f->daemon);
    fake_consensus_run(f->scene.fake);
    assert_int_equal(coordinator_scene_txn(&f->scene, txn)->state, TXN_PRECOMMITTED);
}

static void test_follower_does_not_sweep(void **state)
{
    struct fixture *f = *state;
    txn_id txn = coordinator_scene_load(&f->scene, 1, "l", LOAD_FINISH_PRECOMMIT);

    fake_consensus_set_leader(f->scene.fake, false);
    fake_clock_advance_ms(&f->scene.clock, 7200000);
    daemon_run(f->daemon);
    /* Time without a leader does not count (rule 9: timeouts use elapsed time). */
    fake_consensus_set_leader(f->scene.fake, true);
    daemon_run(f->daemon);
    fake_consensus_run(f->scene.fake);
    assert_int_equal(coordinator_scene_txn(&f->scene, txn)->state, TXN_PRECOMMITTED);
}

static void test_lost_round_is_retried(void **state)
{
    struct fixture *f = *state;
    txn_id txn = coordinator_scene_load(&f->scene, 1, "l", LOAD_FINISH_PRECOMMIT);

    fake_clock_advance_ms(&f->scene.clock, 3600000);
    daemon_run(f->daemon);
    fake_consensus_lose(f->scene.fake, false);
    fake_consensus_set_leader(f->scene.fake, true);
    fake_clock_advance_ms(&f->scene.clock, 3600000);
    daemon_run(f->daemon);
    fake_consensus_run(f->scene.fake);
    assert_int_equal(coordinator_scene_txn(&f->scene, txn)->state, TXN_ABORTED);
}

static void test_close_with_round_in_flight(void **state)
{
    struct fixture *f = *state;

    coordinator_scene_load(&f->scene, 1, "l", LOAD_FINISH_PRECOMMIT);
    fake_clock_advance_ms(&f->scene.clock, 3600000);
    daemon_run(f->daemon);
    daemon_close(f->daemon);
    f->daemon = NULL;
    assert_int_equal(fake_consensus_run(f->scene.fake), 1);
}

static void test_load_lease_expires_in_an_idle_cluster(void **state)
{
    struct fixture *f = *state;
    const struct state *s = coordinator_scene_state(&f->scene);
    const struct command lease = {
        .type = COMMAND_LOAD_LEASE,
        .load_lease = {1, participants_find(&s->participants, 1)->epoch, "d", "t", 8}};

    coordinator_scene_commit_visibly(&f->scene);
    assert_int_equal(fake_consensus_do(f->scene.fake, &lease).err, 0);
    for (unsigned i = 0; i < 4; i++) {
        fake_clock_advance_ms(&f->scene.clock, LOAD_LEASE_MS / 2);
        daemon_run(f->daemon);
        assert_int_equal(fake_consensus_run(f->scene.fake), i == 1);
        assert_int_equal(s->txn_low_water == s->next_txn, i >= 1);
    }
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_precommit_times_out),        TEST(test_wall_clock_jump_is_ignored),
        TEST(test_follower_does_not_sweep),    TEST(test_lost_round_is_retried),
        TEST(test_close_with_round_in_flight), TEST(test_load_lease_expires_in_an_idle_cluster),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
