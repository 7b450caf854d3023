/* SPDX-License-Identifier: Apache-2.0 */
/* Copies one rowset from a clone's source, unless it is already present. These functions block. */
#ifndef TG_PARTICIPANT_STORAGE_REPAIR_CLONE_ROWSET_H
#define TG_PARTICIPANT_STORAGE_REPAIR_CLONE_ROWSET_H

#include "participant/storage/repair/clone_round.h"

/* A group of in-flight seals, which share syncs. */
struct clone_batch;
struct clone_batch *clone_batch_open(void);
/* Waits for all seals and frees the batch. A failed seal surfaces when its version is bound. */
void clone_batch_close(struct clone_batch *batch);

/* The following apply to the index-th rowset of `entry`. */

/* Fetches the rowset if it is missing and adds its seal to the batch. */
int clone_rowset_prepare(struct clone_tablet *clone, struct clone_batch *batch,
                         const struct publish_bind *entry, uint32_t index, struct tg_errmsg *msg);
/* Ensures that the rowset is sealed locally with the expected digest. */
int clone_rowset_stage(struct clone_tablet *clone, const struct publish_bind *entry, uint32_t index,
                       struct tg_errmsg *msg);
/* Replaces the local copy, even a bound one, once the source's has proved to be intact. */
int clone_rowset_replace(struct clone_tablet *clone, const struct publish_bind *entry,
                         uint32_t index, struct tg_errmsg *msg);
/* Verifies the local copy, and overwrites each corrupt block with that of any replica. If that is not
 * enough, replaces the copy, which is then staged until its version is bound again. */
int clone_rowset_repair(struct clone_tablet *clone, const struct publish_bind *entry,
                        uint32_t index, struct tg_errmsg *msg);

#endif
