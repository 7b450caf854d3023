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
static uint8_t domains[NODES_MAX];

static void heal(void)
{
    for (uint32_t i = 0; i < count; i++) {
        nodes[i] =
            (struct verdict_input){i + 1, false, 200, &evidence[i], &verdicts[i], 0, domains[i]};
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

/* Each letter of the layout is the zone of a node. */
static void start_zones(const char *layout)
{
    count = (uint32_t)strlen(layout);
    for (uint32_t i = 0; i < count; i++)
        domains[i] = (uint8_t)(strchr(layout, layout[i]) - layout);
    ever_slow = 0;
    memset(verdicts, 0, sizeof verdicts);
    heal();
    run(5000);
}

static void start(uint32_t participants)
{
    char layout[NODES_MAX + 1] = {0};

    start_zones(memset(layout, 'a', participants));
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

/* ---- Failure domains ---- */

static const char *const LAYOUTS[] = {"abcabc",      "abcabcabc",    "aaaabbbbcccc", "aaaaabbbcc",
                                      "aaaaaabbbcc", "baaaaaaaaaac", "aabbc",        "aaaabcde"};

#define EACH_LAYOUT(layout)                                                                        \
    for (const char *const *layout = LAYOUTS; layout < LAYOUTS + sizeof LAYOUTS / sizeof *LAYOUTS; \
         layout++)

static uint32_t zone(const char *layout, char letter)
{
    uint32_t members = 0;

    for (uint32_t i = 0; layout[i] != '\0'; i++)
        members |= (uint32_t)(layout[i] == letter) << i;
    return members;
}

/* Makes the nodes in `from` report the symptom of their links to those in `to`. */
static void report_links(enum slow_cause cause, uint32_t from, uint32_t to)
{
    for (uint32_t i = 0; i < count; i++)
        for (uint32_t j = 0; j < count; j++) {
            struct peer_report *report = &evidence[i].peers[j];

            if (i == j || (from >> i % 32 & to >> j % 32 & 1) == 0)
                continue;
            if (cause == SLOW_LINK_DOWN)
                report->silent_us = 2000 * MS;
            else if (cause == SLOW_LINK)
                report->round_trip_us = 50 * MS;
            else
                report->pause_us = 500 * MS;
        }
}

static void sicken(enum slow_cause cause, uint32_t sick)
{
    if (cause == SLOW_LINK_DOWN || cause == SLOW_LINK || cause == SLOW_PAUSES)
        report_links(cause, sick, ~sick);
    for (uint32_t i = 0; i < count; i++) {
        if ((sick >> i % 32 & 1) == 0)
            continue;
        if (cause == SLOW_DISK)
            evidence[i].disk.sync_us = 300 * MS;
        if (cause == SLOW_DISK_STALLED)
            evidence[i].disk.oldest_us = 2000 * MS;
        if (cause == SLOW_DISK_PAUSES)
            evidence[i].disk.small_us = 500 * MS;
    }
}

static uint32_t time_to_verdict(enum slow_cause cause)
{
    return cause <= SLOW_LINK_DOWN ? VERDICT_SCORE_MS / 4 : VERDICT_SCORE_MS;
}

static void expect_only(uint32_t sick, uint32_t within_ms)
{
    assert_int_equal(run(within_ms), sick);
    assert_int_equal(run(10000), sick);
    assert_int_equal(ever_slow, sick);
}

static void test_zone_is_marked_as_soon_as_one_node(void **state)
{
    (void)state;
    EACH_LAYOUT(layout)
    for (char letter = 'a'; letter <= 'c'; letter++)
        for (enum slow_cause cause = SLOW_DISK_STALLED; cause < SLOW_WRITES; cause++) {
            start_zones(*layout);
            sicken(cause, zone(*layout, letter));
            expect_only(zone(*layout, letter), time_to_verdict(cause));
            heal();
            assert_int_equal(run(VERDICT_INTERMITTENT_HOLD_MS), 0);
        }
}

static void test_zone_of_33_is_marked_at_once(void **state)
{
    char layout[100] = {0};

    (void)state;
    for (uint32_t i = 0; i < 99; i++)
        layout[i] = (char)('a' + i % 3);
    start_zones(layout);
    for (uint32_t i = 1; i < count; i += 3)
        evidence[i].disk.sync_us = 300 * MS;
    run(VERDICT_SCORE_MS);
    for (uint32_t i = 0; i < count; i++)
        assert_int_equal(verdicts[i].cause, i % 3 == 1 ? SLOW_DISK : SLOW_NONE);
}

static void test_three_slow_disks_of_a_zone_are_marked(void **state)
{
    (void)state;
    start_zones("aaaabbbbcccc");
    sicken(SLOW_DISK, 0x70);
    expect_only(0x70, VERDICT_SCORE_MS);
}

static void test_any_one_or_two_nodes_are_marked_among_zones(void **state)
{
    static const char *const layouts[] = {"abcabc", "aabbc", "aaabbc", "aaabbb", "aaaab"};

    (void)state;
    for (size_t l = 0; l < sizeof layouts / sizeof *layouts; l++)
        for (uint32_t i = 0; layouts[l][i] != '\0'; i++)
            for (uint32_t j = 0; j <= i; j++)
                for (enum slow_cause cause = SLOW_DISK_STALLED; cause < SLOW_WRITES; cause++) {
                    const uint32_t sick = 1u << i | 1u << j;

                    start_zones(layouts[l]);
                    sicken(cause, 1u << i);
                    sicken(cause, 1u << j);
                    expect_only(sick, time_to_verdict(cause));
                }
}

/* Heartbeats arrive one after another, and the first must not decide. */
static void test_one_of_two_zones_with_bad_links_is_marked(void **state)
{
    static const struct {
        const char *layout;
        char blamed;
    } cases[] = {{"aaaabbbbcccc", 'c'}, {"acbacbacb", 'b'}, {"aaabbccccc", 'b'}, {"abbbbbc", 'c'}};

    (void)state;
    for (size_t k = 0; k < sizeof cases / sizeof *cases; k++)
        for (enum slow_cause cause = SLOW_LINK_DOWN; cause <= SLOW_PAUSES; cause++) {
            const uint32_t b = zone(cases[k].layout, 'b'), c = zone(cases[k].layout, 'c');

            if (cause == SLOW_DISK)
                continue;
            start_zones(cases[k].layout);
            report_links(cause, b & -b, c);
            report_links(cause, c & -c, b);
            run(2 * ROUND_MS);
            report_links(cause, b, c);
            expect_only(zone(cases[k].layout, cases[k].blamed), time_to_verdict(cause));
        }
}

static void test_zone_of_the_leader_is_kept(void **state)
{
    (void)state;
    for (uint32_t far = 0x0f0; far <= 0xf00; far <<= 4) {
        start_zones("aaaabbbbcccc");
        report_links(SLOW_LINK, 0x0f0, 0xf00);
        for (uint32_t i = 0; i < count; i++)
            nodes[i].round_trip_us = (far >> i & 1) != 0 ? 50 * MS : 200;
        expect_only(far, VERDICT_SCORE_MS);
    }
}

static void test_node_that_is_cut_from_a_zone_is_marked(void **state)
{
    (void)state;
    start_zones("aaaabbbbcccc");
    report_links(SLOW_LINK_DOWN, 0x001, 0xf00);
    expect_only(0x001, 1000);
    start_zones("aaaabbbbcccc");
    report_links(SLOW_LINK_DOWN, 0x001, 0x002);
    expect_only(0x002, 1000);
}

/* Each second, packet loss shows on a different part of the links. */
static void test_lossy_zone_is_marked(void **state)
{
    uint64_t random = 1;

    (void)state;
    for (uint32_t trial = 0; trial < 20; trial++) {
        const uint32_t peers = trial % 2 == 0 ? 0x0ff : 0x0f0;

        start_zones("aaaabbbbcccc");
        for (uint32_t second = 1; second <= 40; second++) {
            heal();
            for (uint32_t link = 0; link < count * count; link++) {
                random = random * 6364136223846793005u + 1442695040888963407u;
                if ((random >> 33) % 100 < 70)
                    report_links(SLOW_PAUSES, 0xf00 & 1u << link / count,
                                 peers & 1u << link % count);
            }
            const uint32_t slow = run(1000);
            if (second >= 10)
                assert_int_equal(slow, 0xf00);
        }
    }
}

static void test_second_silence_of_a_zone_makes_verdicts(void **state)
{
    (void)state;
    EACH_LAYOUT(layout)
    {
        start_zones(*layout);
        for (int round = 0; round < 2; round++) {
            for (uint32_t i = 0; i < count; i++)
                nodes[i].is_silent = (*layout)[i] == 'a';
            assert_int_equal(run(ROUND_MS), round > 0 ? zone(*layout, 'a') : 0);
            heal();
            run(5000);
        }
    }
}

static void test_cut_zone_takes_the_place_of_a_slow_one(void **state)
{
    (void)state;
    start_zones("aaaabbbbcccc");
    sicken(SLOW_DISK, 0x00f);
    assert_int_equal(run(VERDICT_SCORE_MS), 0x00f);
    sicken(SLOW_LINK_DOWN, 0x0f0);
    assert_int_equal(run(1000), 0x0f1);
    assert_int_equal(run(10000), 0x0f1);
}

static void test_one_of_two_zones_is_marked_unless_it_is_the_larger(void **state)
{
    (void)state;
    start_zones("aaaabbbb");
    sicken(SLOW_DISK, 0x0f);
    expect_only(0x0f, VERDICT_SCORE_MS);
    start_zones("aaaabbbb");
    sicken(SLOW_LINK_DOWN, 0x0f);
    expect_only(0xf0, 1000);
    start_zones("aaaaabbb");
    sicken(SLOW_DISK, 0xe0);
    expect_only(0xe0, VERDICT_SCORE_MS);
    start_zones("aaaaaaab"); /* a new node is idle */
    sicken(SLOW_DISK, 0x7f);
    expect_only(0, 0);
}

static void test_busy_tablet_among_zones_is_not_marked(void **state)
{
    static const char *const layouts[] = {"abcabcabc", "abcaaaab", "aabbaabb", "bbaaaaab"};

    (void)state;
    for (size_t l = 0; l < sizeof layouts / sizeof *layouts; l++) {
        start_zones(layouts[l]);
        sicken(SLOW_DISK, 7);
        expect_only(0, 0);
    }
}

/* The leader is in zone a. */
static void expect_no_verdict_on_distance(const char *layout)
{
    start_zones(layout);
    for (uint32_t i = 0; i < count; i++) {
        nodes[i].round_trip_us = layout[i] == 'a' ? 200 : 50 * MS;
        report_links(SLOW_LINK, 1u << i, ~zone(layout, layout[i]));
    }
    expect_only(0, 0);
}

static void test_verdict_ends_although_links_between_zones_vary(void **state)
{
    (void)state;
    start_zones("aaabbbccc");
    evidence[0].disk.sync_us = 50 * MS;
    assert_int_equal(run(5000), 1);
    heal();
    for (uint32_t i = 0; i < count; i++)
        for (uint32_t j = 0; j < count; j++)
            evidence[i].peers[j].round_trip_us = 8 * MS;
    evidence[3].peers[1].round_trip_us = evidence[1].peers[3].round_trip_us = 2 * MS;
    assert_int_equal(run(2 * VERDICT_HOLD_MS), 0);
}

static void test_zones_that_are_all_slow_are_not_marked(void **state)
{
    (void)state;
    expect_no_verdict_on_distance("aaaabbbb");
    EACH_LAYOUT(layout)
    {
        if (zone(*layout, 'a') != 0x7fe) /* two distant nodes among ten look like two slow ones */
            expect_no_verdict_on_distance(*layout);
        for (enum slow_cause cause = SLOW_DISK_STALLED; cause < SLOW_WRITES; cause++) {
            start_zones(*layout);
            for (char letter = 'a'; letter <= 'e'; letter++)
                sicken(cause, zone(*layout, letter));
            expect_only(0, 0);
        }
    }
}

static void start_with_zone_c_down(void)
{
    start_zones("aaaabbbbcccc");
    for (uint32_t i = 8; i < count; i++)
        nodes[i].is_silent = true;
}

static void test_two_remaining_zones_are_judged_like_a_cluster_of_two(void **state)
{
    (void)state;
    start_with_zone_c_down(); /* the leader is in zone a, and the zones are far apart */
    for (uint32_t i = 4; i < 8; i++)
        nodes[i].round_trip_us = 50 * MS;
    report_links(SLOW_LINK, 0x00f, 0x0f0);
    expect_only(0, 0);

    start_with_zone_c_down(); /* two busy tablets share a node of zone a */
    sicken(SLOW_DISK, 0x031);
    expect_only(0, 0);

    start_with_zone_c_down();
    sicken(SLOW_DISK, 0x0f0);
    expect_only(0x0f0, VERDICT_SCORE_MS);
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
        cmocka_unit_test(test_zone_is_marked_as_soon_as_one_node),
        cmocka_unit_test(test_zone_of_33_is_marked_at_once),
        cmocka_unit_test(test_three_slow_disks_of_a_zone_are_marked),
        cmocka_unit_test(test_any_one_or_two_nodes_are_marked_among_zones),
        cmocka_unit_test(test_one_of_two_zones_with_bad_links_is_marked),
        cmocka_unit_test(test_zone_of_the_leader_is_kept),
        cmocka_unit_test(test_node_that_is_cut_from_a_zone_is_marked),
        cmocka_unit_test(test_lossy_zone_is_marked),
        cmocka_unit_test(test_second_silence_of_a_zone_makes_verdicts),
        cmocka_unit_test(test_cut_zone_takes_the_place_of_a_slow_one),
        cmocka_unit_test(test_one_of_two_zones_is_marked_unless_it_is_the_larger),
        cmocka_unit_test(test_busy_tablet_among_zones_is_not_marked),
        cmocka_unit_test(test_verdict_ends_although_links_between_zones_vary),
        cmocka_unit_test(test_zones_that_are_all_slow_are_not_marked),
        cmocka_unit_test(test_two_remaining_zones_are_judged_like_a_cluster_of_two),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
