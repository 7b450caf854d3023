/* SPDX-License-Identifier: Apache-2.0 */
/* What other commands do to jobs. The compare-and-set of a Routine Load's offsets is part of a load's
 * commit. */
#ifndef TG_COORDINATOR_MACHINE_APPLY_JOBS_H
#define TG_COORDINATOR_MACHINE_APPLY_JOBS_H

#include "coordinator/machine/apply/apply.h"

/* TG_STALE unless the job is running in the batch's generation and each range starts at its cursor.
 * TG_DATA_QUALITY if the batch would exceed the job's error limits. */
int job_check_batch(const struct state *state, const struct job_batch *batch,
                    struct tg_errmsg *msg);
/* The batch must have passed the check. */
void job_add_batch(struct state *state, const struct job_batch *batch);

/* Pauses the user's running Routine Loads and exports, and has the leader cancel their Broker Loads. */
void jobs_suspend_owner(struct state *state, const char *owner);

/* Call when the name that a table or database lost in `old` has gone to another object. Suspends the jobs
 * that knew it by that name, because their users now look at the other one. */
void jobs_lose_name(struct state *state, const struct name_change *old);

/* Call after table_set_schema. Marks the jobs whose fields would now be ignored or go to other columns as
 * outdated. That pauses a Routine Load. A Broker Load can no longer commit, and the leader cancels it. */
void jobs_follow_schema(struct state *state, const struct table *table);

#endif
