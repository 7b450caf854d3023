/* SPDX-License-Identifier: Apache-2.0 */
/* Refuses a commit because of what other transactions have committed, visible or not. None of these
 * functions modifies the state. A condition that does not hold is TG_CONFLICT. */
#ifndef TG_COORDINATOR_MACHINE_APPLY_TXN_CONFLICT_H
#define TG_COORDINATOR_MACHINE_APPLY_TXN_CONFLICT_H

#include "common/catalog/read_set.h"
#include "coordinator/machine/state/state.h"

/* Checks the conditions of the transaction's loads, which must be done. TG_REFUSED if a table with
 * concurrency = occ had a concurrent write to one of the same tablets. */
int txn_check_conflicts(const struct state *state, const struct txn *txn, struct tg_errmsg *msg);
/* Checks that no row which the transaction has looked up may have been deleted since, and that it does
 * not conflict in that way with a precommitted one. txn_check_conflicts includes this check. */
int txn_check_lookups(const struct state *state, const struct txn *txn, bool is_precommit,
                      struct tg_errmsg *msg);
/* Checks the condition of a commit request, if it has one, for each table of the transaction.
 * TG_INVALID if it has the number of a version, unless there is one table. */
int txn_check_commit_condition(const struct state *state, const struct txn *txn,
                               const struct commit_condition *condition, struct tg_errmsg *msg);
/* Checks that what an SQL transaction has read is unchanged (rule 32: a commit checks its reads).
 * TG_LIMIT if the set is incomplete. */
int txn_check_reads(const struct state *state, const struct read_set *reads, struct tg_errmsg *msg);
/* Fails if the table is already past if_version, which saves the client the upload, or if
 * a version in the condition may be that of an earlier table of the name. */
int txn_check_condition_early(const struct state *state, const struct table *table,
                              const struct commit_condition *condition, struct tg_errmsg *msg);

#endif
