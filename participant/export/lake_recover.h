/* SPDX-License-Identifier: Apache-2.0 */
/* Loads a location that may have lost the metadata or the state of its last commit. Blocking.
 * Errors are those of lake_round.h. See docs/internals/export.md#lost-files. */
#ifndef TG_PARTICIPANT_EXPORT_LAKE_RECOVER_H
#define TG_PARTICIPANT_EXPORT_LAKE_RECOVER_H

#include "participant/export/lake_round.h"

/* Like lake_location_load, but writes lost metadata again. If the state is lost, sets
 * location->is_restarted and leaves a state without files, from which the round exports the whole
 * table. That is refused if it could delete kept partitions or the files of another table. */
int lake_recover_load(struct lake_location *location, const struct lake_round *round,
                      struct tg_errmsg *msg);

/* TG_NOT_FOUND if the round's location is a folder without a trace of the job's last commit, as when
 * the folder is not mounted. */
int lake_recover_check_mounted(const struct lake_round *round, struct tg_errmsg *msg);

#endif
