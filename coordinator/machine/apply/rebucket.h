/* SPDX-License-Identifier: Apache-2.0 */
/* What the load of a rebucketing (coordinator/machine/state/rebucket.h) adds to begin and commit. */
#ifndef TG_COORDINATOR_MACHINE_APPLY_REBUCKET_H
#define TG_COORDINATOR_MACHINE_APPLY_REBUCKET_H

#include "coordinator/machine/apply/apply.h"

/* Returns TG_REFUSED unless `txn` is the one to fill the staged partition, and the load continues the
 * copy; 0 stands for a new one. Returns TG_CONFLICT if the copy is of no use. */
int rebucket_check_load(const struct state *state, const struct table *table,
                        const struct commit_options *load, txn_id txn, struct tg_errmsg *msg);
/* Follows the report of the transaction's last load. Commits and swaps if that is possible. */
void rebucket_load_done(struct state *state, struct table *table, struct txn *txn);
/* A failed catch-up counts as a load without rows, so that the copy is kept. */
void rebucket_load_failed(struct state *state, struct txn_load *load, const char *reason);
/* Sets the origins that feature level 1 did not record, as far as the sources are still retained. */
void rebucket_set_origins(struct state *state);

#endif
