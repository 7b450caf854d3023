/* SPDX-License-Identifier: Apache-2.0 */
/* Lasting faults, and the delays that they cause. */
#include "tests/sim/sim_fault.h"

#include <sys/param.h>

#include "tests/sim/sim_coordinator.h"

enum { RETRANSMIT_US = 200 * 1000, RETRANSMIT_US_MAX = 16 * RETRANSMIT_US };

enum sim_fault_kind sim_fault_of(const struct sim_net *net, int node)
{
    return node != SIM_CLIENT && net->world.now_us < net->faults[node].until_us
               ? net->faults[node].fault.kind
               : SIM_NO_FAULT;
}

static bool is_kill(enum sim_fault_kind kind)
{
    return kind == SIM_KILLED || kind == SIM_POWERED_OFF;
}

bool sim_fault_allows_start(const struct sim_net *net, int node)
{
    const bool has_stopped = node < SIM_COORDINATORS
                                 ? sim_coordinator_is_down(net->coordinators[node])
                                 : !net->participants[node - SIM_COORDINATORS].process.alive;
    return has_stopped && sim_net_is_present(net, node) && !is_kill(sim_fault_of(net, node));
}

uint64_t sim_faults_end_us(const struct sim_net *net)
{
    uint64_t us = net->world.now_us;
    for (int node = 0; node < net->node_count; node++)
        us = MAX(us, net->faults[node].until_us);
    return us;
}

/* ---- delays ---- */

static uint64_t amount_us(const struct sim_node_fault *f)
{
    return f->fault.amount * UINT64_C(1000);
}

static uint64_t remaining_us(const struct sim_node_fault *f)
{
    return f->until_us - f->net->world.now_us;
}

static uint64_t period_us(const struct sim_node_fault *f)
{
    return (f->fault.kind == SIM_PAUSES ? 3 : 2) * amount_us(f);
}

/* The rest of the current outage of a periodic fault, or 0. */
static uint64_t outage_us(const struct sim_node_fault *f)
{
    const uint64_t phase_us = (f->net->world.now_us - f->from_us) % period_us(f);
    return phase_us < amount_us(f) ? MIN(amount_us(f) - phase_us, remaining_us(f)) : 0;
}

static uint64_t link_us(struct sim_net *net, int node, int other)
{
    if (sim_fault_of(net, node) == SIM_NO_FAULT)
        return 0;
    const struct sim_node_fault *f = &net->faults[node];
    const bool stops_process = f->fault.kind == SIM_PAUSES || f->fault.kind == SIM_POWERED_OFF;
    uint64_t us = 0;
    if (f->is_of_domain && !stops_process &&
        sim_net_domain(net, other) == sim_net_domain(net, node))
        return 0;
    switch (f->fault.kind) {
    case SIM_SLOW_LINK:
        return amount_us(f) / 2;
    case SIM_LOSSY_LINK:
        while (us < RETRANSMIT_US_MAX && sim_world_chance(&net->world, 10 * f->fault.amount))
            us = 2 * us + RETRANSMIT_US;
        return us;
    case SIM_FLAPPING_LINK:
        us = outage_us(f);
        return us > 0 ? us + sim_world_below(&net->world, RETRANSMIT_US) : 0;
    case SIM_PAUSES:
        return outage_us(f);
    case SIM_CUT_FROM_PEER:
    case SIM_CUT_FROM_LEADER:
        return other == f->peer ? remaining_us(f) : 0;
    case SIM_CUT_FROM_DOMAIN:
        return sim_net_domain(net, other) == (int)f->fault.amount ? remaining_us(f) : 0;
    case SIM_CUT_FROM_PARTICIPANTS:
        return other >= SIM_COORDINATORS ? remaining_us(f) : 0;
    case SIM_CUT_FROM_COORDINATORS:
        return other != SIM_CLIENT && other < SIM_COORDINATORS ? remaining_us(f) : 0;
    case SIM_CUT_FROM_ALL:
    case SIM_POWERED_OFF: /* clients have a connect timeout */
        return other != SIM_CLIENT ? remaining_us(f) : 0;
    default:
        return 0;
    }
}

uint64_t sim_fault_link_us(struct sim_net *net, int from, int to)
{
    if (from == to)
        return 0;
    const uint64_t sender_us = link_us(net, from, to);
    const uint64_t receiver_us = link_us(net, to, from);
    return MAX(sender_us, receiver_us);
}

uint64_t sim_fault_sync_us(const struct sim_net *net, int node)
{
    const enum sim_fault_kind kind = sim_fault_of(net, node);
    return kind == SIM_SLOW_DISK   ? amount_us(&net->faults[node])
           : kind == SIM_HUNG_DISK ? remaining_us(&net->faults[node])
                                   : 0;
}

/* ---- processes ---- */

static void on_pause(void *data)
{
    struct sim_node_fault *f = data;
    struct sim_net *net = f->net;
    const uint64_t resumes_us = net->world.now_us + outage_us(f);
    if (f->node < SIM_COORDINATORS)
        sim_coordinator_suspend(net->coordinators[f->node], resumes_us);
    else
        net->participants[f->node - SIM_COORDINATORS].process.resumes_us = resumes_us;
    if (period_us(f) < remaining_us(f))
        sim_world_after(&net->world, period_us(f), on_pause, f, NULL);
}

