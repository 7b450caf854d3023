/* SPDX-License-Identifier: Apache-2.0 */
/* DELETE from a DUPLICATE table, whose rows have no identity that a load could name. */
#ifndef TG_PARTICIPANT_SQL_PARTITION_REWRITE_H
#define TG_PARTICIPANT_SQL_PARTITION_REWRITE_H

#include "participant/sql/sql_work.h"

/* Overwrites the partitions that have a matching row with their other rows, unless one of them has changed
 * since the version of `table`, which is TG_CONFLICT. Blocks, and reports errors in the statement's context. */
void partition_rewrite(struct sql_table *table, const struct sql_source_table *description,
                       const struct sql_statement *statement, const char *label,
                       struct msg_sql_reply *reply);

#endif
