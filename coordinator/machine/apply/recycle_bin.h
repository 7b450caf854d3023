/* SPDX-License-Identifier: Apache-2.0 */
/* Dropping databases and tables: into the recycle bin for keep_s seconds, or permanently if that is
 * 0. The caller has validated the command; a drop cannot fail. */
#ifndef TG_COORDINATOR_MACHINE_APPLY_RECYCLE_BIN_H
#define TG_COORDINATOR_MACHINE_APPLY_RECYCLE_BIN_H

#include "coordinator/machine/apply/command.h"
#include "coordinator/machine/state/recycle_bin.h"

/* Drop a database or a table. With keep_s 0, the object may be freed. */
void recycle_database(struct state *state, struct database *database, uint64_t time_us,
                      uint32_t keep_s);
void recycle_table(struct state *state, struct table *table, uint64_t time_us, uint32_t keep_s);

/* Finds the entry that a command names: the newest, or TG_INVALID if there are several and it must
 * be unique. One that the user may not use is TG_NOT_FOUND, like one that does not exist. Visits
 * every table. */
int recycle_find(const struct state *state, const struct command_recycled *command,
                 const char *user, bool must_be_unique, struct recycle_entry *entry,
                 struct tg_errmsg *msg);

#endif
