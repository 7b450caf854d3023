/* SPDX-License-Identifier: Apache-2.0 */
/* Injects bit rot into a participant's rowset contents and metadata. */
#ifndef TG_TESTS_SIM_SIM_ROT_H
#define TG_TESTS_SIM_SIM_ROT_H

#include "tests/sim/sim_participant.h"

/* Flips a bit in one rowset, or in each of several metadata records. */
void sim_rot(struct sim_participant *participant);
/* Empties the rowset cache, whose intact copies hide corruption from reads until they are evicted. */
void sim_rot_expose(struct sim_participant *participant);
/* The first version whose metadata is missing or corrupt, or 0. */
version_t sim_rot_first_corrupt(struct sim_participant *participant, tablet_id tablet);

#endif
