/* SPDX-License-Identifier: Apache-2.0 */
/* Runs the product's difference of two versions on a participant, and checks it against the model. */
#ifndef TG_TESTS_SIM_SIM_DIFF_H
#define TG_TESTS_SIM_SIM_DIFF_H

#include "tests/sim/sim_check.h"

/* Compares two random versions of `point`, an encoded read point of changes. Nothing waits for the
 * result, and the versions are not pinned: a difference may fail, but must not be wrong. */
void sim_diff_start(struct sim_check *check, struct sim_participant *host, struct slice point);

#endif
