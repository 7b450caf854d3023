/* SPDX-License-Identifier: Apache-2.0 */
/* Three coordinators measure modelled links and judge each other. Node 1 leads, and nodes 4 to 6 are
 * participants, or more if there are zones. */
#include "coordinator/leader/health/coordinator_verdict.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "coordinator/leader/health/link_watch.h"

enum { FAULT_AT_MS = 20000, LOST = PEER_TIMEOUT_MS, NODES = 12 };
enum { N1 = 2, N2 = 4, N3 = 8, N4 = 16, N5 = 32, N6 = 64, PARTICIPANTS = N4 | N5 | N6, ALL = 126 };

struct fault {
    unsigned nodes, peers; /* sets; the links between them are affected */
    unsigned delay_ms, loss_percent, sync_ms;
    bool pauses, is_busy;
    unsigned on_ms, period_ms; /* if it is intermittent */
    const char *zones;         /* a letter for each node */
    unsigned distance_ms;      /* between zones, from the start */
};

static struct {
    struct fault fault;
    struct participants participants;
    uint64_t ms, random;
    unsigned self;
    struct node {
        struct link_watch watch;
        struct peer_table peers;
        uint64_t busy_us;
        struct ping {
            rpc_done *done;
            void *data;
            uint64_t due_ms;
            int err;
        } pings[NODES + 1];
    } nodes[4];
} w;

static uint64_t now_us(struct clock *clock)
{
    (void)clock;
    return w.ms * 1000;
}

static uint64_t busy_us(void)
{
    return w.nodes[w.self].busy_us;
}

static bool is_sick(uint64_t node)
{
    return w.ms >= FAULT_AT_MS && (w.fault.nodes >> node & 1) != 0 &&
           (w.fault.period_ms == 0 || (w.ms - FAULT_AT_MS) % w.fault.period_ms < w.fault.on_ms);
}

static void call(struct network *network, struct network_node to, uint16_t type, struct buf *header,
                 uint64_t timeout_ms, rpc_done *done, void *data)
{
    unsigned ms = 1;
    (void)network, (void)type, (void)header;
    w.random = w.random * 6364136223846793005u + 1442695040888963407u;
    if ((is_sick(w.self) && (w.fault.peers >> to.id & 1) != 0) ||
        (is_sick(to.id) && (w.fault.peers >> w.self & 1) != 0))
        ms += w.fault.delay_ms + ((w.random >> 33) % 100 < w.fault.loss_percent ? 200 : 0);
    if (w.fault.zones != NULL && w.fault.zones[w.self - 1] != w.fault.zones[to.id - 1])
        ms += w.fault.distance_ms;
    w.nodes[w.self].pings[to.id] =
        (struct ping){done, data, w.ms + ms, ms > timeout_ms ? TG_TIMEOUT : 0};
}

static uint64_t step(struct node *node)
{
    static const struct coordinators members = {
        .count = 2,
        .list = {{.id = 2, .status = COORDINATOR_VOTING}, {.id = 3, .status = COORDINATOR_VOTING}}};
    const uint64_t us = now_us(NULL), phase_ms = w.ms + 17 * w.self;

    node->busy_us += is_sick(w.self) && w.fault.is_busy ? 1000 : 0;
    if (is_sick(w.self) && w.fault.pauses)
        return 0;
    for (unsigned i = 1; i <= NODES; i++) {
        struct ping *ping = &node->pings[i];

        if (ping->done != NULL && ping->due_ms <= w.ms && !(is_sick(i) && w.fault.pauses)) {
            ping->done(ping->data, &(struct rpc_reply){.err = ping->err});
            ping->done = NULL;
        }
    }
    for (unsigned i = 1; i <= 3 && phase_ms % PEER_POLL_MS == 0; i++) {
        struct msg_status_reply status = {.coordinator = i, .wall_us = us};

        status.zone[0] = w.nodes[i].peers.own.zone[0];
        peer_table_report(&w.nodes[i].peers, us, &status.vitals);
        peer_table_update(&node->peers, &status, us, us);
    }
    node->peers.own.vitals.sync_us = 1000 + (is_sick(w.self) ? w.fault.sync_ms * 1000 : 0);
    return phase_ms % 50 == 0 && link_watch_tick(&node->watch, &node->peers, &w.participants)
               ? coordinator_verdict_update(&node->peers, &members, &w.participants, us, us)
               : 0;
}

