/* SPDX-License-Identifier: Apache-2.0 */
/* An export of each table, whose rounds commit to a model of the location and read no rows. They are slow
 * and ignore requests to stop, so only the log can keep a stale one from changing its job. */
#ifndef TG_TESTS_SIM_SIM_EXPORTS_H
#define TG_TESTS_SIM_SIM_EXPORTS_H

#include "participant/task/task.h"
#include "tests/sim/sim_coordinator.h"
#include "tests/sim/sim_net.h"

/* For task_service_open. */
struct task_source sim_exports_source(struct sim_net *net);
/* Sets net->exports, which is freed with free(). */
void sim_exports_start(struct sim_net *net, struct sim_coordinator **coordinators);
/* Checks the jobs and their holds against the locations. Call once for each new state of the log. */
void sim_exports_check(struct sim_exports *exports, const struct state *state);
/* Stops each export that has the latest version, and resumes the others. Returns true once none is left. */
bool sim_exports_settle(struct sim_exports *exports);

#endif
