/* SPDX-License-Identifier: Apache-2.0 */
/* The holds of a backup. They are taken on all tables at once and have a
 * reserve. If such a table is dropped, it stays in the recycle bin until its hold would expire, and
 * the user of the hold can still read it by its id. */
#ifndef TG_COORDINATOR_MACHINE_STATE_BACKUP_HOLDS_H
#define TG_COORDINATOR_MACHINE_STATE_BACKUP_HOLDS_H

#include "coordinator/machine/state/state.h"

enum {
    BACKUP_HOLD_TTL_S = 3600,
    BACKUP_DROPPED_RENEW_S = 12 * 3600 /* after a drop; then only administrators can renew */
};

/* Whether a backup of `db` (0 for all) should add its hold to the table: the backup includes the
 * table, the hold does not exist yet, and the limits on holds allow it. */
bool backup_hold_is_due(const struct state *state, const struct table *table, db_id db,
                        const char *name, const char *user);
/* The table's hold of this backup, or NULL. */
struct hold *backup_hold_find(const struct table *table, const char *name, const char *user);
/* Whether a backup by this user, or by anyone if it is NULL, holds the table. */
bool backup_holds_table(const struct state *state, const struct table *table, const char *user);
/* Finds a table for a backup by this user, whatever its name is now. Errors: TG_NOT_FOUND. */
int backup_find_table(const struct state *state, table_id id, const char *user,
                      struct table **table, struct tg_errmsg *msg);

#endif
