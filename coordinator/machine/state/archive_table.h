/* SPDX-License-Identifier: Apache-2.0 */
/* The system table that holds the archive. It has one tablet, so that a lookup reads one replica.
 * Its replication follows the size of the cluster. */
#ifndef TG_COORDINATOR_MACHINE_STATE_ARCHIVE_TABLE_H
#define TG_COORDINATOR_MACHINE_STATE_ARCHIVE_TABLE_H

#include "coordinator/machine/state/state.h"

/* NULL until something is archived. */
struct table *archive_table(const struct state *state);
/* Notes that the archive may lack all that has happened until now, if it has ever lost rows. */
void archive_table_date_loss(struct state *state);

#endif
