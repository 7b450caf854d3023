/* SPDX-License-Identifier: Apache-2.0 */
/* Decides which dynamic partitions to add and to drop. No I/O. */
#ifndef TG_COORDINATOR_LEADER_RETENTION_PARTITION_PLAN_H
#define TG_COORDINATOR_LEADER_RETENTION_PARTITION_PLAN_H

#include "coordinator/leader/retention/clean_plan.h"

/* How long the wall clock must stay ahead of elapsed time before partitions expire by it. */
enum { PARTITION_CLOCK_SETTLE_MS = 7 * 24 * 3600 * 1000 };

/* Emits the commands that bring the table in line with its enabled policy. wall_us is the leader's
 * clock, which unlike a timestamp goes back when it is corrected. */
void partition_plan(const struct clean_view *view, const struct table *table,
                    const struct dynamic_policy *policy, const struct time_zone *zone,
                    uint64_t wall_us, clean_emit *emit, void *data);

#endif
