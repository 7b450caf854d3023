/* SPDX-License-Identifier: Apache-2.0 */
/* What the load of a rebucketing (coordinator/machine/state/rebucket.h) adds to begin and
 * commit. */
#ifndef TG_COORDINATOR_MACHINE_APPLY_REBUCKET_H
#define TG_COORDINATOR_MACHINE_APPLY_REBUCKET_H

#include "coordinator/machine/apply/apply.h"

/* Checks a load of a rebucketing. Returns TG_REFUSED unless `txn` (0 for a new transaction) is the
 * one that fills the staged partition and the load continues the copy. Returns TG_CONFLICT if the
 * copy can no longer replace its source. */
int rebucket_check_load(const struct state *state, const struct table *table,
                        const struct commit_options *load, txn_id txn, struct tg_errmsg *msg);
/* Call after the transaction's latest load has reported. If the copy has caught up, commits it and
 * replaces the source partition with the staged one. */
void rebucket_load_done(struct state *state, struct table *table, struct txn *txn);
/* Call after a precommit. A copy that waited for a checkpoint then holds loads back. */
void rebucket_note_precommit(struct state *state, const struct txn *txn);
/* A failed catch-up counts as a load without rows, so that the copy is kept. */
void rebucket_load_failed(struct state *state, struct txn_load *load, const char *reason);

#endif
