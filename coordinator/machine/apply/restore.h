/* SPDX-License-Identifier: Apache-2.0 */
/* Restoring a single partition. */
#ifndef TG_COORDINATOR_MACHINE_APPLY_RESTORE_H
#define TG_COORDINATOR_MACHINE_APPLY_RESTORE_H

#include "coordinator/machine/apply/apply.h"

/* Commits a version that has a dropped partition again, with the rows that it had. The caller has
 * checked that its name and its values are free. After an error nothing has changed. */
int restore_dropped_partition(struct state *state, struct table *table, struct partition *partition,
                              struct apply_result *result);

#endif
