/* SPDX-License-Identifier: Apache-2.0 */
/* Grants name their objects, and transactions have ids. */
#include "coordinator/machine/state/txn_access.h"

#include <string.h>

bool state_allows(const struct state *state, const char *user, uint32_t any_of, db_id db,
                  table_id table)
{
    const struct database *database = catalog_database_by_id(&state->catalog, db);
    const struct table *live = catalog_live_table(&state->catalog, table);
    const uint32_t held =
        users_privileges(&state->users, user, database != NULL ? database->name : "",
                         live != NULL ? live->name : "");

    return (held & any_of) != 0;
}

bool txn_is_controlled_by(const struct state *state, const struct txn *txn, const char *user,
                          uint32_t any_of)
{
    return users_is_owner(&state->users, user, txn->user, txn->begin_us) ||
           state_allows(state, user, any_of, txn->db, 0);
}

bool txn_allows(const struct state *state, const struct txn *txn, const char *user, uint32_t any_of)
{
    bool all_named = txn->table_count > 0;

    for (uint32_t i = 0; i < txn->table_count; i++) {
        if (catalog_live_table(&state->catalog, txn->tables[i].table) == NULL)
            all_named = false;
        else if (!state_allows(state, user, any_of, txn->db, txn->tables[i].table))
            return false;
    }
    return all_named || txn_is_controlled_by(state, txn, user, any_of);
}

bool txn_shows_reason(const struct state *state, const struct txn *txn, const char *user)
{
    return users_is_owner(&state->users, user, txn->user, txn->begin_us) ||
           txn_allows(state, txn, user, PRIV_SELECT);
}

bool job_allows(const struct state *state, const struct job *job, const char *user, uint32_t any_of)
{
    /* Whoever may use the job must be able to replace a dropped table for rejected messages. */
    const table_id rejected = job_rejected_table(job);
    const uint32_t count = rejected != 0 && catalog_live_table(&state->catalog, rejected) == NULL
                               ? 1
                               : job->target_count;

    for (uint32_t i = 0; i < count; i++)
        if (!state_allows(state, user, any_of, job->db, job->targets[i].table))
            return false;
    return true;
}
