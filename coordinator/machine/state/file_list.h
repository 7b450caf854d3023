/* SPDX-License-Identifier: Apache-2.0 */
/* A table's list of files. It must last as long as the table, and yet stay out of memory, so it is one
 * more timeline, whose pages move to the archive and expire only with the table.
 *
 * An entry is an instant. Its completed_us is no time but its position in the list, from 1, because one
 * command may add more entries than it has timestamps. Its requested_us is the time of the commit. */
#ifndef TG_COORDINATOR_MACHINE_STATE_FILE_LIST_H
#define TG_COORDINATOR_MACHINE_STATE_FILE_LIST_H

#include "coordinator/machine/state/state.h"

uint64_t file_list_count(const struct state *state, table_id table);
/* The state of an entry at the table's last committed version. */
enum file_state file_list_state(const struct table *table, const struct instant *entry);

/* Whether files may have been loaded into the table, or into one that its rows are from. */
bool file_list_may_have_files(const struct table *table);
/* Whether the table may have copied the rows of files from a backup, or from a table whose name it took,
 * perhaps through a dump. A folder may still hold those files, so a client must not load its unknown ones. */
bool file_list_may_have_copied_rows(const struct table *table);
/* Whether such rows came without a file, so that a client must not load named files either. The entries of
 * --assume-loaded end both conditions. */
bool file_list_has_unlisted_rows(const struct table *table);

/* Checks the files that a new load names. Returns 0, TG_INVALID or TG_LIMIT. */
int file_list_check(const struct state *state, const struct table *table,
                    const struct commit_options *options, struct tg_errmsg *msg);
/* Appends the files of a transaction that has just committed, and notes the rows that have none. */
void file_list_add(struct state *state, const struct txn *txn);

#endif
