/* SPDX-License-Identifier: Apache-2.0 */
/* Which tables a backup holds and may read. */
#include "coordinator/machine/state/backup_holds.h"

#include <inttypes.h>
#include <string.h>

/* Half of the reserve is for administrators, so that no other user can keep their holds out.
 * Others also have a limit of their own, because each of their requests adds to every table. */
bool backup_hold_is_due(const struct state *state, const struct table *table, db_id db,
                        const char *name, const char *user)
{
    const uint32_t count = table->retention.hold_count;
    uint32_t own = 0;

    if (!table_is_live(table) || table->db == SYSTEM_DB_ID || (db != 0 && table->db != db) ||
        hold_find(&table->retention, name) != NULL)
        return false;
    for (uint32_t i = 0; i < count; i++)
        own += table->retention.holds[i].for_backup &&
               strcmp(table->retention.holds[i].user, user) == 0;
    return (own < HOLDS_RESERVED &&
            count < (state->limits.state_full ? 0u : HOLDS_MAX) + HOLDS_RESERVED / 2) ||
           (count < HOLDS_MAX + HOLDS_RESERVED &&
            users_allow(&state->users, user, PRIV_ADMIN, "", ""));
}

struct hold *backup_hold_find(const struct table *table, const char *name, const char *user)
{
    struct hold *hold = table->purged ? NULL : hold_find(&table->retention, name);

    return hold != NULL && hold->for_backup && strcmp(hold->user, user) == 0 ? hold : NULL;
}

bool backup_holds_table(const struct state *state, const struct table *table, const char *user)
{
    for (uint32_t i = 0; i < table->retention.hold_count; i++) {
        const struct hold *hold = &table->retention.holds[i];

        if (hold->for_backup && hold->expires_ms > state->elapsed_ms &&
            (user == NULL || strcmp(hold->user, user) == 0))
            return true;
    }
    return false;
}

/* Grants follow names, so an id needs the privilege on the whole database. */
int backup_find_table(const struct state *state, table_id id, const char *user,
                      struct table **table, struct tg_errmsg *msg)
{
    struct table *found = catalog_table_by_id(&state->catalog, id);

    if (found != NULL && !found->purged && found->db != SYSTEM_DB_ID &&
        (table_is_live(found) || backup_holds_table(state, found, user)) &&
        users_allow(&state->users, user, PRIV_SELECT,
                    catalog_stored_database(&state->catalog, found->db)->name, "")) {
        *table = found;
        return 0;
    }
    tg_fail(msg, TG_NOT_FOUND,
            "table %" PRIu64
            " was dropped or purged, or user '%s' lacks SELECT_PRIV on its database",
            id, user);
    return TG_NOT_FOUND;
}
