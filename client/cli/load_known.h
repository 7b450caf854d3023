/* SPDX-License-Identifier: Apache-2.0 */
/* Compares the files of a load with its table's list of files, and leaves out the known ones. */
#ifndef TG_CLIENT_CLI_LOAD_KNOWN_H
#define TG_CLIENT_CLI_LOAD_KNOWN_H

#include "client/cli/load_job.h"

/* Brings job->known up to date. Call it after load_table_prepare. */
int load_known_update(struct file_load *job);
/* Searches the versions without an entry for a derived label, once. If there is none, as after an INSERT or an
 * ALTER TABLE, further files need no request for theirs. */
void load_known_seek_labels(struct file_load *job);
/* Whether the result depends on the order of the files. */
bool load_known_is_ordered(const struct file_load *job);
/* Adds the names of the list to job->known.order, and settles that. `remembered` is the table's. */
void load_known_settle_order(struct file_load *job, const struct declarations *remembered);
/* Closes and removes the uploads that are to be skipped, and says why. TG_REFUSED if a file is refused. */
int load_known_select(struct file_load *job);
/* Whether the list has a file of that name and stamp, which need not be read again. */
bool load_known_has_stamp(const struct file_load *job, const char *name, uint64_t stamp);
/* Commits the entries of the files that were skipped, if the list needs any. */
int load_known_commit_notes(struct file_load *job);

/* Appends the entry of a load of one request, which has committed, if it is known without asking. */
void load_known_note_loaded(struct file_load *job);
/* Says that the commit has reverted an earlier delivery, if it has. */
void load_known_note_replaced(struct file_load *job);
/* After a refused commit: whether the list has grown, and yet the same files are to be loaded, so that the
 * commit can be repeated. If others are, it sets job->is_overtaken. */
bool load_known_may_repeat(struct file_load *job);

#endif
