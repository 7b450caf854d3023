/* SPDX-License-Identifier: Apache-2.0 */
/* ORDER BY in memory. With a limit, it holds at most twice that many rows and one batch. */
#ifndef TG_SQL_SELECT_SORTER_H
#define TG_SQL_SELECT_SORTER_H

#include "sql/select/row_buffer.h"

struct sort_key {
    uint32_t column;
    bool descending, nulls_first;
};

/* Zero it, set the first three members, and add the columns to `rows`. */
struct sorter {
    uint32_t key_count;    /* at least 1 */
    struct sort_key *keys; /* owned */
    uint64_t limit;        /* at least 1 */
    struct row_buffer rows;
    uint32_t *order;
    bool has_cutoff; /* the first `limit` rows are sorted */
    struct memory_charge charged;
};

/* Takes at most SQL_BATCH_ROWS rows. */
bool sorter_add(struct sql_context *ctx, struct sorter *s, const struct vector *columns,
                uint32_t rows);
/* Sets s->order to the indexes of s->rows in sorted order. Equal rows stay in order of arrival. */
bool sorter_sort(struct sql_context *ctx, struct sorter *s);
/* Whether two of the first `limit` rows are equal, so that their order of arrival shows. Sorts them. */
bool sorter_has_ties(struct sql_context *ctx, struct sorter *s);
/* Forgets the rows so far. */
void sorter_clear(struct sorter *s);
void sorter_close(struct sql_context *ctx, struct sorter *s);

#endif
