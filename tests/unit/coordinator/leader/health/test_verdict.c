/* SPDX-License-Identifier: Apache-2.0 */
/* Tests for the verdicts on participants. */
#include "coordinator/leader/health/verdict.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

enum { MS = 1000, ROUND_MS = 250 };

static struct verdict_input nodes[NODES_MAX];
static struct node_evidence evidence[NODES_MAX];
static struct node_verdict verdicts[NODES_MAX];
static uint32_t count, ever_slow;

static void heal(void)
{
    for (uint32_t i = 0; i < count; i++) {
        nodes[i] = (struct verdict_input){i + 1, false, 200, &evidence[i], &verdicts[i], 0};
        evidence[i] = (struct node_evidence){.disk.sync_us = MS, .count = count};
        for (uint32_t j = 0; j < count; j++)
            evidence[i].peers[j] = (struct peer_report){.node = j + 1, .round_trip_us = 200};
    }
}

/* Returns a bit for each node that is slow at the end. */
static uint32_t run(uint32_t ms)
{
    uint32_t slow = 0;

    for (uint32_t at = 0; at < ms; at += ROUND_MS) {
        verdict_update(nodes, count, ROUND_MS);
        slow = 0;
        for (uint32_t i = 0; i < count; i++)
            slow |= (uint32_t)(verdicts[i].cause != SLOW_NONE) << i % 32;
        ever_slow |= slow;
    }
    return slow;
}

static void start(uint32_t participants)
{
    count = participants;
    ever_slow = 0;
    memset(verdicts, 0, sizeof verdicts);
    heal();
    run(5000);
}

static void test_slow_disk_is_marked_and_cleared(void **state)
{
    (void)state;
    start(3);
    evidence[1].disk.sync_us = 50 * MS;
    assert_int_equal(run(3000), 0);
    assert_true(verdict_wants_syncs(&verdicts[1]));
    assert_int_equal(run(1000), 2);
    assert_int_equal(verdicts[1].cause, SLOW_DISK);
    evidence[1].disk.sync_us = 8 * MS; /* too little for a new verdict */
    assert_int_equal(run(60000), 2);
    heal();
    assert_int_equal(run(VERDICT_HOLD_MS), 0);
    evidence[1].disk.sync_us = 50 * MS;
    assert_int_equal(run(4000), 2);
    heal();
    assert_int_equal(run(VERDICT_HOLD_MS), 2);
    assert_int_equal(run(VERDICT_HOLD_MS), 0);
}

static void test_uniform_slowness_marks_nothing(void **state)
{
    (void)state;
    start(5);
    for (uint32_t i = 0; i < count; i++) {
        evidence[i].disk =
            (struct disk_times){.sync_us = (100 + 20 * i) * MS, .oldest_us = 5000 * MS};
        nodes[i].round_trip_us = 50 * MS;
        for (uint32_t j = 0; j < count; j++)
            evidence[i].peers[j].round_trip_us = evidence[i].peers[j].pause_us =
                (200 + 20 * j) * MS;
    }
    run(60000);
    assert_int_equal(ever_slow, 0);
}

static void test_busy_nodes_among_idle_ones_are_not_marked(void **state)
{
    (void)state;
    start(9);
    for (uint32_t i = 0; i < 3; i++)
        evidence[i].disk.sync_us = 50 * MS;
    run(60000);
    heal();
    evidence[0].disk = (struct disk_times){.sync_us = 50 * MS, .large_us = 300 * MS};
    run(60000);
    heal();
    evidence[0].busy_us = 10 * MS;
    for (uint32_t j = 0; j < count; j++)
        nodes[0].round_trip_us = evidence[j].peers[0].round_trip_us = 50 * MS;
    run(60000);
    assert_int_equal(ever_slow, 0);
}

static void test_one_end_of_a_cut_link_is_marked(void **state)
{
    (void)state;
    for (uint32_t n = 3; n <= 5; n++) {
        start(n);
        evidence[0].peers[1].silent_us = evidence[1].peers[0].silent_us = 2000 * MS;
        assert_int_equal(run(1000), 2);
        assert_int_equal(run(60000), 2);
        assert_int_equal(ever_slow, 2);
        assert_int_equal(verdicts[1].cause, SLOW_LINK_DOWN);
    }
}

static void test_reporters_that_blame_all_others_are_marked(void **state)
{
    (void)state;
    start(5);
    for (uint32_t j = 0; j < count; j++)
        evidence[0].peers[j].round_trip_us = evidence[2].peers[j].round_trip_us = 50 * MS;
    assert_int_equal(run(60000), 5);
    assert_int_equal(ever_slow, 5);
}