enum { HANDS_OVER = 1 };

/* The coordinators that the leader names, and HANDS_OVER if it does so, which must be within 9 s. */
static unsigned run(struct fault fault)
{
    static struct network network = {.call = call};
    static struct clock clock = {now_us, now_us};
    static const struct coordinator_infos infos = {.count = 3,
                                                   .list = {{.id = 1}, {.id = 2}, {.id = 3}}};
    unsigned found = 0;

    memset(&w, 0, sizeof w);
    w.fault = fault;
    w.participants.count = fault.zones != NULL ? NODES - 3 : 3;
    for (unsigned i = 0; i < w.participants.count; i++) {
        w.participants.list[i].node = 4 + i;
        if (fault.zones != NULL)
            w.participants.list[i].zone[0] = fault.zones[3 + i];
    }
    for (unsigned i = 1; i <= 3; i++) {
        w.nodes[i].watch =
            (struct link_watch){.network = &network, .clock = &clock, .busy_us = busy_us};
        peer_table_set(&w.nodes[i].peers, i, &infos);
        if (fault.zones != NULL)
            w.nodes[i].peers.own.zone[0] = fault.zones[i - 1];
    }
    for (w.ms = 1; w.ms < FAULT_AT_MS + 60000 && (found & HANDS_OVER) == 0; w.ms++)
        for (w.self = 1; w.self <= 3; w.self++) {
            const struct peer_table *peers = &w.nodes[1].peers;

            if (step(&w.nodes[w.self]) != 0 && w.self == 1) {
                assert_in_range(w.ms, FAULT_AT_MS, FAULT_AT_MS + 9000);
                found |= HANDS_OVER;
            }
            if ((w.self == 1 ? &peers->own : &peers->list[w.self - 2])->fault.kind != PEER_FINE)
                found |= 1u << w.self;
        }
    return found;
}

#define EXPECT(found, sick, ...) \
    assert_int_equal(run((struct fault){.nodes = sick, __VA_ARGS__}), found)

static void expect_for_each_fault(unsigned found, unsigned sick)
{
    EXPECT(found, sick, .peers = ALL, .delay_ms = 10);
    EXPECT(found, sick, .peers = ALL, .delay_ms = 400);
    EXPECT(found, sick, .peers = ALL, .loss_percent = 10);
    EXPECT(found, sick, .peers = PARTICIPANTS, .delay_ms = LOST);
    EXPECT(found, sick, .peers = PARTICIPANTS, .delay_ms = LOST, .on_ms = 1000, .period_ms = 3000);
    EXPECT(found, sick, .pauses = true, .on_ms = 500, .period_ms = 1500);
    EXPECT(found, sick, .sync_ms = 50);
}

static void test_sick_leader_hands_over(void **state)
{
    (void)state;
    expect_for_each_fault(N1 | HANDS_OVER, N1);
    EXPECT(N1 | HANDS_OVER, N1, .peers = N4, .delay_ms = LOST);
    EXPECT(N1 | HANDS_OVER, N1 | N4, .peers = N2 | N3 | N5 | N6, .delay_ms = 50); /* one host */
}

static void test_sick_follower_is_only_named(void **state)
{
    (void)state;
    expect_for_each_fault(N2, N2);
    EXPECT(N1 | N2, N2, .peers = N1, .delay_ms = LOST);
}

