/* SPDX-License-Identifier: Apache-2.0 */
/* The two halves of a begin, for LOAD, which must also check its report before it changes
 * anything. */
#ifndef TG_COORDINATOR_MACHINE_APPLY_TXN_BEGIN_H
#define TG_COORDINATOR_MACHINE_APPLY_TXN_BEGIN_H

#include "coordinator/machine/apply/apply.h"

/* Checks a begin that is not a retry. *table is NULL for an explicit transaction. */
int txn_check_begin(const struct state *state, const struct command_begin *command,
                    struct database **database, struct table **table, struct apply_result *result);
/* Applies a checked begin. The caller has reserved the ids; `rowset` is unused without a table. */
struct txn *txn_begin(struct state *state, const struct command_begin *command,
                      struct database *database, struct table *table, txn_id id, rowset_id rowset);

#endif
