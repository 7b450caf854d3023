/* SPDX-License-Identifier: Apache-2.0 */
/* Granting and ending load leases; see coordinator/machine/state/load_leases.h. */
#ifndef TG_COORDINATOR_MACHINE_APPLY_LOAD_LEASE_H
#define TG_COORDINATOR_MACHINE_APPLY_LOAD_LEASE_H

#include "coordinator/machine/apply/apply.h"

/* Returns the error of a LOAD_LEASE, so that the leader can refuse it without a log entry. */
int load_lease_check(const struct state *state, const struct command_load_lease *command,
                     struct table **table, struct tg_errmsg *msg);
/* Applies a LOAD_FAILED of a leased id that has no transaction in memory. If that succeeds, the id
 * has never had one and never will. */
int load_lease_cancel(struct state *state, const struct command_load_failed *command,
                      struct apply_result *result);
/* Ends the leases whose plan a command may have changed. Call it after the command was applied.
 * `more_lagging` says that it has made a replica lag. */
void load_leases_end_after(struct state *state, const struct command *command, bool more_lagging);

#endif