static void test_flapping_link_is_named_until_it_recovers(void **state)
{
    const struct peer_fault *fault = &w.nodes[1].peers.list[0].fault;

    (void)state;
    EXPECT(N2, N2, .peers = N4, .delay_ms = LOST, .on_ms = 3000, .period_ms = 9000);
    for (unsigned ms = 0; ms < 35000; ms++, w.ms++) {
        if (ms < 14000)
            assert_int_equal(fault->participant, 4);
        else
            w.fault.nodes = 0;
        for (w.self = 1; w.self <= 3; w.self++)
            step(&w.nodes[w.self]);
    }
    assert_int_equal(fault->kind, PEER_FINE);
}

static void test_nobody_is_the_odd_one(void **state)
{
    (void)state;
    expect_for_each_fault(0, ALL);
    expect_for_each_fault(0, N4);
    EXPECT(0, PARTICIPANTS, .peers = ALL, .delay_ms = LOST, .on_ms = 10000, .period_ms = 25000);
    EXPECT(0, N1, .pauses = true, .on_ms = 5000, .period_ms = 20000);
    EXPECT(0, N1, .pauses = true, .is_busy = true, .on_ms = 500, .period_ms = 1500);
    EXPECT(0, N1, .is_busy = true, .peers = ALL, .delay_ms = 50, .sync_ms = 50);
}

static void test_distance_between_zones_is_no_fault(void **state)
{
    (void)state;
    EXPECT(0, 0, .zones = "abcabbbbbbcc", .distance_ms = 10);
    EXPECT(0, 0, .zones = "aabaaaaabbbb", .distance_ms = 10);
}

static void test_leader_in_a_sick_zone_hands_over(void **state)
{
    const unsigned zone = N1 | 0x1f0;

    (void)state;
    EXPECT(N1 | HANDS_OVER, zone, .peers = ~zone, .delay_ms = 50, .zones = "abcaaaaabbcc");
    EXPECT(N1 | HANDS_OVER, zone, .peers = ~zone, .loss_percent = 10, .zones = "abcaaaaabbcc");
}

/* By chance, the packets that a zone loses can be only those of the leader for a while. */
static void test_loss_towards_one_zone_does_not_blame_the_leader(void **state)
{
    (void)state;
    EXPECT(0, 0x380, .peers = N1, .loss_percent = 10, .zones = "abcaaabbbccc");
}

static void test_pause_between_hand_overs_spreads_and_ends(void **state)
{
    (void)state;
    EXPECT(0, 0, .peers = 0);
    const uint64_t until_ms = w.ms + HAND_OVER_PAUSE_MS;
    w.nodes[1].peers.hand_over_us = until_ms * 1000;
    for (; w.ms < until_ms + 1000; w.ms++)
        for (w.self = 1; w.self <= 3; w.self++)
            step(&w.nodes[w.self]);
    assert_int_equal(w.nodes[3].peers.hand_over_us, until_ms * 1000);
}

static void test_lost_packets_are_evidence_against_a_participant(void **state)
{
    static struct health health = {.speed_count = 2, .speeds = {{.node = 4}, {.node = 5}}};

    (void)state;
    EXPECT(0, 0, .peers = 0);
    w.fault = (struct fault){.nodes = N5, .peers = N1, .loss_percent = 100};
    w.nodes[1].watch.health = &health;
    w.nodes[1].watch.leads = true;
    w.self = 1;
    for (const uint64_t until_ms = w.ms + 1000; w.ms < until_ms; w.ms++)
        step(&w.nodes[1]);
    assert_int_equal(health.speeds[0].pause.us, 1000);
    assert_int_equal(health.speeds[1].pause.us, 201000);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_sick_leader_hands_over),
        cmocka_unit_test(test_sick_follower_is_only_named),
        cmocka_unit_test(test_flapping_link_is_named_until_it_recovers),
        cmocka_unit_test(test_nobody_is_the_odd_one),
        cmocka_unit_test(test_distance_between_zones_is_no_fault),
        cmocka_unit_test(test_leader_in_a_sick_zone_hands_over),
        cmocka_unit_test(test_lost_packets_are_evidence_against_a_participant),
        cmocka_unit_test(test_loss_towards_one_zone_does_not_blame_the_leader),
        cmocka_unit_test(test_pause_between_hand_overs_spreads_and_ends),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
