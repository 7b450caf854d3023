/* SPDX-License-Identifier: Apache-2.0 */
/* What clients see of one sick node or failure domain, in simulated time, against the healthy period of the same run.
 *
 * Without SEEDS, only the scenarios marked `always` run. SEEDS=3 runs all with three seeds, and
 * CMOCKA_TEST_FILTER='hung_disk*' selects some. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/param.h>

#include <cmocka.h>

#include "tests/sim/sim_coordinator.h"
#include "tests/sim/sim_seeds.h"
#include "tests/sim/sim_traffic.h"

#define MS UINT64_C(1000)
#define S  (1000 * MS)

enum {
    STEP_MS = 50,
    HEALTHY_S = 6,
    ADAPT_S = 10, /* the targets for a lasting fault apply from then on */
    ADAPTED_S = 10,
    DRAIN_S = 2,
    RECOVER_S_MAX = 60,
    SICK = 2, /* the ids of participants */
    OTHER = 3
};

enum victim {
    PARTICIPANT,
    LEADER,
    FOLLOWER,
    DOMAIN_PARTICIPANTS, /* those of a follower's domain */
    FOLLOWER_DOMAIN,     /* with the follower */
    LEADER_DOMAIN
};

struct scenario_run;

struct scenario {
    const char *name;
    void (*run)(struct scenario_run *run);
    struct sim_fault fault;
    enum victim victim;
    struct sim_fault second;         /* of another participant */
    unsigned first_ms;               /* the longest delay within ADAPT_S; 0 for 5 s */
    unsigned round_trip_ms, sync_ms; /* of all nodes; 0 for 1 */
    struct sim_layout layout;        /* if zeroed, both three and five participants on one host */
    unsigned distance_ms;            /* added to round trips between domains; 0 for 1 */
    unsigned adapt_s; /* replaces ADAPT_S if a new leader must gather the evidence again */
    bool hands_over;
    bool always;
};

struct scenario_run {
    const struct scenario *scenario;
    struct sim_net *net;
    /* Since the last call of watch(). The masks have a bit for each participant's id. */
    unsigned ever_named, always_named;
    unsigned named_coordinators; /* at any time, by index */
    bool lagged;
};

struct period {
    uint64_t from_us, until_us;
};

static const char *const KINDS[SIM_REQUEST_KINDS] = {"loads", "gets", "scans"};
static const struct sim_rates MIXED = {.per_second = {12, 8, 4}, .last_table = 1};

/* ---- observing ---- */

#define EXPECT(run, condition, ...) ((condition) ? (void)0 : sim_net_fail((run)->net, __VA_ARGS__))

static int leader_node(const struct scenario_run *run)
{
    const struct sim_coordinator *leader = sim_coordinator_leader(run->net->coordinators);
    return leader != NULL ? sim_coordinator_node(leader) : -1;
}

/* The participants that the leader reports as slow or down. */
static unsigned named_by(const struct scenario_run *run, struct sim_coordinator *leader)
{
    const struct health *health = sim_coordinator_dispatch(leader)->health;
    const uint64_t now_ms = run->net->world.now_us / MS;
    unsigned named = 0;
    for (node_id node = 1; node <= run->net->layout.participants; node++)
        if (health_is_slow(health, node) || !health_is_online(health, node, now_ms))
            named |= 1u << node;
    return named;
}

static unsigned coordinators_named_by(const struct scenario_run *run,
                                      struct sim_coordinator *leader)
{
    const struct peer_table *peers = sim_coordinator_dispatch(leader)->peer_status;
    unsigned named = peers->own.fault.kind != PEER_FINE ? 1u << sim_coordinator_node(leader) : 0;
    for (const struct peer_status *peer = peers->list; peer < peers->list + peers->count; peer++)
        if (peer->fault.kind != PEER_FINE ||
            !peer_table_is_alive(peers, peer->id, run->net->world.now_us))
            named |= 1u << (peer->id - 1);
    return named;
}

