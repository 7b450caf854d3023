/* SPDX-License-Identifier: Apache-2.0 */
/* Allocation of AUTO_INCREMENT values. A load does not know its row count when it begins, so it
 * borrows a large range of its table and returns the unused part with LOAD_DONE. A table thus has
 * as many ranges as it has had concurrent loads, and allocation needs no request of its own.
 *
 * Rows can also supply values, and a generated key must not replace such a row. From feature level
 * 2 on, LOAD_DONE reports them, and later loads are lent only other values. Where two loads overlap
 * in time, the one that reports last fails, so a precommitted transaction is never affected:
 *
 *   - if it generated a key that the other has supplied, or
 *   - if it supplies a key that the other has generated but not committed.
 *
 * The keys of older rows are unknown. The next load reads them, and reports them as its own. */
#ifndef TG_COORDINATOR_MACHINE_STATE_AUTO_INCREMENT_H
#define TG_COORDINATOR_MACHINE_STATE_AUTO_INCREMENT_H

#include "coordinator/machine/state/state.h"

/* A load can generate at least this many values, unless they would exceed BIGINT. For a column that
 * was declared smaller, ranges are in proportion to its type, and end with it. */
#define AUTO_VALUES_PER_LOAD (UINT64_C(1) << 32)

/* Returns TG_LIMIT if the table has no range for another load. */
int auto_increment_check(const struct state *state, const struct table *table,
                         struct tg_errmsg *msg);
/* Lends a range to a new load that has passed auto_increment_check. Does nothing if the table has
 * no AUTO_INCREMENT column. */
void auto_increment_lend(const struct state *state, struct table *table, txn_id txn,
                         rowset_id load);
/* The percentage of AUTO_INCREMENT values that can no longer be generated; 0 without the column. */
uint64_t auto_increment_used_percent(const struct table *table);
/* The load's range, or NULL. */
struct auto_range *auto_increment_find(const struct table *table, rowset_id load);
/* Takes back all but the first `used` values of the load's range, if it has one. */
void auto_increment_return(struct table *table, rowset_id load, uint64_t used);

/* Whether a load must first read the table's stored keys, because some were never reported. */
bool auto_increment_must_scan(const struct table *table);
/* Checks a LOAD_DONE. Returns 0, TG_CONFLICT or TG_LIMIT; in each case, a new load may succeed. */
int auto_increment_check_report(const struct state *state, const struct table *table,
                                const struct txn_load *load, uint64_t used,
                                const struct auto_report *report, struct tg_errmsg *msg);
/* Records a report that has passed auto_increment_check_report. Call before
 * auto_increment_return. */
void auto_increment_add_report(const struct state *state, struct table *table,
                               const struct txn *txn, const struct txn_load *load, uint64_t used,
                               const struct auto_report *report);
/* Call after the table has committed a version, of `txn` or of a restore of `parent`. If that
 * version may have unreported keys, the next load must read the stored keys again. */
void auto_increment_committed(struct table *table, const struct txn *txn);
void auto_increment_restored(struct table *table, version_t parent);

/* A value above all that committed rows were given; 0 without an AUTO_INCREMENT column. */
uint64_t auto_increment_next(const struct table *table);

#endif
