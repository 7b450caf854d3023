/* SPDX-License-Identifier: Apache-2.0 */
/* Copies one rowset from a clone's source, unless it is already present. These functions block. */
#ifndef TG_PARTICIPANT_MAINTAIN_CLONE_ROWSET_H
#define TG_PARTICIPANT_MAINTAIN_CLONE_ROWSET_H

#include "participant/maintain/clone_tablet.h"

/* A group of in-flight seals, which share syncs. */
struct clone_batch;
struct clone_batch *clone_batch_open(void); /* NULL if out of memory */
/* Waits for all seals and frees the batch. A failed seal surfaces when its version is bound. */
void clone_batch_close(struct clone_batch *batch);

/* Fetches the rowset if it is missing and adds its seal to the batch. */
int clone_rowset_prepare(struct clone_tablet *clone, struct clone_batch *batch, txn_id txn,
                         const struct publish_rowset *rowset, struct tg_errmsg *msg);
/* Ensures that the rowset is sealed locally with the expected digest. */
int clone_rowset_stage(struct clone_tablet *clone, txn_id txn, const struct publish_rowset *rowset,
                       struct tg_errmsg *msg);
/* Drops the local copy, even a bound one, and fetches it again. */
int clone_rowset_replace(struct clone_tablet *clone, txn_id txn,
                         const struct publish_rowset *rowset, struct tg_errmsg *msg);
/* Reads the local copy. Returns TG_CORRUPT or TG_NOT_FOUND unless it matches the digest. */
int clone_rowset_verify(struct clone_tablet *clone, const struct publish_rowset *rowset);

#endif
