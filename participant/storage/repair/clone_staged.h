/* SPDX-License-Identifier: Apache-2.0 */
/* One round of MSG_CLONE_STAGED: copies rowsets of precommitted transactions, which no version binds
 * yet (docs/internals/transactions.md, rule 33: a precommit is repaired like a commit).
 *
 * The copies are sealed and stay staged, like those of the load itself. After a crash, the next round
 * resumes a partial copy, and garbage collection deletes it if the transaction has ended. */
#ifndef TG_PARTICIPANT_STORAGE_REPAIR_CLONE_STAGED_H
#define TG_PARTICIPANT_STORAGE_REPAIR_CLONE_STAGED_H

#include "participant/storage/repair/clone_round.h"

/* Blocks. `clone` supplies the store and the transport, and counts the bytes; its request is
 * overwritten. Leaves alone the rowsets with skipped[i], and those whose tablet a clone holds. Sets
 * results[i] to an enum staged_result for each rowset. */
void clone_staged_run(struct clone_tablet *clone, const struct msg_clone_staged *message,
                      const bool *skipped, uint8_t *results);

#endif
