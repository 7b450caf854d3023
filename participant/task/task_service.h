/* SPDX-License-Identifier: Apache-2.0 */
/* Serves MSG_TASK. Use it on the loop thread, except where noted. */
#ifndef TG_PARTICIPANT_TASK_TASK_SERVICE_H
#define TG_PARTICIPANT_TASK_TASK_SERVICE_H

#include "common/rpc/rpc.h"
#include "participant/task/task.h"

struct task_service;

/* Copies the sources, which are indexed by enum job_kind. Tasks beyond `running_max` wait in order
 * of arrival. */
struct task_service *task_service_open(struct load_context *loads,
                                       const struct task_source sources[JOB_KINDS],
                                       unsigned running_max);
/* Sets the "host:port" of error URLs. */
void task_service_set_address(struct task_service *service, const char *address, bool https);
void task_service_handle(struct task_service *service, struct rpc_request *request);
/* Whether a task is running, or the leader has yet to learn its outcome. */
bool task_service_is_busy(const struct task_service *service);
/* Stops all tasks. No request may follow. */
void task_service_stop(struct task_service *service);
/* Then waits for them. Call from another thread while the loop runs, before closing the loads. */
void task_service_close(struct task_service *service);

#endif