static void on_restart(void *data)
{
    const struct sim_node_fault *f = data;
    if (!sim_fault_allows_start(f->net, f->node))
        return;
    if (f->node < SIM_COORDINATORS)
        sim_coordinator_boot(f->net->coordinators[f->node]);
    else
        sim_participant_start(&f->net->participants[f->node - SIM_COORDINATORS]);
}

static void kill_node(struct sim_node_fault *f)
{
    if (f->node >= SIM_COORDINATORS) {
        struct sim_participant *participant = &f->net->participants[f->node - SIM_COORDINATORS];
        participant->auto_restart = false;
        sim_participant_crash(participant,
                              f->fault.kind == SIM_KILLED ? SIM_LOSS_NONE : SIM_LOSS_ALL);
    } else if (sim_coordinator_is_up(f->net->coordinators[f->node])) {
        sim_coordinator_crash(f->net->coordinators[f->node]);
    }
    sim_world_after(&f->net->world, remaining_us(f), on_restart, f, NULL);
}

static void on_clock_corrected(void *data)
{
    const struct sim_node_fault *f = data;
    sim_coordinator_jump_clock(f->net->coordinators[f->node], (int64_t)amount_us(f));
}

/* ---- beginning ---- */

static int leader_or_any(struct sim_net *net)
{
    const struct sim_coordinator *leader = sim_coordinator_leader(net->coordinators);
    return leader != NULL ? sim_coordinator_node(leader) : (int)sim_net_any_coordinator(net);
}

static int peer_of(const struct sim_net *net, int node)
{
    if (node < SIM_COORDINATORS)
        return (int)sim_net_next_coordinator(net, (unsigned)node);
    if (!sim_net_has_domains(net))
        return sim_node(node == sim_node(0));
    return sim_node(sim_net_domain(net, node) == 0); /* in another domain */
}

static void begin(struct sim_net *net, int node, struct sim_fault fault, uint64_t span_us,
                  bool is_of_domain)
{
    struct sim_node_fault *f = &net->faults[node];
    const uint64_t now_us = net->world.now_us;
    if (sim_fault_of(net, node) != SIM_NO_FAULT)
        return;
    const int peer = fault.kind == SIM_CUT_FROM_LEADER ? leader_or_any(net) : peer_of(net, node);
    *f = (struct sim_node_fault){fault, net, node, peer, now_us, now_us + span_us, is_of_domain};
    net->result->lasting_faults++;
    sim_world_trace(&net->world, "lasting fault node=%d kind=%d amount=%u until=%lu", node,
                    fault.kind, fault.amount, f->until_us);
    if (fault.kind == SIM_PAUSES) {
        on_pause(f);
    } else if (is_kill(fault.kind)) {
        kill_node(f);
    } else if (fault.kind == SIM_CLOCK_BEHIND) {
        sim_coordinator_jump_clock(net->coordinators[node], -(int64_t)amount_us(f));
        sim_world_after(&net->world, span_us, on_clock_corrected, f, NULL);
    }
}

void sim_fault_begin(struct sim_net *net, int node, struct sim_fault fault, uint64_t span_us)
{
    begin(net, node, fault, span_us, false);
}

void sim_fault_begin_domain(struct sim_net *net, int domain, enum sim_fault_scope scope,
                            struct sim_fault fault, uint64_t span_us)
{
    for (int node = 0; node < net->node_count; node++) {
        const bool is_in_scope = node < SIM_COORDINATORS ? scope == SIM_WITH_COORDINATORS
                                                         : fault.kind != SIM_CLOCK_BEHIND;
        if (is_in_scope && sim_net_is_present(net, node) && sim_net_domain(net, node) == domain)
            begin(net, node, fault, span_us, true);
    }
}

void sim_fault_cut_domains(struct sim_net *net, int a, int b, uint64_t span_us)
{
    sim_fault_begin_domain(net, a, SIM_WITH_COORDINATORS,
                           (struct sim_fault){SIM_CUT_FROM_DOMAIN, (unsigned)b}, span_us);
    sim_fault_begin_domain(net, b, SIM_WITH_COORDINATORS,
                           (struct sim_fault){SIM_CUT_FROM_DOMAIN, (unsigned)a}, span_us);
}

void sim_fault_begin_random(struct sim_net *net, uint64_t span_us)
{
    static const struct sim_fault worst[] = {
        {SIM_SLOW_DISK, 800},   {SIM_HUNG_DISK, 0},        {SIM_SLOW_LINK, 400},
        {SIM_LOSSY_LINK, 30},   {SIM_FLAPPING_LINK, 3000}, {SIM_PAUSES, 2000},
        {SIM_CUT_FROM_PEER, 0}, {SIM_CUT_FROM_LEADER, 0},  {SIM_CUT_FROM_PARTICIPANTS, 0}};
    struct sim_world *world = &net->world;
    struct sim_fault fault = worst[sim_world_below(world, sizeof worst / sizeof *worst)];
    fault.amount >>= sim_world_below(world, 4);
    const unsigned who = (unsigned)sim_world_below(world, net->layout.participants + 2);
    const int node = who < net->layout.participants    ? sim_node(who)
                     : who == net->layout.participants ? leader_or_any(net)
                                                       : (int)sim_net_any_coordinator(net);
    sim_fault_begin(net, node, fault, span_us);
}
