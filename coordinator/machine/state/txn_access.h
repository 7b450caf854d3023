/* SPDX-License-Identifier: Apache-2.0 */
/* Who may inspect, finish or join a transaction; see "Transactions" in docs/reference/access.md. */
#ifndef TG_COORDINATOR_MACHINE_STATE_TXN_ACCESS_H
#define TG_COORDINATOR_MACHINE_STATE_TXN_ACCESS_H

#include "coordinator/machine/state/state.h"

/* Whether the user has any of the privileges on a table. A dropped table has no name, so it takes a
 * grant on the whole database. */
bool state_allows(const struct state *state, const char *user, uint32_t any_of, db_id db,
                  table_id table);

/* Whether the user began the transaction, or has any of the privileges on its whole database. */
bool txn_is_controlled_by(const struct state *state, const struct txn *txn, const char *user,
                          uint32_t any_of);

/* Whether the user has any of the privileges on every table of the transaction. If the transaction
 * has no table yet, or one was dropped, txn_is_controlled_by() must hold. */
bool txn_allows(const struct state *state, const struct txn *txn, const char *user,
                uint32_t any_of);

/* Whether the user has one of the privileges on each table of the job. */
bool job_allows(const struct state *state, const struct job *job, const char *user,
                uint32_t any_of);

/* Whether the job is a running export whose table is in the recycle bin, and may still read that
 * table. The job may be NULL. */
bool job_may_read_dropped(const struct state *state, const struct job *job);

/* Whether the user may see why the transaction failed. The reason may quote rows. */
bool txn_shows_reason(const struct state *state, const struct txn *txn, const char *user);

#endif
