/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when an exported table must stop looking current. Does no I/O. See
 * docs/internals/export.md#dropped-and-replaced-tables. */
#ifndef TG_COORDINATOR_LEADER_JOB_EXPORT_WITHDRAWAL_H
#define TG_COORDINATOR_LEADER_JOB_EXPORT_WITHDRAWAL_H

#include "coordinator/leader/job/job_task.h"

/* Chooses the work of the next task of a table's export. A change makes that task due at once. */
void export_update_work(const struct job_view *view, struct job_planner *planner);

/* Whether an export may end: no files await erasure, and either its table is withdrawn for good or further
 * attempts are useless. */
bool export_may_end(const struct job_view *view, const struct job *job);

/* Lists the names whose folders must lose their hints. Each name costs requests, so a list is sent
 * only until a task succeeds with it, and once more after EXPORT_RECHECK_MS. */
void export_list_due_names(const struct job_view *view, struct job_planner *planner,
                           struct buf *names);

/* Whether another table job is about to replace the dropped table's entry in an external catalog.
 * Removing the entry at the same time could remove the new one. */
bool export_has_successor(const struct state *state, const struct job *job);

#endif
