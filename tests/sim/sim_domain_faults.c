/* SPDX-License-Identifier: Apache-2.0 */
/* Random faults of whole domains, and of two replicas of a tablet. */
#include "tests/sim/sim_domain_faults.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "tests/sim/sim_check.h"
#include "tests/sim/sim_coordinator.h"

enum {
    INTERVAL_US_MAX = 4 * 1000 * 1000,
    SHORT_US_MIN = 300 * 1000,
    SHORT_US_MAX = SIM_REPLACE_DEAD_MS * 1000,
    /* A long fault mostly outlasts the workload, whose frequent elections restart the wait for repair. */
    LONG_US_MIN = 6 * 1000 * 1000,
    LONG_US_MAX = 14 * 1000 * 1000,
    LATE_RETURN_US_MAX = 2 * SIM_REPLACE_DEAD_MS * 1000
};

/* ---- kills ----
 *
 * Whether a kill leads to repair depends on the other faults, so that is counted when the kill ends. */

struct outage {
    struct sim_net *net;
    int domain;
    tablet_id tablet; /* this and the next: of a pair */
    node_id pair[2];
};

static void before_return(struct outage outage, uint64_t span_us, void (*run)(void *data))
{
    struct outage *copy = tg_must_malloc(sizeof *copy);
    *copy = outage;
    sim_world_after(&outage.net->world, span_us - 1, run, copy, free);
}

static struct sim_fault draw_kill(struct sim_net *net)
{
    return (struct sim_fault){sim_world_chance(&net->world, 500) ? SIM_KILLED : SIM_POWERED_OFF, 0};
}

static void count_dead_domain(void *data)
{
    const struct outage outage = *(struct outage *)data;
    struct sim_net *net = outage.net;
    struct sim_coordinator *leader = sim_coordinator_leader(net->coordinators);
    bool is_dead = leader != NULL && sim_net_replace_dead_ms(net) > 0;
    free(data);
    for (unsigned i = 0; i < net->participant_count && is_dead; i++)
        if (net->participant_present[i] && sim_net_domain(net, sim_node(i)) == outage.domain)
            is_dead = health_heartbeat_age_ms(sim_coordinator_dispatch(leader)->health, i + 1,
                                              net->world.now_us / 1000) >= SIM_REPLACE_DEAD_MS;
    net->result->dead_domains += is_dead;
}

/* In half of the cases, the participants return at different times. */
static void kill_domain(struct sim_net *net, int domain, enum sim_fault_scope scope,
                        uint64_t span_us)
{
    const struct sim_fault kill = draw_kill(net);
    const bool is_staggered = sim_world_chance(&net->world, 500);
    for (unsigned i = 0; i < net->participant_count && is_staggered; i++)
        if (net->participant_present[i] && sim_net_domain(net, sim_node(i)) == domain)
            sim_fault_begin(net, sim_node(i), kill,
                            span_us + sim_world_below(&net->world, LATE_RETURN_US_MAX));
    sim_fault_begin_domain(net, domain, scope, kill, span_us);
    net->result->domain_kills++;
    before_return((struct outage){.net = net, .domain = domain}, span_us, count_dead_domain);
}

static void count_replaced_pair(void *data)
{
    const struct outage outage = *(struct outage *)data;
    const struct sim_coordinator *newest = sim_coordinator_newest(outage.net->coordinators);
    const struct tablet *tablet =
        newest != NULL ? catalog_tablet(&sim_coordinator_state(newest)->catalog, outage.tablet)
                       : NULL;
    free(data);
    outage.net->result->replaced_pairs += tablet != NULL && !tablet->table->purged &&
                                          tablet_slot(tablet, outage.pair[0]) < 0 &&
                                          tablet_slot(tablet, outage.pair[1]) < 0;
}

/* Does nothing if the drawn table is missing, or the drawn slots of its tablet are empty. */
static void kill_pair(struct sim_net *net, uint64_t span_us)
{
    struct sim_world *world = &net->world;
    const struct table *table =
        sim_check_find_table(net->check, (unsigned)sim_world_below(world, SIM_TABLES));
    if (table == NULL || table->tablet_count == 0)
        return;
    const struct tablet *tablet = table->tablets[sim_world_below(world, table->tablet_count)];
    const uint64_t slot = sim_world_below(world, tablet->replica_count);
    const struct outage outage = {
        .net = net,
        .tablet = tablet->id,
        .pair = {tablet->replicas[slot].node,
                 tablet->replicas[(slot + 1) % tablet->replica_count].node}};
    if (outage.pair[0] == 0 || outage.pair[1] == 0 || outage.pair[0] == outage.pair[1])
        return;
    for (unsigned i = 0; i < 2; i++)
        sim_fault_begin(net, sim_node(outage.pair[i] - 1), draw_kill(net), span_us);
    net->result->pair_kills++;
    before_return(outage, span_us, count_replaced_pair);
}

