/* SPDX-License-Identifier: Apache-2.0 */
/* Takes an ALTER TABLE that only added and widened columns out of a table's history, if no rows have
 * followed it. The table is then as if the statement had changed nothing, so a rejected file can be
 * tried any number of times. Several statements can be taken out, the last one first. Since feature
 * level 6.
 *
 * A read that began at the statement's version may go on for any time with the undone columns, and
 * must find NULL in them. So their ids return only for columns of the same type without an initial
 * value: whatever a replica stores under such an id is NULL in all earlier rows. The id of the undone
 * schema never returns, because transactions compare it. */
#ifndef TG_COORDINATOR_MACHINE_STATE_UNDONE_ALTER_H
#define TG_COORDINATOR_MACHINE_STATE_UNDONE_ALTER_H

#include "coordinator/machine/state/catalog.h"

/* Whether an ALTER TABLE made the version, and the schema before it is still known. */
bool table_is_altered_by(const struct table *table, version_t version);
/* Whether that statement also kept every column and name, the TTL and the rules for writers, as those
 * of `tidegate load --evolve` do. */
bool table_is_extended_by(const struct table *table, version_t version);
/* Whether the table has that version, and all later ones are from removed statements and their undos. */
bool table_is_unchanged_since(const struct table *table, version_t version);

/* ---- Modification, for coordinator/machine/apply ---- */

/* Moves the new columns of a draft past the undone ids that do not suit them. Returns 0, or TG_REFUSED
 * if too few ids are left. */
int undone_alter_renumber(const struct table *table, struct schema *draft, struct tg_errmsg *msg);
/* Removes the effect of a version for which table_is_extended_by and table_is_unchanged_since hold. With
 * `keeps_changes`, it removes only the new columns. */
void undone_alter_remove(struct table *table, version_t version, bool keeps_changes);

#endif
