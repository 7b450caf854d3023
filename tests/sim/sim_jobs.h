/* SPDX-License-Identifier: Apache-2.0 */
/* A Routine Load and a series of Broker Loads, and the topic and the objects that their tasks read.
 * The sources start late and ignore requests to stop, so only the log can keep a stale task from
 * committing. */
#ifndef TG_TESTS_SIM_SIM_JOBS_H
#define TG_TESTS_SIM_SIM_JOBS_H

#include "participant/task/task.h"
#include "tests/sim/sim_coordinator.h"
#include "tests/sim/sim_net.h"

/* For task_service_open. */
void sim_jobs_sources(struct sim_net *net, struct task_source sources[2]);
/* Sets net->jobs, which is freed with free(). */
void sim_jobs_start(struct sim_net *net, struct sim_coordinator **coordinators);
/* Resumes the Routine Load. Returns true once it has read everything and no Broker Load is running. */
bool sim_jobs_settle(struct sim_jobs *jobs);
/* Each message must be visible once, and of each Broker Load all objects or none. */
void sim_jobs_check(struct sim_jobs *jobs);

#endif
