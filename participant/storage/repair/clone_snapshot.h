/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces a replica with a copy of the source's runs and changelog. The caller holds the tablet. Blocks. */
#ifndef TG_PARTICIPANT_STORAGE_REPAIR_CLONE_SNAPSHOT_H
#define TG_PARTICIPANT_STORAGE_REPAIR_CLONE_SNAPSHOT_H

#include "participant/storage/repair/clone_round.h"

/* Nothing local changes until the copy is durable. Staged rowsets stay, and so do versions above the
 * snapshot if the chains match. With `complete`, the local versions are not relied on: the source must have
 * every committed one (or TG_BEHIND), and all are copied before the swap. Continues clone->unfinished,
 * even from another source, and sets it if a request fails in a way that may be temporary. */
int clone_snapshot(struct clone_tablet *clone, bool complete, struct tg_errmsg *msg);

/* Accepts NULL. */
void snapshot_copy_free(struct snapshot_copy *copy);

#endif
