/* SPDX-License-Identifier: Apache-2.0 */
/* A simulated operator who adds, decommissions, recommissions and drops participants with the same
 * requests as `tidegate node`. */
#ifndef TG_TESTS_SIM_SIM_NODES_H
#define TG_TESTS_SIM_SIM_NODES_H

#include "tests/sim/sim_coordinator.h"
#include "tests/sim/sim_net.h"
#include "tests/sim/sim_participant.h"

struct sim_nodes {
    struct sim_net *net;
    struct sim_coordinator **coordinators;
    struct sim_participant *participants;
    bool busy;        /* a command is in flight */
    node_id dropping; /* stopped and waiting to be dropped, or 0 */
};

void sim_nodes_init(struct sim_nodes *nodes, struct sim_net *net,
                    struct sim_coordinator **coordinators, struct sim_participant *participants);
void sim_nodes_start(struct sim_nodes *nodes);
/* Keeps adding replicas that the move daemon did not plan. Of those that it removes in turn, sim_tap.c
 * moves most back. */
void sim_nodes_start_moves(struct sim_nodes *nodes);
/* Call repeatedly after faults stop to complete pending changes. */
void sim_nodes_settle(struct sim_nodes *nodes);
bool sim_nodes_are_settled(const struct sim_nodes *nodes);

#endif
