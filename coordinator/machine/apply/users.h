/* SPDX-License-Identifier: Apache-2.0 */
/* Access checks on transactions and holds. They belong to apply, because transactions, holds and
 * grants may all change while a command is in flight. */
#ifndef TG_COORDINATOR_MACHINE_APPLY_USERS_H
#define TG_COORDINATOR_MACHINE_APPLY_USERS_H

#include "coordinator/machine/apply/command.h"
#include "coordinator/machine/state/state.h"

/* The transaction that a client's command joins or finishes, or 0. */
txn_id command_client_txn(const struct command *command);

/* Returns TG_REFUSED if the command's user may not join or finish `txn`, which is the transaction
 * that command_client_txn names, or NULL. */
int command_authorize(const struct state *state, const struct command *command,
                      const struct txn *txn, struct tg_errmsg *msg);

/* Returns TG_REFUSED if the owner has lost LOAD_PRIV since a single-load transaction began. */
int txn_authorize_load(const struct state *state, const struct txn *txn, struct tg_errmsg *msg);

/* Removes the abort reason from the error of a command whose user may not see it. */
void command_redact_error(const struct state *state, const struct command *command,
                          const struct txn *txn, struct tg_errmsg *msg);

/* Returns TG_REFUSED unless the acting user created the hold or has ALTER_PRIV. */
int hold_authorize(const struct state *state, const struct table *table, const struct hold *hold,
                   struct tg_errmsg *msg);

#endif
