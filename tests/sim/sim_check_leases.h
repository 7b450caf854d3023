/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the load leases of the applied states (rules 10 and 24). */
#ifndef TG_TESTS_SIM_SIM_CHECK_LEASES_H
#define TG_TESTS_SIM_SIM_CHECK_LEASES_H

#include "coordinator/machine/state/state.h"
#include "tests/sim/sim_check.h"

/* Call it with every new state. */
void sim_check_leases(struct sim_check *check, const struct state *state);

#endif
