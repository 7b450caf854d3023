/* SPDX-License-Identifier: Apache-2.0 */
/* Presents a table to a statement that has another time zone (docs/guide/time-zones.md). The
 * functions report errors in the context. One thread at a time. */
#ifndef TG_PARTICIPANT_SQL_TABLE_TIMES_H
#define TG_PARTICIPANT_SQL_TABLE_TIMES_H

#include "common/proto/msg_read.h"
#include "sql/select/select.h"

/* All zero converts nothing. */
struct table_times {
    struct sql_context *ctx;
    const struct schema *schema;
    struct time_zone zone; /* the table's */
    bool converts;         /* the zones differ, and the table has a TIMESTAMP */
    bool clocks_differ;    /* at the time of the statement */
};

/* Call it once the statement's zone is final. Sets `zones` in the columns, which are in their
 * declared order. Borrows the context and the point, and may read a file. */
void table_times_open(struct table_times *times, struct sql_context *ctx,
                      const struct msg_read_point_reply *point, struct sql_source_column *columns);
void table_times_close(struct table_times *times);
/* Rewrites an expression of the statement for the stored values. New nodes belong to `tree`.
 * Accepts NULL, and returns its argument after an error. */
const struct sql_node *table_times_rewrite(const struct table_times *times, struct sql_tree *tree,
                                           const struct sql_node *node);
/* Initializes `out` with stored values of a TIMESTAMP column in the statement's zone. */
void table_times_convert(const struct table_times *times, const char *column,
                         const struct vector *stored, uint32_t rows, struct vector *out);

#endif
