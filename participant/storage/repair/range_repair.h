/* SPDX-License-Identifier: Apache-2.0 */
/* Replaces corrupt runs when no replica is intact enough to copy. A tablet is equivalent to its rows at each
 * retained version up to the start of the changelog, plus the changelog. Those rows are read again, from
 * other replicas for the key ranges of corrupt blocks; the compactor then flushes the changelog again. */
#ifndef TG_PARTICIPANT_STORAGE_REPAIR_RANGE_REPAIR_H
#define TG_PARTICIPANT_STORAGE_REPAIR_RANGE_REPAIR_H

#include "participant/storage/repair/clone_round.h"

/* Replaces corrupt runs and removes the versions above `keep` (UINT64_MAX for none) in one transaction. The
 * caller holds the tablet. Blocks.
 *
 * Keys that no replica can read go into clone->damage and cause TG_CORRUPT. With `omit` they are left out
 * instead, if they are within request.discard,
 * and so are corrupt bulk versions of a DUPLICATE tablet that are no longer in the changelog.
 * Other errors: TG_EXPIRED (versions above `keep` were trimmed), TG_LIMIT, and those of requests. */
int range_repair(struct clone_tablet *clone, version_t keep, bool omit, struct tg_errmsg *msg);

#endif