static struct period watch(struct scenario_run *run, uint64_t span_us)
{
    struct sim_world *world = &run->net->world;
    const struct period period = {world->now_us, world->now_us + span_us};
    run->ever_named = run->named_coordinators = 0;
    run->always_named = ~0u;
    run->lagged = false;
    while (world->now_us < period.until_us) {
        sim_world_run(world, STEP_MS * MS);
        struct sim_coordinator *leader = sim_coordinator_leader(run->net->coordinators);
        if (leader == NULL)
            continue;
        run->ever_named |= named_by(run, leader);
        run->always_named &= named_by(run, leader);
        run->named_coordinators |= coordinators_named_by(run, leader);
        run->lagged |= sim_coordinator_state(leader)->catalog.lagging_count > 0;
    }
    return period;
}

static struct sim_latency latency(const struct scenario_run *run, enum sim_request_kind kind,
                                  struct period period)
{
    return sim_traffic_latency(run->net->traffic, kind, period.from_us, period.until_us);
}

/* ---- expectations ---- */

static void expect_success(struct scenario_run *run, struct period period, const char *when)
{
    for (enum sim_request_kind kind = 0; kind < SIM_REQUEST_KINDS; kind++) {
        const struct sim_latency seen = latency(run, kind, period);
        EXPECT(run, seen.failed == 0, "%s, %u of %u %s failed: %s", when, seen.failed, seen.count,
               KINDS[kind], sim_traffic_last_error(run->net->traffic));
    }
}

static void expect_within(struct scenario_run *run, struct period period, uint64_t us,
                          const char *when)
{
    for (enum sim_request_kind kind = 0; kind < SIM_REQUEST_KINDS; kind++) {
        const struct sim_latency seen = latency(run, kind, period);
        EXPECT(run, seen.max_us <= us && seen.succeeded == seen.count,
               "%s, %s took up to %lu ms, and %u have not ended; the limit is %lu ms", when,
               KINDS[kind], seen.max_us / MS, seen.count - seen.succeeded, us / MS);
    }
}

static void expect_unnoticed(struct scenario_run *run, struct period healthy, struct period first,
                             struct period adapted)
{
    expect_success(run, adapted, "during the fault");
    for (enum sim_request_kind kind = 0; kind < SIM_REQUEST_KINDS; kind++) {
        const struct sim_latency before = latency(run, kind, healthy),
                                 seen = latency(run, kind, adapted);
        print_message("  %s: p50 %lu -> %lu us, p99 %lu -> %lu us; at first up to %lu ms\n",
                      KINDS[kind], before.p50_us, seen.p50_us, before.p99_us, seen.p99_us,
                      latency(run, kind, first).max_us / MS);
        EXPECT(run,
               seen.count > 0 && seen.succeeded == seen.count && seen.p50_us <= 2 * before.p50_us &&
                   seen.p99_us <= 3 * before.p99_us + 50 * MS,
               "%s stay slow during the fault", KINDS[kind]);
    }
}

/* No verdict, repair, election or error. */
static struct period expect_calm(struct scenario_run *run, struct sim_rates rates, uint64_t span_us)
{
    const uint64_t leaders = run->net->result->leaders;
    sim_traffic_start(run->net->traffic, rates);
    const struct period period = watch(run, span_us);
    EXPECT(run, run->ever_named == 0, "healthy participants were named: %#x", run->ever_named);
    EXPECT(run, run->named_coordinators == 0, "healthy coordinators were named: %#x",
           run->named_coordinators);
    EXPECT(run, !run->lagged, "a replica of a healthy participant lagged");
    EXPECT(run, run->net->result->leaders == leaders, "a healthy leader was replaced");
    expect_success(run, period, "without a fault");
    return period;
}

/* The traffic continues. Ends with the first second without a verdict or a lagging replica. */
static struct period expect_recovery(struct scenario_run *run, unsigned seconds)
{
    const uint64_t healed_us = sim_faults_end_us(run->net);
    struct period last;
    watch(run, healed_us - run->net->world.now_us);
    do
        last = watch(run, S);
    while ((run->ever_named != 0 || run->lagged) && last.from_us < healed_us + seconds * S);
    print_message("  healthy after %lu s\n", (last.from_us - healed_us) / S);
    EXPECT(run, run->ever_named == 0, "%u s after the fault, participants %#x are still named",
           seconds, run->ever_named);
    EXPECT(run, !run->lagged, "%u s after the fault, replicas still lag", seconds);
    return (struct period){healed_us, MAX(last.from_us, healed_us + S)};
}

/* ---- scripts ---- */

