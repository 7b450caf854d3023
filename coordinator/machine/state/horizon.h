/* SPDX-License-Identifier: Apache-2.0 */
/* How far a table's horizon may rise. Pure functions of the state. */
#ifndef TG_COORDINATOR_MACHINE_STATE_HORIZON_H
#define TG_COORDINATOR_MACHINE_STATE_HORIZON_H

#include "coordinator/machine/state/state.h"

/* The oldest of the `keep` (at least 1) latest versions. */
version_t horizon_by_count(const struct table *table, uint64_t keep);
/* The oldest version that, at elapsed_ms, has not been superseded for retention_seconds. */
version_t horizon_by_age(const struct state *state, const struct table *table, uint64_t elapsed_ms);
/* What a clean asks for: the `keep` latest versions or, if keep is 0, what the properties keep. */
version_t horizon_wanted(const struct state *state, const struct table *table, uint64_t keep,
                         uint64_t elapsed_ms);
/* The horizon closest to `wanted` that holds and repairs allow; never below the current one. */
version_t horizon_allowed(const struct state *state, const struct table *table, version_t wanted);

/* Returns 0 if the version is readable, else TG_NOT_YET or TG_EXPIRED. With `onward`, all later
 * versions and their changes must be readable too. */
int horizon_check(const struct table *table, version_t version, bool onward, struct tg_errmsg *msg);

#endif
