/* SPDX-License-Identifier: Apache-2.0 */
/* Load jobs: their users, their sources, and the participants' side of their tasks. Tasks start late and
 * ignore requests to stop, so only the log can keep a stale one from committing. */
#ifndef TG_TESTS_SIM_SIM_JOBS_H
#define TG_TESTS_SIM_SIM_JOBS_H

#include "tests/sim/sim_client.h"
#include "tests/sim/sim_rpc.h"

/* Sets net->jobs, which the caller frees after the run, and starts sending statements. */
void sim_jobs_start(struct sim_net *net, struct sim_coordinator **coordinators,
                    struct sim_clients *clients);
/* Responds to a MSG_TASK. */
void sim_jobs_serve(struct sim_jobs *jobs, const struct sim_participant *on,
                    struct rpc_request *request);
/* Resumes the Routine Load. True once it has read everything and no other job is left. */
bool sim_jobs_settle(struct sim_jobs *jobs);
/* Each message must be visible once, and of each Broker Load all objects or none. */
void sim_jobs_check(struct sim_jobs *jobs);

#endif
