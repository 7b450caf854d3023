/* SPDX-License-Identifier: Apache-2.0 */
/* Describes for the status what a Routine Load has lost. Each function writes a few words for
 * people into the empty buffer `out`. All functions are pure. */
#ifndef TG_COORDINATOR_LEADER_STATUS_JOB_LOSSES_H
#define TG_COORDINATOR_LEADER_STATUS_JOB_LOSSES_H

#include "coordinator/machine/state/state.h"

/* Lists job->recent_losses, such as "500 bad rows discarded, 1 value changed". Appends
 * nothing for losses from before feature level 4. */
void job_losses_describe(const struct job *job, struct buf *out);

/* Says how to remove the rows that precede the job's new snapshot, which it must have. */
void job_losses_describe_snapshot(const struct catalog *catalog, const struct job *job,
                                  struct buf *out);

#endif