/* ---- choosing ---- */

enum action { KILL_DOMAIN, KILL_PAIR, PAUSE, SLOW_DISKS, SLOW_LINKS, CUT_OFF, CUT_TWO };

static bool has_sick_participant(const struct sim_net *net, int domain)
{
    for (int node = sim_node(0); node < net->node_count; node++)
        if (sim_net_domain(net, node) == domain && sim_fault_of(net, node) != SIM_NO_FAULT)
            return true;
    return false;
}

/* Prefers a domain without a lasting fault, because a node that has one gets no other. */
static int draw_domain(struct sim_net *net)
{
    int domain = (int)sim_world_below(&net->world, SIM_DOMAINS);
    for (int i = 0; i < SIM_DOMAINS && has_sick_participant(net, domain); i++)
        domain = (domain + 1) % SIM_DOMAINS;
    return domain;
}

void sim_domain_faults_begin(struct sim_net *net, uint64_t span_us)
{
    static const enum action actions[] = {KILL_DOMAIN, KILL_DOMAIN, KILL_DOMAIN, KILL_PAIR,
                                          KILL_PAIR,   PAUSE,       SLOW_DISKS,  SLOW_LINKS,
                                          CUT_OFF,     CUT_TWO};
    static const struct sim_fault worst[][3] = {
        [PAUSE] = {{SIM_PAUSES, 500}, {SIM_PAUSES, 2000}, {SIM_PAUSES, 4000}},
        [SLOW_DISKS] = {{SIM_SLOW_DISK, 300}, {SIM_SLOW_DISK, 800}, {SIM_HUNG_DISK, 0}},
        [SLOW_LINKS] = {{SIM_SLOW_LINK, 400}, {SIM_LOSSY_LINK, 30}, {SIM_FLAPPING_LINK, 3000}},
        [CUT_OFF] = {
            {SIM_CUT_FROM_ALL, 0}, {SIM_CUT_FROM_PARTICIPANTS, 0}, {SIM_CUT_FROM_LEADER, 0}}};
    struct sim_world *world = &net->world;
    const enum action action = actions[sim_world_below(world, sizeof actions / sizeof *actions)];
    const int domain = draw_domain(net);
    const enum sim_fault_scope scope =
        sim_world_chance(world, 500) ? SIM_WITH_COORDINATORS : SIM_PARTICIPANTS_ONLY;

    sim_world_trace(world, "domain fault action=%d domain=%d scope=%d", action, domain, scope);
    if (action == KILL_DOMAIN) {
        kill_domain(net, domain, scope, span_us);
    } else if (action == KILL_PAIR) {
        kill_pair(net, span_us);
    } else if (action == CUT_TWO) {
        sim_fault_cut_domains(net, domain, (domain + 1) % SIM_DOMAINS, span_us);
    } else {
        struct sim_fault fault = worst[action][sim_world_below(world, 3)];
        fault.amount >>= sim_world_below(world, 3);
        sim_fault_begin_domain(net, domain, scope, fault, span_us);
    }
    net->result->domain_pauses += action == PAUSE;
    net->result->slow_domains += action == SLOW_DISKS || action == SLOW_LINKS;
    net->result->domain_cuts += action == CUT_OFF || action == CUT_TWO;
}

static void on_timer(void *data)
{
    struct sim_net *net = data;
    struct sim_world *world = &net->world;
    if (net->settling)
        return;
    sim_domain_faults_begin(net, sim_world_chance(world, 400)
                                     ? sim_world_between(world, SHORT_US_MIN, SHORT_US_MAX)
                                     : sim_world_between(world, LONG_US_MIN, LONG_US_MAX));
    sim_world_after(world, sim_world_below(world, INTERVAL_US_MAX), on_timer, net, NULL);
}

void sim_domain_faults_start(struct sim_net *net)
{
    sim_world_after(&net->world, sim_world_below(&net->world, INTERVAL_US_MAX / 2), on_timer, net,
                    NULL);
}
