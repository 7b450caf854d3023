/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps an older change event of a Routine Load from replacing a newer one when the keys of a topic move to
 * other partitions. See "The order of changes" in docs/internals/execution.md. Does no I/O, and has no effect
 * on a job without an envelope. */
#ifndef TG_COORDINATOR_LEADER_JOB_CHANGE_ORDER_H
#define TG_COORDINATOR_LEADER_JOB_CHANGE_ORDER_H

#include "coordinator/leader/job/job_task.h"

/* Pauses the job and returns false if it cannot order the events of a topic with that many partitions. */
bool change_order_check(const struct job_view *view, struct job_planner *planner,
                        uint32_t partitions);
/* Returns an order that has only the members that tell a task how to order the events. If it `merges`,
 * the job must have only one task. The job's table must be live. */
struct msg_task change_order_for_tasks(const struct state *state, const struct job *job);

#endif
