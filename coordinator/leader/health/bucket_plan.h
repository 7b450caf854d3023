/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses numbers of buckets from the size of the cluster and the bytes that replicas report. Pure. */
#ifndef TG_COORDINATOR_LEADER_HEALTH_BUCKET_PLAN_H
#define TG_COORDINATOR_LEADER_HEALTH_BUCKET_PLAN_H

#include "coordinator/leader/health/replica_reports.h"

/* The buckets for each of `count` new partitions. 0 if the table is NULL or lacks BUCKETS AUTO. */
uint32_t bucket_plan_new(const struct state *state, const struct replica_reports *reports,
                         const struct table *table, uint32_t count);
/* The table's largest tablet above 8 GiB whose partition can have more buckets, and how many; or NULL. */
const struct tablet *bucket_plan_oversized(const struct replica_reports *reports,
                                           const struct table *table, uint32_t *buckets);

#endif
