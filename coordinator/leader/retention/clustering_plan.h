/* SPDX-License-Identifier: Apache-2.0 */
/* Plans clustering (docs/internals/maintenance.md): requests it when the table's property says so, and raises the
 * marks. It then starts the action, which clean_plan finishes like a compaction. Also proposes the
 * steps of a rebucketing. Pure. */
#ifndef TG_COORDINATOR_LEADER_RETENTION_CLUSTERING_PLAN_H
#define TG_COORDINATOR_LEADER_RETENTION_CLUSTERING_PLAN_H

#include "coordinator/leader/retention/clean_plan.h"

enum { CLUSTERING_AUTO_BULK_VERSIONS = 1024 /* in one tablet, for clustering_loads = auto */ };

/* Emits the commands that are due. Unless `automatic`, only those of requested actions. */
void clustering_plan(const struct clean_view *view, const struct table *table, bool automatic,
                     clean_emit *emit, void *data);

#endif
