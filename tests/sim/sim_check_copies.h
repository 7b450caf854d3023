/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the status against the participants' disks (rule 33: a precommit is repaired like a
 * commit). If the leader reports no defect for a table with three replicas, everything that was
 * committed or precommitted into that table must survive the loss of any one disk. */
#ifndef TG_TESTS_SIM_SIM_CHECK_COPIES_H
#define TG_TESTS_SIM_SIM_CHECK_COPIES_H

#include "tests/sim/sim_net.h"

/* Checks once, unless there is a fault that the leader cannot have noticed yet. Violations go to
 * sim_net_fail(). */
void sim_check_copies(struct sim_net *net);
/* Returns which repair or move has not finished beside the precommitted transactions, or NULL. */
const char *sim_check_precommit_waits(const struct sim_net *net);

#endif
