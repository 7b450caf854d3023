/* SPDX-License-Identifier: Apache-2.0 */
/* Explains a clean: what it would free, and what keeps the rest ("What keeps my data?" in
 * docs/guide/retention.md). Bytes are the replicas' estimates, summed over all of them. */
#ifndef TG_COORDINATOR_LEADER_RETENTION_CLEAN_REPORT_H
#define TG_COORDINATOR_LEADER_RETENTION_CLEAN_REPORT_H

#include "common/operation/result.h"
#include "coordinator/leader/retention/clean_plan.h"

/* Appends the cells of _clean from dry_run on. keep is as for horizon_wanted(). A dry run describes
 * the table as a clean would leave it; otherwise it is described as it is. */
void clean_report_append(const struct clean_view *view, const struct table *table, uint64_t keep,
                         bool dry_run, struct result *out);

#endif
