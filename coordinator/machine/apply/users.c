/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the access of users to transactions and holds. */
#include "coordinator/machine/apply/users.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/proto/msg_archive.h"
#include "coordinator/machine/apply/handlers.h"
#include "coordinator/machine/state/txn_access.h"

static bool is_client(const char *user)
{
    return user[0] != '\0' && strcmp(user, SYSTEM_USER) != 0;
}

static int check_tables(const struct state *state, const struct txn *txn, const char *user,
                        struct tg_errmsg *msg)
{
    if (txn_allows(state, txn, user, PRIV_LOAD))
        return 0;
    return tg_fail(msg, CAUSE_NO_PRIVILEGE,
                   "Access denied; user '%s' needs LOAD_PRIV on the tables of transaction [%" PRIu64
                   "]",
                   user, txn->id);
}

txn_id command_client_txn(const struct command *command)
{
    if (!is_client(command->user))
        return 0;
    switch ((int)command->type) {
    case COMMAND_LOAD_START:
        return command->load_start.txn;
    case COMMAND_TXN_PRECOMMIT:
    case COMMAND_TXN_COMMIT:
    case COMMAND_TXN_ABORT:
        return command->finish.txn;
    default:
        return 0;
    }
}

int command_authorize(const struct state *state, const struct command *command,
                      const struct txn *txn, struct tg_errmsg *msg)
{
    if (txn == NULL || command_client_txn(command) == 0)
        return 0;
    /* Joining is stricter: it could add a table that the owner may not commit. */
    if (command->type == COMMAND_LOAD_START)
        return txn_is_controlled_by(state, txn, command->user, PRIV_LOAD)
                   ? 0
                   : tg_fail(msg, CAUSE_NO_PRIVILEGE,
                             "Access denied; transaction [%" PRIu64
                             "] belongs to another user, so joining it needs LOAD_PRIV on the "
                             "whole database",
                             txn->id);
    /* The retry of a commit that succeeded must not fail, even after a REVOKE. */
    if (!request_key_is_zero(&command->finish.key) &&
        request_key_equal(&command->finish.key, &txn->finish_key))
        return 0;
    return check_tables(state, txn, command->user, msg);
}

int txn_authorize_load(const struct state *state, const struct txn *txn, struct tg_errmsg *msg)
{
    return is_client(txn->user) && !txn->explicit_begin ? check_tables(state, txn, txn->user, msg)
                                                        : 0;
}

void command_redact_error(const struct state *state, const struct command *command,
                          const struct txn *txn, struct tg_errmsg *msg)
{
    const bool has_reason = msg->cause == CAUSE_ALREADY_ABORTED || msg->cause == CAUSE_LOAD_FAILED;

    if (has_reason && txn != NULL && command_client_txn(command) != 0 &&
        !txn_shows_reason(state, txn, command->user))
        tg_fail(msg, tg_cause_code(msg->cause), "%.*s(needs SELECT_PRIV)", (int)msg->number,
                msg->text);
}

int hold_authorize(const struct state *state, const struct table *table, const struct hold *hold,
                   struct tg_errmsg *msg)
{
    const char *user = state->acting_user;

    if (!is_client(user) || strcmp(user, hold->user) == 0 ||
        state_allows(state, user, PRIV_ALTER, table->db, table->id))
        return 0;
    return tg_fail(msg, CAUSE_NO_PRIVILEGE,
                   "Access denied; hold \"%s\" does not belong to user '%s', so changing it needs "
                   "ALTER_PRIV on table %s",
                   hold->name, user, table->name);
}
