/* SPDX-License-Identifier: Apache-2.0 */
/* The system table that holds the archive. It has one tablet, so that a lookup reads one replica.
 * Its replication follows the size of the cluster. */
#ifndef TG_COORDINATOR_MACHINE_STATE_ARCHIVE_TABLE_H
#define TG_COORDINATOR_MACHINE_STATE_ARCHIVE_TABLE_H

#include "coordinator/machine/state/state.h"

/* NULL until something is archived. */
struct table *archive_table(const struct state *state);
/* Feature level 1 lacks the commands of replication.h. There, this moves the archive's replication toward
 * replication_of_cluster after each command. It rises only once the additional replica is healthy. */
void archive_table_adjust_replication(struct state *state);

#endif
