/* SPDX-License-Identifier: Apache-2.0 */
/* Controls which folders readers can open, through their version hints. No function here deletes a
 * file that a snapshot needs. The functions block, and their errors are those of lake_round.h. See
 * docs/internals/export.md#dropped-and-replaced-tables. */
#ifndef TG_PARTICIPANT_EXPORT_LAKE_HINT_H
#define TG_PARTICIPANT_EXPORT_LAKE_HINT_H

#include "participant/export/lake_round.h"

/* Deletes the hint of `folder` within the location, or of the location itself for "". Succeeds if
 * there is no hint. */
int lake_hint_remove(const struct object_store_options *location, const char *folder,
                     struct tg_errmsg *msg);

/* Sets *exists to whether the table at the location has an alias with a hint. */
int lake_alias_find(const struct object_store_options *location, bool *exists,
                    struct tg_errmsg *msg);
/* Creates the alias of the table at the location, or brings the alias up to commit `number`. */
int lake_alias_update(const struct object_store_options *location, uint64_t number,
                      struct tg_errmsg *msg);

enum lake_owner {
    LAKE_OWNER_UNKNOWN, /* the location has no readable state, and the job has no progress */
    LAKE_OWNER_TABLE,   /* the round's table */
    LAKE_OWNER_OTHER    /* another table or cluster */
};

/* Removes the hints of the round's table and of its alias, and the table's entry in an external
 * catalog. Does nothing if the location has another table. With `has_successor`, an entry under the
 * table's last name is left for the job of the table that has this name now. On success, sets
 * *owner to the owner of the location. */
int lake_withdraw(const struct lake_round *round, bool has_successor, enum lake_owner *owner,
                  struct tg_errmsg *msg);

/* Fills `unerased` with a request to delete the location of the round's purged table, unless the
 * location has no files of that table. `owner` is from lake_withdraw. If that is unknown, only files
 * that an export has written count, and the request asks the user to check them. */
int lake_find_remaining_files(const struct lake_round *round, enum lake_owner owner,
                              struct tg_errmsg *unerased, struct tg_errmsg *msg);

#endif
