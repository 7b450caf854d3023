/* SPDX-License-Identifier: Apache-2.0 */
/* Describes for the status what a Routine Load has lost. Each function writes a few words for
 * people into the empty buffer `out`. All functions are pure. */
#ifndef TG_COORDINATOR_LEADER_STATUS_JOB_LOSSES_H
#define TG_COORDINATOR_LEADER_STATUS_JOB_LOSSES_H

#include "coordinator/machine/state/state.h"

/* Lists job->recent_losses, such as "500 bad rows discarded, 1 value changed". Appends
 * nothing for losses from before feature level 4. */
void job_losses_describe(const struct job *job, struct buf *out);

/* Lists job->unfilled, such as "`a`, `b` and 3 more". */
void job_losses_describe_unfilled(const struct job *job, struct buf *out);

/* The table of each Routine Load, sorted, so that a pass over the jobs does not compare all pairs. Starts
 * zeroed, is filled on first use, and is valid until the jobs change. The caller frees `ids`. */
struct loaded_tables {
    table_id *ids;
    uint32_t count;
};

/* Says how to remove the rows that precede the job's new snapshot, which it must have. */
void job_losses_describe_snapshot(const struct state *state, const struct job *job,
                                  struct loaded_tables *loaded, struct buf *out);

#endif
