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

bool job_may_read_dropped(const struct state *state, const struct job *job)
{
    if (job == NULL || job->kind != EXPORT_JOB || job->state != JOB_RUNNING)
        return false;
    const struct table *table = catalog_stored_table(&state->catalog, job->targets[0].table);
    if (table == NULL || table_is_live(table))
        return false;
    const struct database *db = catalog_stored_database(&state->catalog, table->db);
    const uint64_t dropped_us =
        table->recycled.dropped_us != 0 ? table->recycled.dropped_us : db->recycled.dropped_us;

    /* A grant on the name may be meant for a later table. It counts only for a job that has run
     * since before the drop, because the owner of such a job had the privilege at the drop. */
    return job_allows(state, job, job->owner, PRIV_SELECT) ||
           (job->changed_us < dropped_us &&
            users_allow(&state->users, job->owner, PRIV_SELECT, db->name, table->name));
}
