/* SPDX-License-Identifier: Apache-2.0 */
/* Reserves one table after another, as an UPDATE does after repeated conflicts (rule 31: a
 * reservation only delays), and releases some early. So all other checks also cover commits that
 * were held back. */
#ifndef TG_TESTS_SIM_SIM_RESERVATIONS_H
#define TG_TESTS_SIM_SIM_RESERVATIONS_H

#include "tests/sim/sim_coordinator.h"
#include "tests/sim/sim_net.h"

/* Sets net->reservations, which is freed with free(). */
void sim_reservations_start(struct sim_net *net, struct sim_coordinator **coordinators);
/* Without faults, no load may commit while its table is reserved. Call for each new state of the log. */
void sim_reservations_check(struct sim_reservations *reservations, const struct state *state);

#endif
