/* SPDX-License-Identifier: Apache-2.0 */
/* What an export must rewrite for its table's erasure deadline (docs/internals/export.md#erasure).
 *
 * Files are *erased up to* version V if they have no value that V or an earlier version has deleted,
 * overwritten or dropped. The state records that version for the current files and for each
 * snapshot. It may be too low, and is 0 until the table gets a deadline. No I/O. */
#ifndef TG_PARTICIPANT_EXPORT_LAKE_ERASURE_H
#define TG_PARTICIPANT_EXPORT_LAKE_ERASURE_H

#include "formats/iceberg/iceberg_state.h"

/* Whether the current files have deleted values that only a rewrite from the table removes. */
bool lake_erasure_needs_rewrite(const struct iceberg_state *state);
/* Records how far the current files and their snapshot are erased. Returns whether that is new. */
bool lake_erasure_record(struct iceberg_state *state);
/* Whether the snapshot of the exported version may have values that were deleted up to `until`. */
bool lake_erasure_is_due(const struct iceberg_state *state, version_t until);
/* Removes the earlier snapshots of the newest one's version, but keeps their files until
 * iceberg_expire releases them. The state must have no replaced snapshots. */
void lake_erasure_replace(struct iceberg_state *state, uint64_t now_us);
/* The version up to which all files that the state needs are erased. */
version_t lake_erasure_progress(const struct iceberg_state *state);

#endif
