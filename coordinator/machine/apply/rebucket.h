/* SPDX-License-Identifier: Apache-2.0 */
/* What the load of a rebucketing (coordinator/machine/state/rebucket.h) adds to begin and commit. */
#ifndef TG_COORDINATOR_MACHINE_APPLY_REBUCKET_H
#define TG_COORDINATOR_MACHINE_APPLY_REBUCKET_H

#include "coordinator/machine/apply/apply.h"

/* Returns TG_REFUSED unless `txn` is the one to fill the staged partition; 0 stands for a new one.
 * Otherwise as rebucket_check_swap. */
int rebucket_check_load(const struct state *state, const struct table *table, partition_id staged,
                        txn_id txn, struct tg_errmsg *msg);
/* Swaps the partitions in the version that the transaction has just committed. */
void rebucket_swap(struct state *state, struct table *table, struct txn *txn);
/* Sets the origins that feature level 1 did not record, as far as the sources are still retained. */
void rebucket_set_origins(struct state *state);

#endif
