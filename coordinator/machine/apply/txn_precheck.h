/* SPDX-License-Identifier: Apache-2.0 */
/* The first step of each command that addresses an existing transaction. It depends only on the
 * transaction's record, so it gives the same result for one in memory and one from the archive.
 *
 * Each function returns an error, or 0 with result->repeated set if there is nothing to do, or
 * just 0 if the command may proceed, which implies an open transaction. txn may be NULL. */
#ifndef TG_COORDINATOR_MACHINE_APPLY_TXN_PRECHECK_H
#define TG_COORDINATOR_MACHINE_APPLY_TXN_PRECHECK_H

#include "coordinator/machine/apply/apply.h"

int txn_precheck_precommit(const struct txn *txn, const struct command_finish *command,
                           struct apply_result *result);
int txn_precheck_commit(const struct txn *txn, const struct command_finish *command,
                        struct apply_result *result);
int txn_precheck_abort(const struct txn *txn, const struct command_finish *command,
                       struct apply_result *result);
int txn_precheck_load_done(const struct txn *txn, const struct msg_load_done *message,
                           struct apply_result *result);
int txn_precheck_load_failed(const struct txn *txn, const struct command_load_failed *command,
                             struct apply_result *result);

/* Checks that a transaction whose loads were reported by earlier commands can commit: its loads,
 * tables, replicas, conflicts and `condition`. */
int txn_check_commit(const struct state *state, const struct txn *txn,
                     const struct commit_condition *condition, struct tg_errmsg *msg);

#endif
