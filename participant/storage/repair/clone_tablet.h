/* SPDX-License-Identifier: Apache-2.0 */
/* One round of cloning a tablet: fetches, verifies and binds the source's versions in order. Blocks
 * the calling thread. */
#ifndef TG_PARTICIPANT_STORAGE_REPAIR_CLONE_TABLET_H
#define TG_PARTICIPANT_STORAGE_REPAIR_CLONE_TABLET_H

#include "participant/storage/repair/clone_round.h"

/* The local state after a round. */
struct clone_result {
    version_t bound;     /* the last bound version */
    version_t expired;   /* the last one that has left the changelog */
    version_t corrupt;   /* the first corrupt version found, or 0 */
    version_t repaired;  /* on success, corruption from this version on is gone; 0: not checked */
    version_t verified;  /* the version requested for verification */
    struct digest chain; /* digest of the versions up to that one */
};

/* Whether the round may only have to append the versions of a healthy source. */
bool clone_tablet_can_share(const struct msg_clone *request);
/* Copies the next versions of up to CLONE_TABLETS_MAX such rounds with one source, in shared requests
 * and commits, and updates their `stage`. The first round counts all bytes and has `source_err`. */
void clone_tablets_advance(struct clone_tablet *const *clones, uint32_t count,
                           struct tg_errmsg *msg);

/* Runs one round. Returns 0 if the tablet has what the source had at its start; progress is kept on
 * failure too. A replica that contradicts a healthy source or the Raft log is replaced. */
int clone_tablet_run(struct clone_tablet *clone, struct clone_result *end, struct tg_errmsg *msg);

/* Deletes an interrupted snapshot clone and releases its tablet. Accepts NULL. */
void clone_tablet_abandon(struct store *store, tablet_id tablet, struct snapshot_copy *unfinished);

#endif
