/* SPDX-License-Identifier: Apache-2.0 */
/* The invariants of the whole replicated state. */
#ifndef TG_TESTS_LIB_STATE_CHECK_H
#define TG_TESTS_LIB_STATE_CHECK_H

#include "coordinator/machine/state/invariants.h"

/* All tables and transactions, and the indexes and counts that connect them. Takes time proportional to
 * tables times transactions, so it is for tests and the simulator. */
const char *state_check(const struct state *state);

#endif
