/* SPDX-License-Identifier: Apache-2.0 */
/* Lasting faults of a node or a failure domain. The end of a fault is known when it begins, so its effect on a
 * message or sync is a delay that can be computed at once. As over TCP, a link that loses packets
 * or is down delays messages, and tells neither side. */
#ifndef TG_TESTS_SIM_SIM_FAULT_H
#define TG_TESTS_SIM_SIM_FAULT_H

#include <stdbool.h>
#include <stdint.h>

enum sim_fault_kind {
    SIM_NO_FAULT,
    SIM_SLOW_DISK, /* each sync takes `amount` ms longer */
    SIM_HUNG_DISK,
    SIM_SLOW_LINK,     /* each round trip takes `amount` ms longer */
    SIM_LOSSY_LINK,    /* loses `amount` percent of the packets */
    SIM_FLAPPING_LINK, /* down for `amount` ms, then up for as long */
    SIM_PAUSES,        /* stopped for `amount` ms, then running for twice as long */
    SIM_CUT_FROM_PEER, /* from one other node of its role */
    SIM_CUT_FROM_PARTICIPANTS,
    SIM_CUT_FROM_COORDINATORS,
    SIM_CUT_FROM_ALL,    /* other nodes; clients still reach it */
    SIM_CUT_FROM_LEADER, /* from the coordinator that leads when the fault begins */
    SIM_CUT_FROM_DOMAIN, /* from all nodes of domain `amount` */
    SIM_KILLED,
    SIM_POWERED_OFF, /* killed, and its connections are not reset */
    SIM_CLOCK_BEHIND /* of a coordinator, by `amount` ms */
};

struct sim_fault {
    enum sim_fault_kind kind;
    unsigned amount;
};

struct sim_net;

/* The latest fault of a node. */
struct sim_node_fault {
    struct sim_fault fault;
    struct sim_net *net;
    int node, peer;
    uint64_t from_us, until_us;
    bool is_of_domain; /* links within the domain are not affected */
};

/* Nodes are indexes in the network. Does nothing if the node still has a fault. */
void sim_fault_begin(struct sim_net *net, int node, struct sim_fault fault, uint64_t span_us);

enum sim_fault_scope { SIM_PARTICIPANTS_ONLY, SIM_WITH_COORDINATORS };

/* Begins the fault on each present node of a domain (sim_net_domain) that has none. A fault of links
 * affects only those that leave the domain, including those to clients. */
void sim_fault_begin_domain(struct sim_net *net, int domain, enum sim_fault_scope scope,
                            struct sim_fault fault, uint64_t span_us);
/* Cuts all links between two domains. The nodes of both, coordinators included, count as faulty. */
void sim_fault_cut_domains(struct sim_net *net, int a, int b, uint64_t span_us);
/* Begins a fault that leaves the process running, on a random node. */
void sim_fault_begin_random(struct sim_net *net, uint64_t span_us);
/* The node's fault at this moment. Accepts SIM_CLIENT. */
enum sim_fault_kind sim_fault_of(const struct sim_net *net, int node);
/* Whether the node is present, has stopped, and no fault keeps it down. */
bool sim_fault_allows_start(const struct sim_net *net, int node);
/* When the last fault ends; now if there is none. */
uint64_t sim_faults_end_us(const struct sim_net *net);

/* What the faults add to a message that is sent now, and to a sync that begins now. */
uint64_t sim_fault_link_us(struct sim_net *net, int from, int to);
uint64_t sim_fault_sync_us(const struct sim_net *net, int node);

#endif
