/* SPDX-License-Identifier: Apache-2.0 */
/* INSERT and its relatives. */
#ifndef TG_PARTICIPANT_SQL_SQL_INSERT_H
#define TG_PARTICIPANT_SQL_SQL_INSERT_H

#include "participant/sql/sql_work.h"

/* One attempt, with the outcome of row_sink_finish(). Blocks. */
void sql_insert(struct sql_work *work, struct sql_statement *statement, const char *label,
                struct msg_sql_reply *reply);

#endif
