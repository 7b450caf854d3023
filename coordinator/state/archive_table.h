/* SPDX-License-Identifier: Apache-2.0 */
/* The system table that holds the archive. It has one tablet, so that a lookup reads one replica.
 * Its replication follows the size of the cluster. */
#ifndef TG_COORDINATOR_STATE_ARCHIVE_TABLE_H
#define TG_COORDINATOR_STATE_ARCHIVE_TABLE_H

#include "coordinator/state/state.h"

/* NULL until something is archived. */
struct table *archive_table(const struct state *state);
/* The number of replicas that it should have. */
uint8_t archive_table_wanted_replicas(const struct state *state);
/* Moves its replication toward that number; for coordinator/apply. Replication rises only once the
 * additional replica is healthy, so that writes never wait for a clone. */
void archive_table_adjust_replication(struct state *state);

#endif