static uint64_t first_us(const struct scenario *scenario)
{
    return scenario->first_ms != 0 ? scenario->first_ms * MS
           : scenario->hands_over  ? 10 * S
                                   : 5 * S;
}

static void one_sick_node(struct scenario_run *run)
{
    const struct scenario *scenario = run->scenario;
    const struct period healthy = expect_calm(run, MIXED, HEALTHY_S * S);
    watch(run, S); /* the fault must not delay a request of the healthy period */
    const int leader = leader_node(run);
    const int node = scenario->victim == PARTICIPANT ? sim_node(SICK - 1)
                     : scenario->victim == LEADER    ? leader
                                                     : (leader + 1) % SIM_INITIAL_COORDINATORS;
    const uint64_t leaders = run->net->result->leaders;

    sim_fault_begin(run->net, node, scenario->fault, (ADAPT_S + ADAPTED_S + DRAIN_S) * S);
    const struct period first = watch(run, ADAPT_S * S);
    const struct period adapted = watch(run, ADAPTED_S * S);
    unsigned expected = scenario->victim == PARTICIPANT && !scenario->hands_over ? 1u << SICK : 0;
    if (expected != 0 && scenario->fault.kind == SIM_CUT_FROM_PEER &&
        (run->ever_named & expected) == 0) /* either end of the link will do */
        expected =
            1u << run->net->participants[run->net->faults[node].peer - SIM_COORDINATORS].node;
    EXPECT(run, run->ever_named == expected && run->always_named == expected,
           "participants %#x were named, %#x of them throughout; expected %#x", run->ever_named,
           run->always_named, expected);
    EXPECT(run, !scenario->hands_over || leader_node(run) != leader, "the sick leader still leads");
    /* A cut link has two ends, and a wrong clock is a problem of its own. */
    if (scenario->fault.kind != SIM_CUT_FROM_LEADER && scenario->fault.kind != SIM_CLOCK_BEHIND)
        EXPECT(run, run->named_coordinators == (scenario->victim == PARTICIPANT ? 0 : 1u << node),
               "coordinators %#x were named", run->named_coordinators);
    watch(run, DRAIN_S * S);
    expect_unnoticed(run, healthy, first, adapted);
    expect_within(run, first, first_us(scenario), "at first");
    const bool involves_leader =
        scenario->victim == LEADER || scenario->fault.kind == SIM_CUT_FROM_LEADER;
    EXPECT(run, run->net->result->leaders - leaders <= involves_leader, "there were %lu elections",
           run->net->result->leaders - leaders);
    expect_success(run, expect_recovery(run, RECOVER_S_MAX), "after the fault");
}

static unsigned participants_of(const struct scenario_run *run, int domain)
{
    unsigned members = 0;
    for (unsigned i = 0; i < run->net->layout.participants; i++)
        if (sim_net_domain(run->net, sim_node(i)) == domain)
            members |= 1u << run->net->participants[i].node;
    return members;
}

/* The bounds for clients are those of one_sick_node(). */
static void one_sick_domain(struct scenario_run *run)
{
    const struct scenario *scenario = run->scenario;
    const struct period healthy = expect_calm(run, MIXED, HEALTHY_S * S);
    watch(run, S);
    const int leader = leader_node(run), home = sim_net_domain(run->net, leader);
    const int domain = scenario->victim == LEADER_DOMAIN ? home : (home + 1) % SIM_DOMAINS;
    const int third = (home + 2) % SIM_DOMAINS;
    const bool cuts_two = scenario->fault.kind == SIM_CUT_FROM_DOMAIN;
    const uint64_t leaders = run->net->result->leaders;
    const unsigned adapt_s = MAX(scenario->adapt_s, ADAPT_S);
    const uint64_t span_us = (adapt_s + ADAPTED_S + DRAIN_S) * S;

    if (cuts_two)
        sim_fault_cut_domains(run->net, domain, third, span_us);
    else
        sim_fault_begin_domain(run->net, domain,
                               scenario->victim == DOMAIN_PARTICIPANTS ? SIM_PARTICIPANTS_ONLY
                                                                       : SIM_WITH_COORDINATORS,
                               scenario->fault, span_us);
    const struct period first = watch(run, adapt_s * S);
    const struct period adapted = watch(run, ADAPTED_S * S);
    unsigned expected = participants_of(run, domain);
    if (cuts_two && (run->ever_named & expected) == 0) /* either domain will do */
        expected = participants_of(run, third);
    EXPECT(run, run->ever_named == expected && run->always_named == expected,
           "participants %#x were named, %#x of them throughout; expected %#x", run->ever_named,
           run->always_named, expected);
    EXPECT(run, !scenario->hands_over || leader_node(run) != leader, "the sick leader still leads");
    watch(run, DRAIN_S * S);
    expect_unnoticed(run, healthy, first, adapted);
    expect_within(run, first, first_us(scenario), "at first");
    EXPECT(run, run->net->result->leaders - leaders <= (scenario->victim == LEADER_DOMAIN),
           "there were %lu elections", run->net->result->leaders - leaders);
    expect_success(run, expect_recovery(run, RECOVER_S_MAX), "after the fault");
}

