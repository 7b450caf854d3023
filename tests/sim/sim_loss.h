/* SPDX-License-Identifier: Apache-2.0 */
/* For some seeds, destroys the last copies of a tablet and later runs `tidegate declare-lost`. For
 * a few others, runs the command although nothing is lost. */
#ifndef TG_TESTS_SIM_SIM_LOSS_H
#define TG_TESTS_SIM_SIM_LOSS_H

#include "tests/sim/sim_check.h"
#include "tests/sim/sim_coordinator.h"
#include "tests/sim/sim_net.h"
#include "tests/sim/sim_participant.h"

struct sim_loss {
    struct sim_net *net;
    struct sim_coordinator **coordinators;
    struct sim_participant *participants;
    struct sim_check *check;
    bool loss_injected;
    bool declaring;      /* a command is in flight */
    unsigned number;     /* the table of the last command */
    uint64_t declare_us; /* earliest time of the next command */
};

void sim_loss_init(struct sim_loss *loss, struct sim_net *net,
                   struct sim_coordinator **coordinators, struct sim_participant *participants,
                   struct sim_check *check);
void sim_loss_start(struct sim_loss *loss);
/* Call repeatedly after faults stop: the cluster cannot settle until all losses are declared. */
void sim_loss_settle(struct sim_loss *loss);

#endif
