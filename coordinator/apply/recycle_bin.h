/* SPDX-License-Identifier: Apache-2.0 */
/* Dropping databases and tables: into the recycle bin for keep_s seconds, or permanently if that is 0. The caller has
 * validated the command; these cannot fail. */
#ifndef TG_COORDINATOR_APPLY_RECYCLE_BIN_H
#define TG_COORDINATOR_APPLY_RECYCLE_BIN_H

#include "coordinator/state/state.h"

/* These may free the object. */
void recycle_database(struct state *state, struct database *database, uint64_t time_us,
                      uint32_t keep_s);
void recycle_table(struct state *state, struct table *table, uint64_t time_us, uint32_t keep_s);

#endif
