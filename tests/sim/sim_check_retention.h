/* SPDX-License-Identifier: Apache-2.0 */
/* Checks that versions expire only when the table's properties allow it, and never return. */
#ifndef TG_TESTS_SIM_SIM_CHECK_RETENTION_H
#define TG_TESTS_SIM_SIM_CHECK_RETENTION_H

#include "tests/sim/sim_check_model.h"

/* Call once for each log index, in order. */
void sim_check_record_retention(struct sim_check *check, const struct state *state,
                                const struct table *table, struct check_table *model);
/* Returns NULL if clean has finished everything it may do in the absence of readers, else what is
 * wrong. */
const char *sim_check_cleaned(const struct sim_check *check);

#endif
