/* SPDX-License-Identifier: Apache-2.0 */
/* The invariants of the replicated state. See base/invariant.h for the results. */
#ifndef TG_COORDINATOR_MACHINE_STATE_INVARIANTS_H
#define TG_COORDINATOR_MACHINE_STATE_INVARIANTS_H

#include "coordinator/machine/state/state.h"

/* Checks the versions, tablets and retention of one table, which need not be in a catalog. A
 * snapshot that fails the check is refused, so a new rule must hold for all that earlier releases
 * have written. */
const char *table_check(const struct table *table);

#endif
