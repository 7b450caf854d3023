/* SPDX-License-Identifier: Apache-2.0 */
/* The verdicts that follow from the coordinators' hashes, and when new hashes are needed. */
#include "coordinator/leader/health/state_verdict.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "coordinator/leader/health/coordinator_verdict.h"

enum { INDEX = 100, NOW_US = 100 * 1000 * 1000 };

static struct peer_table peers;

/* Coordinator 1 is this node. */
static struct peer_status *node(uint64_t id)
{
    return id == 1 ? &peers.own : &peers.list[id - 2];
}

/* Takes a character for each coordinator, and keeps the earlier verdicts:
 *
 *     a to z  a hash      A to Z  the same hash, from another build
 *     0 to 9  a hash of an earlier index, at which the coordinator still is
 *     ~       hashing     !       hashing has failed
 *     .       restarted   -       down */
static void report(const char *hashes)
{
    peers.self = 1;
    peers.count = (uint32_t)strlen(hashes) - 1;
    for (uint64_t id = 1; id <= peers.count + 1; id++) {
        const char c = hashes[id - 1];
        const bool is_behind = c >= '0' && c <= '9';
        struct peer_status *peer = node(id);

        peer->id = id;
        peer->sent_us = peer->received_us = c == '-' ? 0 : NOW_US;
        peer->applied_index = is_behind ? INDEX - 1 : INDEX;
        peer->state_report = (struct state_report){.is_running = c == '~'};
        if (strchr(".-", c) == NULL)
            peer->state_report.index = peer->applied_index;
        if (strchr(".-~!", c) == NULL)
            peer->state_report.hash = (uint64_t)(c | 0x20);
        strcpy(peer->state_report.build_id, c >= 'A' && c <= 'Z' ? "other" : "build");
    }
}

/* `expected` has a character for each coordinator: ? uncompared, = agreed, d disputed, x outvoted. */
static void expect_next(const char *hashes, const char *expected)
{
    char verdicts[COORDINATORS_MAX + 1] = "";

    report(hashes);
    for (uint64_t id = 1; id <= peers.count + 1; id++) {
        node(id)->state_verdict = state_verdict_judge(&peers, node(id), NOW_US);
        verdicts[id - 1] = "?=dx"[node(id)->state_verdict];
    }
    assert_string_equal(verdicts, expected);
}

static void expect(const char *hashes, const char *expected)
{
    memset(&peers, 0, sizeof peers);
    expect_next(hashes, expected);
}

static void test_majority_decides(void **state)
{
    (void)state;
    expect("aaa", "===");
    expect("aab", "==x");
    expect("baa", "x==");
    expect("aa-", "==?");
    expect("abaca", "=x=x=");
}

static void test_difference_without_a_majority_is_a_dispute(void **state)
{
    (void)state;
    expect("ab", "dd");
    expect("abc", "ddd");
    expect("ab-", "dd?");
    expect("ab!", "dd?");
    expect("aabb", "dddd");
    expect("aab--", "ddd??");
    expect_next("aaba.", "==x=?");
}

static void test_only_equal_builds_and_indexes_are_compared(void **state)
{
    (void)state;
    expect("aaB", "==?");
    expect("aB-", "???");
    expect("aAb", "d?d");
    expect("aa1", "==?");
    expect("a!!", "???");
    expect("a~~", "???");
}

static void test_dispute_waits_for_running_coordinators(void **state)
{
    (void)state;
    expect("ab~", "???");
    expect("ab.", "???");
    expect("ab1", "???");
}

static void test_verdict_stays_until_a_majority_changes_it(void **state)
{
    (void)state;
    expect("aab", "==x");
    expect_next("~~~", "==x");
    expect_next("cc.", "==x");
    expect_next("c-d", "==x");
    expect_next("ccD", "==x");
    expect_next("e-e", "===");
}

static bool needs_hashes(const char *hashes)
{
    report(hashes);
    return state_verdict_needs_hashes(&peers, NOW_US);
}

static void test_restart_needs_new_hashes(void **state)
{
    (void)state;
    assert_true(needs_hashes("..."));
    assert_true(needs_hashes(".aa"));
    assert_true(needs_hashes("aa."));
    assert_false(needs_hashes("aaa"));
    assert_false(needs_hashes("aa-"));
    assert_false(needs_hashes("aa!"));
    assert_false(needs_hashes("aa1"));
    node(3)->applied_index = INDEX; /* it has skipped the request */
    assert_true(state_verdict_needs_hashes(&peers, NOW_US));
    assert_false(state_verdict_awaits_hash(&peers, NOW_US));
    report("aa~");
    assert_true(state_verdict_awaits_hash(&peers, NOW_US));
}

static uint64_t successor(void)
{
    static const struct participants participants;
    static const struct coordinators members = {
        .count = 2,
        .list = {{.id = 2, .status = COORDINATOR_VOTING}, {.id = 3, .status = COORDINATOR_VOTING}}};

    return coordinator_verdict_update(&peers, &members, &participants, 0, NOW_US);
}

static void test_only_an_outvoted_coordinator_must_not_lead(void **state)
{
    (void)state;
    expect("aba", "=x=");
    assert_false(peer_table_can_lead(&peers, 2, 0, NOW_US));
    assert_true(peer_table_can_lead(&peers, 3, 0, NOW_US));
    assert_int_equal(successor(), 0);
    expect("abc", "ddd");
    assert_true(peer_table_can_lead(&peers, 2, 0, NOW_US));
    assert_int_equal(successor(), 0);
    expect("baa", "x==");
    assert_int_equal(successor(), 2);
    expect("bcaaa", "xx===");
    assert_int_equal(successor(), 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_majority_decides),
        cmocka_unit_test(test_difference_without_a_majority_is_a_dispute),
        cmocka_unit_test(test_only_equal_builds_and_indexes_are_compared),
        cmocka_unit_test(test_dispute_waits_for_running_coordinators),
        cmocka_unit_test(test_verdict_stays_until_a_majority_changes_it),
        cmocka_unit_test(test_restart_needs_new_hashes),
        cmocka_unit_test(test_only_an_outvoted_coordinator_must_not_lead),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