static void test_loss_on_the_link_to_the_leader_is_marked(void **state)
{
    (void)state;
    start(3);
    nodes[0].pause_us = nodes[1].pause_us = 210 * MS; /* probably the leader's fault */
    run(60000);
    assert_int_equal(ever_slow, 0);
    nodes[0].pause_us = MS;
    assert_int_equal(run(4000), 2);
}

/* Heartbeats and the first lost packet take some of the ten seconds in which a fault must be found. */
static void test_loss_between_two_participants_is_marked(void **state)
{
    (void)state;
    for (uint32_t n = 3; n <= 5; n++) {
        start(n);
        evidence[0].peers[1].pause_us = 210 * MS;
        assert_int_equal(run(VERDICT_SCORE_MS), 0);
        assert_int_equal(run(2000), 2);
        run(60000);
        assert_int_equal(ever_slow, 2);
    }
}

static void test_slow_node_that_dies_leaves_room_for_another(void **state)
{
    (void)state;
    start(4);
    evidence[0].disk.sync_us = 50 * MS;
    assert_int_equal(run(4000), 1);
    nodes[0].is_silent = true;
    evidence[1].disk.sync_us = 50 * MS;
    assert_int_equal(run(20000), 2);
}

static void test_only_a_minority_is_marked(void **state)
{
    (void)state;
    start(3);
    evidence[0].disk.sync_us = 50 * MS;
    run(5000);
    nodes[1].round_trip_us = 50 * MS;
    assert_int_equal(run(60000), 1);
    evidence[0].disk.sync_us = MS;
    assert_int_equal(run(3000), 2);
}

static void test_pauses_count_only_if_one_node_has_them(void **state)
{
    (void)state;
    for (uint32_t victims = 1; victims <= 3; victims += 2) {
        start(3);
        for (uint32_t round = 0; round < 30; round++) {
            for (uint32_t j = 0; j < count; j++)
                evidence[j].peers[round % victims].pause_us = 500 * MS;
            run(1000);
            heal();
            assert_true(run(2000) == (victims == 1) || round < 5);
        }
        assert_int_equal(ever_slow, victims == 1);
    }
}

static void test_second_silence_makes_a_verdict(void **state)
{
    (void)state;
    for (int all = 0; all < 2; all++) {
        start(3);
        for (int round = 0; round < 5; round++) {
            nodes[0].is_silent = true;
            nodes[1].is_silent = nodes[2].is_silent = all;
            assert_int_equal(run(2000), !all && round > 0);
            heal();
            assert_int_equal(run(10000), !all && round > 0);
        }
        assert_int_equal(run(5000), 0);
    }
}

static void test_late_writes_need_half_of_the_writers(void **state)
{
    (void)state;
    start(5);
    for (uint32_t i = 1; i < count; i++)
        evidence[i].peers[0].was_written = true;
    evidence[1].peers[0].late_us = 900 * MS;
    assert_int_equal(run(60000), 0);
    evidence[2].peers[0].late_us = 900 * MS;
    assert_int_equal(run(4000), 1);
}

static void test_slow_link_in_a_large_cluster(void **state)
{
    (void)state;
    for (uint32_t n = NODES_MAX / 4; n <= NODES_MAX; n *= 2) {
        start(n);
        for (uint32_t i = 0; i < n; i++)
            evidence[i].peers[n - 1].round_trip_us = 50 * MS;
        run(5000);
        for (uint32_t i = 0; i < n; i++)
            assert_int_equal(verdicts[i].cause, i == n - 1 ? SLOW_LINK : SLOW_NONE);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_slow_link_in_a_large_cluster),
        cmocka_unit_test(test_slow_disk_is_marked_and_cleared),
        cmocka_unit_test(test_uniform_slowness_marks_nothing),
        cmocka_unit_test(test_busy_nodes_among_idle_ones_are_not_marked),
        cmocka_unit_test(test_one_end_of_a_cut_link_is_marked),
        cmocka_unit_test(test_reporters_that_blame_all_others_are_marked),
        cmocka_unit_test(test_loss_on_the_link_to_the_leader_is_marked),
        cmocka_unit_test(test_loss_between_two_participants_is_marked),
        cmocka_unit_test(test_slow_node_that_dies_leaves_room_for_another),
        cmocka_unit_test(test_only_a_minority_is_marked),
        cmocka_unit_test(test_pauses_count_only_if_one_node_has_them),
        cmocka_unit_test(test_second_silence_makes_a_verdict),
        cmocka_unit_test(test_late_writes_need_half_of_the_writers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
