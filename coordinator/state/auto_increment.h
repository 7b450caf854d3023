/* SPDX-License-Identifier: Apache-2.0 */
/* Allocation of AUTO_INCREMENT values. A load does not know its row count when it begins, so it
 * borrows a large range of its table and returns the unused part with LOAD_DONE. A table thus has as
 * many ranges as it has had concurrent loads, and allocation needs no request of its own. */
#ifndef TG_COORDINATOR_STATE_AUTO_INCREMENT_H
#define TG_COORDINATOR_STATE_AUTO_INCREMENT_H

#include "coordinator/state/state.h"

/* A load can generate at least this many values, unless they would exceed BIGINT. */
#define AUTO_VALUES_PER_LOAD (UINT64_C(1) << 32)

/* Returns TG_LIMIT if the table has no range for another load. */
int auto_increment_check(const struct state *state, const struct table *table,
                         struct tg_errmsg *msg);
/* Lends a range to a new load that has passed the check, if the table has such a column. */
void auto_increment_lend(const struct state *state, struct table *table, txn_id txn,
                         rowset_id load);
/* The load's range, or NULL. */
struct auto_range *auto_increment_find(const struct table *table, rowset_id load);
/* Takes back all but the first `used` values of the load's range, if it has one. */
void auto_increment_return(struct table *table, rowset_id load, uint64_t used);

/* A value above all that committed rows were given; 0 if the table has no such column. */
uint64_t auto_increment_next(const struct table *table);

#endif
