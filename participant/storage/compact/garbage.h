/* SPDX-License-Identifier: Apache-2.0 */
/* Estimates, without I/O, what rewriting runs would free and which versions need the rest.
 * They assume that a run's rows are spread evenly over its versions. Pure. */
#ifndef TG_PARTICIPANT_STORAGE_COMPACT_GARBAGE_H
#define TG_PARTICIPANT_STORAGE_COMPACT_GARBAGE_H

#include "common/proto/msg_retention.h"
#include "participant/storage/tablet/tablet_set.h"

/* In bytes; expired + shadowed <= total. Both are zero only if a rewrite would drop nothing, and they
 * are zero for its result. */
struct garbage {
    uint64_t total;
    uint64_t expired;  /* history and tombstones */
    uint64_t shadowed; /* replaced by a later run, if its keys are updates and not inserts */
};
/* What merging the runs [first, end) of `group` would drop. */
struct garbage garbage_of(const struct manifest *manifest, struct run_group group, uint32_t first,
                          uint32_t end);

/* Sets the bytes and spans of a zeroed report whose `spans` has room for REPORT_SPANS_MAX.
 * `keyed` is as in the manifest, which does not know it before the first flush. */
void garbage_report(const struct tablet_state *state, bool keyed, struct replica_report *report);

/* Whether the run may hold a column that has expired. Its size is unknown. */
bool garbage_has_columns(const struct manifest *manifest, const struct run *run);

#endif