/* Begins the fault on a participant or, if there are several domains, on all in its domain. Returns their mask. */
static unsigned sicken(struct scenario_run *run, node_id id, struct sim_fault fault,
                       uint64_t span_us)
{
    const int node = sim_node(id - 1), domain = sim_net_domain(run->net, node);
    if (run->net->layout.domains == SIM_ONE_HOST) {
        sim_fault_begin(run->net, node, fault, span_us);
        return 1u << id;
    }
    sim_fault_begin_domain(run->net, domain, SIM_PARTICIPANTS_ONLY, fault, span_us);
    return participants_of(run, domain);
}

/* A verdict never costs a quorum: the slow participant is used again. */
static void second_failure(struct scenario_run *run)
{
    expect_calm(run, MIXED, S);
    const unsigned slow =
        sicken(run, SICK, run->scenario->fault, (2 * ADAPT_S + 2 * ADAPTED_S + 1) * S);
    watch(run, ADAPT_S * S);
    watch(run, S);
    EXPECT(run, run->always_named == slow, "the slow participant was not named");
    sicken(run, OTHER, run->scenario->second, (ADAPT_S + 2 * ADAPTED_S) * S);
    const struct period first = watch(run, ADAPT_S * S);
    const struct period adapted = watch(run, ADAPTED_S * S);
    watch(run, ADAPTED_S * S);
    print_message("  loads: up to %lu ms at first, then %lu ms\n",
                  latency(run, SIM_LOAD, first).max_us / MS,
                  latency(run, SIM_LOAD, adapted).max_us / MS);
    expect_success(run, adapted, "with two faults");
    expect_within(run, adapted, 5 * S, "with two faults");
    expect_within(run, first, ADAPT_S * S, "after the second fault");
    expect_recovery(run, RECOVER_S_MAX);
}

/* All nodes get the fault, if there is one. */
static void no_odd_one(struct scenario_run *run)
{
    expect_calm(run, MIXED, HEALTHY_S * S);
    for (int node = 0; node < run->net->node_count; node++)
        sim_fault_begin(run->net, node, run->scenario->fault, 2 * ADAPT_S * S);
    expect_calm(run, MIXED, 3 * ADAPT_S * S);
}

static void busy(struct scenario_run *run)
{
    expect_calm(run, (struct sim_rates){.writers = 32}, ADAPT_S * S);
}

static void away_under_load(struct scenario_run *run)
{
    const struct period healthy = expect_calm(run, (struct sim_rates){.writers = 32}, S);
    sim_fault_begin(run->net, sim_node(SICK - 1), run->scenario->fault, 5 * S);
    watch(run, 5 * S);
    EXPECT(run, run->lagged, "the participant missed no load");
    const struct period repair = expect_recovery(run, 15);
    const uint64_t before = latency(run, SIM_LOAD, healthy).succeeded;
    const uint64_t during =
        latency(run, SIM_LOAD, repair).succeeded * S / (repair.until_us - repair.from_us);
    print_message("  loads per second: %lu -> %lu\n", before, during);
    EXPECT(run, before > 0 && 2 * during >= before, "repair took more than half the rate of loads");
}

