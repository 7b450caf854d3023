/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the load leases of the applied states (rule 10: only the log authorizes garbage
 * collection; rule 24: a leased id begins once). */
#ifndef TG_TESTS_SIM_SIM_CHECK_LEASES_H
#define TG_TESTS_SIM_SIM_CHECK_LEASES_H

#include "coordinator/machine/state/state.h"
#include "tests/sim/sim_check.h"

/* Call it with every new state. */
void sim_check_leases(struct sim_check *check, const struct state *state);

#endif
