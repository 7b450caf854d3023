/* SPDX-License-Identifier: Apache-2.0 */
/* The network between clients, coordinators and participants. */
#include "tests/sim/sim_net.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/check.h"
#include "coordinator/machine/state/table_retention.h"

enum { LOOPBACK_US_MAX = 100 };

struct packet {
    struct sim_net *net;
    int from, to;
    void (*run)(void *data);
    void (*drop)(void *data);
    void *data;
};

int sim_net_domain(const struct sim_net *net, int node)
{
    if (node == SIM_CLIENT)
        return -1;
    if (!sim_net_has_domains(net))
        return 0;
    return (node < SIM_COORDINATORS ? node : node - SIM_COORDINATORS) % SIM_DOMAINS;
}

const char *sim_net_zone(const struct sim_net *net, int node)
{
    static const char *const names[SIM_DOMAINS] = {"a", "b", "c"};
    return net->layout.domains == SIM_ZONES ? names[sim_net_domain(net, node)] : "";
}

bool sim_net_loses_copies(const struct sim_net *net)
{
    const struct cluster_sim_options *options = net->options;
    return options->inject_faults && (options->seed % 16 == 10 || options->seed % 16 == 14);
}

bool sim_net_has_single_copies(const struct sim_net *net)
{
    return sim_net_loses_copies(net) && net->options->seed / 16 % 2 == 0;
}

void sim_net_fail(struct sim_net *net, const char *format, ...)
{
    char *failure = net->result->failure;
    va_list args;
    if (failure[0] != '\0')
        return;
    int n = snprintf(failure, sizeof net->result->failure,
                     "at %lu us: ", (unsigned long)net->world.now_us);
    va_start(args, format);
    vsnprintf(failure + n, sizeof net->result->failure - (size_t)n, format, args);
    va_end(args);
    sim_world_trace(&net->world, "FAILURE %s", failure);
}

static void packet_drop(void *data)
{
    struct packet packet = *(struct packet *)data;
    free(data);
    packet.drop(packet.data);
}

static void packet_arrive(void *data)
{
    struct packet packet = *(struct packet *)data;
    free(data);
    if (sim_net_is_cut(packet.net, packet.from, packet.to))
        packet.drop(packet.data);
    else
        packet.run(packet.data);
}

uint64_t sim_net_extra_delay_us(struct sim_net *net, int from, int to)
{
    const bool crosses_domains = from != SIM_CLIENT && to != SIM_CLIENT &&
                                 sim_net_domain(net, from) != sim_net_domain(net, to);
    const uint64_t distance_us = crosses_domains && sim_net_is_scripted(net)
                                     ? net->options->script->domain_round_trip_us / 2
                                     : 0;
    return distance_us + sim_fault_link_us(net, from, to);
}

uint64_t sim_net_delay_us(struct sim_net *net, int from, int to)
{
    if (from == to && from != SIM_CLIENT)
        return sim_world_between(&net->world, 1, LOOPBACK_US_MAX);
    const uint64_t us = sim_world_between(&net->world, net->delay_us_min, net->delay_us_max);
    return us + sim_net_extra_delay_us(net, from, to);
}

void sim_net_send(struct sim_net *net, int from, int to, void (*run)(void *data), void *data,
                  void (*drop)(void *data))
{
    bool loopback = from == to && from != SIM_CLIENT;
    if (sim_net_is_cut(net, from, to) ||
        (!loopback && sim_world_chance(&net->world, net->loss_permille))) {
        drop(data);
        return;
    }
    struct packet *packet = malloc(sizeof *packet);
    TG_CHECK(packet != NULL);
    *packet = (struct packet){net, from, to, run, drop, data};
    sim_world_after(&net->world, sim_net_delay_us(net, from, to), packet_arrive, packet,
                    packet_drop);
}

void sim_net_cut(struct sim_net *net, int from, int to, bool cut)
{
    if (from == to)
        return;
    net->cuts[from][to] = cut;
    if (from < SIM_COORDINATORS && to < SIM_COORDINATORS)
        mem_raft_partition(net->mem, (unsigned)from, (unsigned)to, cut);
}

void sim_net_heal(struct sim_net *net)
{
    memset(net->cuts, 0, sizeof net->cuts);
    mem_raft_heal(net->mem);
}

bool sim_net_is_cut(const struct sim_net *net, int from, int to)
{
    return from != SIM_CLIENT && to != SIM_CLIENT && net->cuts[from][to];
}

unsigned sim_net_next_coordinator(const struct sim_net *net, unsigned i)
{
    for (unsigned k = 1; k <= SIM_COORDINATORS; k++)
        if (net->coordinator_present[(i + k) % SIM_COORDINATORS])
            return (i + k) % SIM_COORDINATORS;
    TG_NOT_REACHED();
}

unsigned sim_net_any_coordinator(struct sim_net *net)
{
    return sim_net_next_coordinator(net, (unsigned)sim_world_below(&net->world, SIM_COORDINATORS));
}

struct sim_policy sim_net_policy(const struct sim_net *net, unsigned number)
{
    uint64_t seed = net->options->seed;
    struct sim_policy policy = {.seconds = RETENTION_SECONDS_DEFAULT, .versions = 1};
    unsigned few = 1 + (unsigned)(seed / 2 % 3);
    switch (sim_net_is_scripted(net) ? 0 : (seed + seed / 7 + number) % 5) {
    case 0: /* nothing expires */
        break;
    case 1:
        policy.seconds = 0;
        break;
    case 2:
        policy.keep = few;
        break;
    case 3:
        policy.seconds = 1;
        break;
    default:
        policy.seconds = 0;
        policy.versions = 1 + few;
    }
    return policy;
}

unsigned sim_net_pick_table(struct sim_net *net)
{
    bool spares_first = sim_net_rebuckets(net) && sim_world_chance(&net->world, 300);
    return (unsigned)sim_world_between(&net->world, spares_first, SIM_TABLES - 1);
}