static void gets_beside_loads(struct scenario_run *run)
{
    expect_calm(run, (struct sim_rates){.per_second[SIM_LOAD] = 40}, S);
    expect_calm(run, (struct sim_rates){0}, S);
    const struct period idle =
        expect_calm(run, (struct sim_rates){.per_second[SIM_GET] = 40}, 2 * S);
    const struct period loaded =
        expect_calm(run, (struct sim_rates){.per_second = {40, 40}}, 4 * S);
    const struct sim_latency before = latency(run, SIM_GET, idle),
                             seen = latency(run, SIM_GET, loaded);
    print_message("  gets: p50 %lu -> %lu us, p99 %lu -> %lu us\n", before.p50_us, seen.p50_us,
                  before.p99_us, seen.p99_us);
    EXPECT(run, seen.succeeded > 0 && 2 * seen.p50_us <= 3 * before.p50_us, "loads slow gets down");
}

#define ZONES(participants) .layout = {participants, SIM_ZONES}
#define HOSTS(participants) .layout = {participants, SIM_HOSTS}

static const struct scenario SCENARIOS[] = {
    {"slow_disk", one_sick_node, .fault = {SIM_SLOW_DISK, 50}},
    {"very_slow_disk", one_sick_node, .fault = {SIM_SLOW_DISK, 500}, .always = true},
    {"hung_disk", one_sick_node, .fault = {SIM_HUNG_DISK, 0}, .first_ms = 1500},
    {"slow_link", one_sick_node, .fault = {SIM_SLOW_LINK, 50}},
    {"very_slow_link", one_sick_node, .fault = {SIM_SLOW_LINK, 400}},
    {"lossy_link", one_sick_node, .fault = {SIM_LOSSY_LINK, 5}},
    {"very_lossy_link", one_sick_node, .fault = {SIM_LOSSY_LINK, 20}},
    {"flapping_link", one_sick_node, .fault = {SIM_FLAPPING_LINK, 3000}},
    {"pauses", one_sick_node, .fault = {SIM_PAUSES, 500}},
    {"long_pauses", one_sick_node, .fault = {SIM_PAUSES, 2000}},
    {"cut_from_peer", one_sick_node, .fault = {SIM_CUT_FROM_PEER, 0}},
    {"cut_from_peers", one_sick_node, .fault = {SIM_CUT_FROM_PARTICIPANTS, 0}},
    {"cut_from_coordinators", one_sick_node, .fault = {SIM_CUT_FROM_COORDINATORS, 0}},
    {"cut_from_all", one_sick_node, .fault = {SIM_CUT_FROM_ALL, 0}},
    {"cut_from_leader", one_sick_node, {SIM_CUT_FROM_LEADER, 0}, .hands_over = true},
    {"power_off", one_sick_node, .fault = {SIM_POWERED_OFF, 0}, .first_ms = 3000},

    {"leader_slow_disk", one_sick_node, {SIM_SLOW_DISK, 500}, .victim = LEADER},
    {"leader_hung_disk", one_sick_node, {SIM_HUNG_DISK, 0}, .victim = LEADER},
    {"leader_slow_link",
     one_sick_node,
     {SIM_SLOW_LINK, 50},
     LEADER,
     .hands_over = true,
     .always = true},
    {"leader_lossy_link", one_sick_node, {SIM_LOSSY_LINK, 5}, LEADER, .hands_over = true},
    {"leader_flapping_link", one_sick_node, {SIM_FLAPPING_LINK, 3000}, LEADER, .hands_over = true},
    {"leader_pauses", one_sick_node, {SIM_PAUSES, 500}, LEADER, .hands_over = true},
    {"leader_cut_from_participants",
     one_sick_node,
     {SIM_CUT_FROM_PARTICIPANTS, 0},
     LEADER,
     .hands_over = true},
    {"leader_clock_behind", one_sick_node, {SIM_CLOCK_BEHIND, 3000}, LEADER, .hands_over = true},
    {"leader_power_off", one_sick_node, {SIM_POWERED_OFF, 0}, LEADER, .first_ms = 3000},
    {"follower_hung_disk", one_sick_node, {SIM_HUNG_DISK, 0}, .victim = FOLLOWER},
    {"follower_slow_link", one_sick_node, {SIM_SLOW_LINK, 400}, .victim = FOLLOWER},
    {"follower_flapping_link", one_sick_node, {SIM_FLAPPING_LINK, 3000}, .victim = FOLLOWER},
    {"follower_cut_from_leader", one_sick_node, {SIM_CUT_FROM_LEADER, 0}, .victim = FOLLOWER},

    {"second_killed", second_failure, {SIM_SLOW_DISK, 200}, .second = {SIM_KILLED, 0}},
    {"second_powered_off", second_failure, {SIM_SLOW_LINK, 50}, .second = {SIM_POWERED_OFF, 0}},
    {"second_hung", second_failure, {SIM_SLOW_DISK, 50}, .second = {SIM_HUNG_DISK, 0}},
    {"second_cut_from_peers",
     second_failure,
     {SIM_SLOW_DISK, 50},
     .second = {SIM_CUT_FROM_PARTICIPANTS, 0}},

    {"all_healthy", .run = no_odd_one},
    {"all_slow", no_odd_one, .round_trip_ms = 30, .sync_ms = 50},
    {"all_disks_become_slow", no_odd_one, .fault = {SIM_SLOW_DISK, 200}},
    {"all_links_become_slow", no_odd_one, .fault = {SIM_SLOW_LINK, 50}},
    {"all_busy", busy, .sync_ms = 20},

    {"zone_slow_disks",
     one_sick_domain,
     {SIM_SLOW_DISK, 300},
     DOMAIN_PARTICIPANTS,
     ZONES(9),
     .always = true},
    {"zone_hung_disks",
     one_sick_domain,
     {SIM_HUNG_DISK, 0},
     DOMAIN_PARTICIPANTS,
     ZONES(12),
     .first_ms = 1500},
    {"zone_slow_links", one_sick_domain, {SIM_SLOW_LINK, 50}, DOMAIN_PARTICIPANTS, ZONES(12)},
    {"zone_lossy_links", one_sick_domain, {SIM_LOSSY_LINK, 5}, DOMAIN_PARTICIPANTS, ZONES(9)},
    {"zone_pauses", one_sick_domain, {SIM_PAUSES, 500}, DOMAIN_PARTICIPANTS, ZONES(9)},
    {"zone_long_pauses", one_sick_domain, {SIM_PAUSES, 2000}, DOMAIN_PARTICIPANTS, ZONES(9)},
    {"zone_cut_from_peers",
     one_sick_domain,
     {SIM_CUT_FROM_PARTICIPANTS, 0},
     DOMAIN_PARTICIPANTS,
     ZONES(9)},
    {"zone_killed", one_sick_domain, {SIM_KILLED, 0}, DOMAIN_PARTICIPANTS, ZONES(12)},
    {"zone_host_slow_disks", one_sick_domain, {SIM_SLOW_DISK, 50}, DOMAIN_PARTICIPANTS, HOSTS(9)},
    {"zone_and_follower_slow_links",
     one_sick_domain,
     {SIM_SLOW_LINK, 400},
     FOLLOWER_DOMAIN,
     ZONES(9)},
    {"zone_and_follower_flapping_links",
     one_sick_domain,
     {SIM_FLAPPING_LINK, 3000},
     FOLLOWER_DOMAIN,
     ZONES(9)},
    {"zone_and_follower_cut_from_all",
     one_sick_domain,
     {SIM_CUT_FROM_ALL, 0},
     FOLLOWER_DOMAIN,
     ZONES(9)},
    {"zone_and_follower_power_off",
     one_sick_domain,
     {SIM_POWERED_OFF, 0},
     FOLLOWER_DOMAIN,
     ZONES(9),
     .first_ms = 3000},
    {"zone_and_follower_cut_from_zone",
     one_sick_domain,
     {SIM_CUT_FROM_DOMAIN, 0},
     FOLLOWER_DOMAIN,
     ZONES(12)},
    {"zone_and_leader_slow_disks", one_sick_domain, {SIM_SLOW_DISK, 500}, LEADER_DOMAIN, ZONES(9)},
    {"zone_and_leader_hung_disks", one_sick_domain, {SIM_HUNG_DISK, 0}, LEADER_DOMAIN, ZONES(9)},
    {"zone_and_leader_slow_links",
     one_sick_domain,
     {SIM_SLOW_LINK, 50},
     LEADER_DOMAIN,
     ZONES(9),
     .hands_over = true},
    {"zone_and_leader_lossy_links",
     one_sick_domain,
     {SIM_LOSSY_LINK, 5},
     LEADER_DOMAIN,
     ZONES(9),
     .hands_over = true,
     .adapt_s = 15},
    {"zone_and_leader_pauses",
     one_sick_domain,
     {SIM_PAUSES, 500},
     LEADER_DOMAIN,
     ZONES(9),
     .hands_over = true,
     .adapt_s = 15},
    {"zone_and_leader_cut_from_all",
     one_sick_domain,
     {SIM_CUT_FROM_ALL, 0},
     LEADER_DOMAIN,
     ZONES(9),
     .hands_over = true},
    {"zone_and_leader_power_off",
     one_sick_domain,
     {SIM_POWERED_OFF, 0},
     LEADER_DOMAIN,
     ZONES(9),
     .first_ms = 3000},
    {"zones_second_killed",
     second_failure,
     {SIM_SLOW_DISK, 200},
     .second = {SIM_KILLED, 0},
     ZONES(9)},
    {"zones_second_cut_from_peers",
     second_failure,
     {SIM_SLOW_DISK, 50},
     .second = {SIM_CUT_FROM_PARTICIPANTS, 0},
     ZONES(9)},
    {"zones_one_slow_disk", one_sick_node, {SIM_SLOW_DISK, 50}, ZONES(9)},
    {"zones_one_lossy_link", one_sick_node, {SIM_LOSSY_LINK, 5}, ZONES(9)},
    {"zones_all_disks_become_slow", no_odd_one, {SIM_SLOW_DISK, 200}, ZONES(9)},
    {"zones_far_apart", no_odd_one, ZONES(9), .distance_ms = 20},

    {"away_under_load", away_under_load, {SIM_KILLED, 0}, .round_trip_ms = 2, .sync_ms = 10},
    {"gets_beside_loads", gets_beside_loads, .sync_ms = 20, .always = true},
};
enum { SCENARIO_COUNT = sizeof SCENARIOS / sizeof *SCENARIOS };

