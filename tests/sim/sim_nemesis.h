/* SPDX-License-Identifier: Apache-2.0 */
/* Injects faults: partitions, message delay and loss, crashes, failing or full disks, corruption,
 * lasting faults (sim_fault.h, sim_domain_faults.h), clock jumps and coordinator membership changes. */
#ifndef TG_TESTS_SIM_SIM_NEMESIS_H
#define TG_TESTS_SIM_SIM_NEMESIS_H

#include "tests/sim/sim_coordinator.h"
#include "tests/sim/sim_net.h"
#include "tests/sim/sim_participant.h"

struct sim_nemesis {
    struct sim_net *net;
    struct sim_coordinator **coordinators;
    struct sim_participant *participants;
    /* Swizzling, as in FoundationDB: disconnect nodes one by one, reconnect in random order. */
    int swizzled[SIM_NODES_MAX];
    unsigned swizzle_count, swizzle_at;
    bool swizzling;
    bool wiped;       /* at most one wipe per run */
    unsigned leaving; /* id of the coordinator that is being dropped, 0 if none */
    bool dead;        /* that coordinator was also killed */
};

/* Also gives links and disks their normal speed. */
void sim_nemesis_init(struct sim_nemesis *nemesis, struct sim_net *net,
                      struct sim_coordinator **coordinators, struct sim_participant *participants);
/* Injects faults at random intervals until the workload stops. */
void sim_nemesis_start(struct sim_nemesis *nemesis);
/* Restarts all nodes and clears all faults, except that lasting ones run to their end. */
void sim_nemesis_end(struct sim_nemesis *nemesis);
/* Call repeatedly afterwards to complete membership changes. */
void sim_nemesis_settle(struct sim_nemesis *nemesis);

#endif
