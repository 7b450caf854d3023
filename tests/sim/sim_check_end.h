/* SPDX-License-Identifier: Apache-2.0 */
/* Final checks, run after faults have stopped. */
#ifndef TG_TESTS_SIM_SIM_CHECK_END_H
#define TG_TESTS_SIM_SIM_CHECK_END_H

#include "tests/sim/sim_check.h"

/* Whether all coordinators are caught up, with no open transaction and nothing to publish, repair
 * or move. */
bool sim_check_is_settled(const struct sim_check *check);
/* Checks that the cluster has converged and that every outcome reported to a client was correct. */
void sim_check_end(struct sim_check *check, const struct sim_clients *clients);
/* Checks that participants store nothing but bound rowsets of their current tablets. */
void sim_check_leaks(struct sim_check *check);
/* Returns a tablet whose replicas could be in more failure domains than they are, or 0. */
tablet_id sim_check_crowded_tablet(const struct sim_check *check, bool with_archive);
/* The number of replica move steps so far. */
uint64_t sim_check_moves(const struct sim_check *check);
/* Returns NULL if compaction is idle and only current runs are stored, else what is wrong. */
const char *sim_check_runs(struct sim_participant *participant);
/* The part of sim_check_end that needs no model: the cluster has settled, which is returned, and the
 * replicas of each tablet agree. */
bool sim_check_replicas(struct sim_check *check);

#endif
