/* SPDX-License-Identifier: Apache-2.0 */
/* Decides what a round does about the files that a location lacks (lake_location_lacks). The
 * functions send no request, and change the state only in memory. See
 * docs/internals/export.md#lost-files. */
#ifndef TG_PARTICIPANT_EXPORT_LAKE_REPAIR_H
#define TG_PARTICIPANT_EXPORT_LAKE_REPAIR_H

#include "participant/export/lake_round.h"

struct lake_damage {
    bool needs_snapshot; /* the next commit must have a step, which rewrites what is lacking */
    bool needs_commit;   /* that, or something else that a commit repairs */
    /* Describes the lost rows that only the lake had, and how to accept their loss. Empty if there
     * are none, or if the round's `accept_loss` names exactly those. */
    struct tg_errmsg loss;
    /* A file of that loss exists, with wrong contents. No later sweep would notice that, so the
     * round must fail: its retry reads the file again, which keeps the alert. */
    bool must_fail;
};

/* Finds the damage, and prepares the state for a step: retires the manifests that are lacking, and
 * the files whose loss is accepted. */
struct lake_damage lake_repair_begin(struct lake_location *location,
                                     const struct lake_round *round);
/* Follows the step, if there was one. Removes the snapshots that lack a file or that the step has
 * replaced, and returns their number. */
uint32_t lake_repair_finish(struct lake_location *location);

/* Whether a partition lacks a data, delete, key or positions file. */
bool lake_partition_is_damaged(const struct lake_location *location,
                               const struct iceberg_partition *partition);
/* Whether the location has what it takes to copy a file without its deleted rows. */
bool lake_file_can_be_copied(const struct lake_location *location, const struct iceberg_file *file);

#endif
