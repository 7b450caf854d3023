/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that label states are monotonic: a committed label stays committed, and a known label
 * never becomes unknown. */
#ifndef TG_TESTS_SIM_SIM_LABELS_H
#define TG_TESTS_SIM_SIM_LABELS_H

#include "tests/sim/sim_client.h"
#include "tests/sim/sim_coordinator.h"
#include "tests/sim/sim_net.h"

struct sim_labels;

struct sim_labels *sim_labels_open(struct sim_net *net, struct sim_coordinator **coordinators,
                                   const struct sim_clients *clients);
void sim_labels_close(struct sim_labels *labels);
/* Queries a random label that has been used. */
void sim_labels_query(struct sim_labels *labels);
uint32_t sim_labels_in_flight(const struct sim_labels *labels);

#endif
