/* SPDX-License-Identifier: Apache-2.0 */
/* INSERT, UPDATE and DELETE, each as one load or as a part of a transaction. */
#ifndef TG_PARTICIPANT_SQL_SQL_WRITE_H
#define TG_PARTICIPANT_SQL_SQL_WRITE_H

#include "participant/sql/sql_work.h"

/* Blocks, and reports errors in work->ctx. On success, fills in the reply's members for writes.
 * Nothing was written after a failure, unless the error is TG_UNKNOWN_OUTCOME. */
void sql_write(struct sql_work *work, struct sql_statement *statement, const char *default_label,
               struct msg_sql_reply *reply);

#endif
