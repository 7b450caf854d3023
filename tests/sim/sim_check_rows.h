/* SPDX-License-Identifier: Apache-2.0 */
/* The row-level model: what a tablet must return, in which order, whatever a replica has compacted.
 * It replays the loads and shares no code with the product's merge. */
#ifndef TG_TESTS_SIM_SIM_CHECK_ROWS_H
#define TG_TESTS_SIM_SIM_CHECK_ROWS_H

#include "tests/sim/sim_check.h"

struct sim_query {
    table_id table;
    tablet_id tablet;
    version_t version;
    bool changes;    /* the rows written in (after, version], else those visible at version */
    version_t after; /* without `changes`, deletions up to it are not shown */
    version_t clustered;
    bool in_key_order, include_deleted, with_filler;
    bool bulk_copy;     /* set by the checker: takes the copy of a rebucketing for a bulk version */
    int32_t from, to;   /* keys in [from, to) */
    int32_t first_live; /* lower keys have expired */
    version_t columns_of; /* the version whose schema is read, if it is a later one */
    int64_t id_min;       /* unless 0, a condition on id as a signed number */
};

/* Checks the complete result of a query, an array of struct sim_row. */
void sim_check_rows(struct sim_check *check, const char *who, const struct sim_query *query,
                    const struct buf *rows);

struct sim_difference {
    table_id table;
    tablet_id tablet;
    version_t before, after, columns_of;
    struct buf removed, added; /* struct sim_row */
};

/* Checks that exactly these rows turn the first version into the second. */
void sim_check_difference(struct sim_check *check, const struct sim_difference *difference);

struct check_load;

/* Checks that a revert was allowed, and that the keys of its target are as if no reverted load had happened. */
void sim_check_revert(struct sim_check *check, table_id table, version_t version);
/* Checks the number of keys for which, according to its response, that is not so. */
void sim_check_inexact(struct sim_check *check, table_id table, version_t version, version_t target,
                       uint64_t reported);
/* Checks that a rebucketing has copied exactly the rows of the tablets that its version replaces. */
void sim_check_copy(struct sim_check *check, const struct check_load *copy, version_t version);

#endif
