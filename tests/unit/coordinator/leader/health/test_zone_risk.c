/* SPDX-License-Identifier: Apache-2.0 */
/* Which nodes and tablets make the loss of one zone stop loads. */
#include "coordinator/leader/health/zone_risk.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "tests/lib/state_builder.h"

static struct state_builder b;
static struct peer_table peers;

static int setup(void **state)
{
    (void)state;
    state_builder_init(&b);
    state_builder_participants(&b, 1, 4);
    return state_builder_db(&b, "d");
}

static int teardown(void **state)
{
    (void)state;
    state_builder_close(&b);
    return 0;
}

/* Each character is the zone of one node, or '-' for none. A coordinator may also be '?', which has not
 * responded, or '4', which runs release 0.4.0. The first coordinator is this node. */
static struct zone_risk risk_of(const char *coordinators, const char *participants)
{
    struct coordinators *members = &b.state.coordinators;

    members->count = (uint32_t)strlen(coordinators);
    peers = (struct peer_table){.self = 1, .count = members->count - 1};
    for (uint32_t i = 0; i < members->count; i++) {
        struct peer_status *peer = i == 0 ? &peers.own : &peers.list[i - 1];
        const char zone = coordinators[i];

        members->list[i] = (struct coordinator_record){.id = i + 1, .status = COORDINATOR_VOTING};
        peer->id = i + 1;
        peer->feature_level = zone == '?' ? 0 : zone == '4' ? 4 : 5;
        if (strchr("-?4", zone) == NULL)
            peer->zone[0] = zone;
    }
    for (uint32_t i = 0; i < b.state.participants.count; i++)
        b.state.participants.list[i].zone[0] = participants[i] == '-' ? '\0' : participants[i];
    return zone_risk_of(&b.state, &peers);
}

static void test_nodes(void **state)
{
    static const struct {
        const char *coordinators, *participants;
        uint32_t coordinators_without_zone, critical_voters, participants_without_zone;
    } cases[] = {
        {"---", "----", 0, 0, 0},    {"aaa", "aaaa", 0, 0, 0},   {"a?4", "aaaa", 0, 0, 0},
        {"abc", "abca", 0, 0, 0},    {"aabbc", "abca", 0, 0, 0}, {"a?4", "abca", 0, 0, 0},
        {"abc", "abc-", 0, 0, 8},    {"abc", "----", 0, 0, 15},  {"a-c", "abca", 2, 0, 0},
        {"---", "aaaa", 7, 0, 0},    {"aba", "abca", 0, 5, 0},   {"aa?", "abca", 0, 3, 0},
        {"a", "abca", 0, 1, 0},      {"abca", "abca", 0, 9, 0},  {"aabb", "abca", 0, 15, 0},
        {"abbbc", "abca", 0, 14, 0},
    };

    (void)state;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        const struct zone_risk risk = risk_of(cases[i].coordinators, cases[i].participants);

        if (risk.coordinators_without_zone != cases[i].coordinators_without_zone ||
            risk.critical_voters != cases[i].critical_voters ||
            risk.participants_without_zone.words[0] != cases[i].participants_without_zone)
            fail_msg("coordinators %s, participants %s", cases[i].coordinators,
                     cases[i].participants);
    }
}

static void test_nodes_that_join_or_leave(void **state)
{
    (void)state;
    b.state.participants.list[3].decommissioning = true;
    assert_int_equal(risk_of("abca", "abc-").participants_without_zone.words[0], 0);
    b.state.coordinators.list[3].status = COORDINATOR_JOINING;
    assert_int_equal(zone_risk_of(&b.state, &peers).critical_voters, 0);
}

/* Slot i of the tablet is on participant i + 1. */
static struct tablet *create(uint8_t replication, bool write_all)
{
    const struct state_builder_table table = {"d", "t", 1, .replication = replication,
                                              .write_all = write_all};

    assert_int_equal(state_builder_table(&b, &table), 0);
    return state_builder_find(&b, "d", "t")->tablets[0];
}

/* Returns the zone that the tablet needs, or 0. */
static char needed(const struct tablet *tablet, const char *participants)
{
    const struct zone_risk risk = risk_of("-", participants);
    const char *zone = zone_risk_of_tablet(&risk, tablet);

    return zone != NULL ? zone[0] : '\0';
}

static void test_three_replicas(void **state)
{
    struct tablet tablet = *create(3, false);

    (void)state;
    assert_int_equal(needed(&tablet, "abca"), 0);
    assert_int_equal(needed(&tablet, "abbc"), 'b');
    assert_int_equal(needed(&tablet, "aaab"), 'a');
    assert_int_equal(needed(&tablet, "a--b"), 0); /* those participants are reported */
    tablet.replicas[1].lagging = true;
    assert_int_equal(needed(&tablet, "abca"), 0);
    tablet.replica_count = 2; /* it is under-replicated */
    assert_int_equal(needed(&tablet, "abca"), 0);
}

static void test_move(void **state)
{
    struct tablet tablet = *create(3, false);

    (void)state;
    tablet.replicas[tablet.replica_count++] =
        (struct replica){.node = 4, .lagging = true, .joining = true};
    assert_int_equal(needed(&tablet, "abca"), 0);
    assert_int_equal(needed(&tablet, "abbc"), 'b');
    tablet.replicas[3] = (struct replica){.node = 4};
    assert_int_equal(needed(&tablet, "abca"), 0);
    assert_int_equal(needed(&tablet, "abbc"), 0);
}

static void test_one_replica_is_another_problem(void **state)
{
    (void)state;
    assert_int_equal(needed(create(1, false), "abca"), 0);
}

static void test_two_replicas(void **state)
{
    const struct tablet *tablet = create(2, false);

    (void)state;
    assert_int_equal(needed(tablet, "abca"), 'a');
    assert_int_equal(needed(tablet, "----"), 0);
}

static void test_write_quorum_of_all(void **state)
{
    (void)state;
    assert_int_equal(needed(create(3, true), "abca"), 'a');
}

int main(void)
{
#define TEST(test) cmocka_unit_test_setup_teardown(test, setup, teardown)
    const struct CMUnitTest tests[] = {
        TEST(test_nodes),
        TEST(test_nodes_that_join_or_leave),
        TEST(test_three_replicas),
        TEST(test_move),
        TEST(test_one_replica_is_another_problem),
        TEST(test_two_replicas),
        TEST(test_write_quorum_of_all),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