/* ---- running ---- */

struct test {
    char name[64];
    const struct scenario *scenario;
    struct sim_layout layout;
};

static void run_script(struct sim_net *net, const void *data)
{
    struct scenario_run run = {.scenario = data, .net = net};
    watch(&run, 2 * S + sim_world_below(&net->world, S)); /* varies the phase of periodic work */
    run.scenario->run(&run);
    sim_traffic_stop(net->traffic);
}

static void test_scenario(void **state)
{
    const struct test *test = *state;
    const struct sim_seeds seeds = sim_seeds_of(1);
    const struct sim_script script = {.round_trip_us = MAX(test->scenario->round_trip_ms, 1) * MS,
                                      .sync_us = MAX(test->scenario->sync_ms, 1) * MS,
                                      .domain_round_trip_us =
                                          MAX(test->scenario->distance_ms, 1) * MS,
                                      .run = run_script,
                                      .data = test->scenario};
    for (uint64_t seed = seeds.first; seed <= seeds.last; seed++) {
        struct cluster_sim_result result;
        const struct cluster_sim_options options = {
            .seed = seed, .layout = test->layout, .script = &script};
        cluster_sim_run(&options, &result);
        if (result.failure[0] != '\0')
            fail_msg("%s, SEEDS=%lu-%lu %s", test->name, seed, seed, result.failure);
    }
}

int main(void)
{
    static struct test tests[2 * SCENARIO_COUNT];
    static struct CMUnitTest units[2 * SCENARIO_COUNT];
    size_t count = 0;
    for (size_t i = 0; i < 2 * SCENARIO_COUNT; i++) {
        struct test *test = &tests[i];
        const struct scenario *scenario = &SCENARIOS[i / 2];
        const bool is_first = i % 2 == 0;
        *test = (struct test){.scenario = scenario, .layout = scenario->layout};
        if (scenario->layout.participants == 0)
            test->layout.participants = is_first ? 3 : 5;
        else if (!is_first)
            continue;
        snprintf(test->name, sizeof test->name, "%s_%u", scenario->name, test->layout.participants);
        if (getenv("SEEDS") != NULL || (scenario->always && is_first))
            units[count++] = (struct CMUnitTest){
                .name = test->name, .test_func = test_scenario, .initial_state = test};
    }
    sim_log_init();
    return _cmocka_run_group_tests("scenarios", units, count, NULL, NULL);
}
