/* SPDX-License-Identifier: Apache-2.0 */
/* Raises the trim mark of a DUPLICATE replica, up to which its runs are the only copy of small versions
 * (docs/internals/storage.md#storing-rows-once). */
#ifndef TG_PARTICIPANT_STORAGE_COMPACT_TRIM_MARK_H
#define TG_PARTICIPANT_STORAGE_COMPACT_TRIM_MARK_H

#include "participant/storage/compact/compaction.h"

/* The next mark on the way to the one that the leader `allowed`, or 0 if it cannot rise now. It passes only
 * packed versions, and at most one run, which must be no larger than an ordinary merge. No I/O. */
version_t trim_mark_next(const struct tablet_state *state, version_t allowed);

/* Checks that the runs have exactly the rows that a trim up to `mark` would delete, and stores the mark.
 * Blocks, and fails as compaction_merge does, or with TG_DIGEST if the rows differ. No other merge of the
 * tablet may be running. */
int trim_mark_raise(struct compaction *work, version_t mark);

#endif
