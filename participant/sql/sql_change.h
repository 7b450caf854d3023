/* SPDX-License-Identifier: Apache-2.0 */
/* One attempt of an UPDATE or DELETE. It reads the latest version, and writes one load that commits only if
 * no later version has changed the partitions that it reads. Otherwise it fails with TG_CONFLICT. */
#ifndef TG_PARTICIPANT_SQL_SQL_CHANGE_H
#define TG_PARTICIPANT_SQL_SQL_CHANGE_H

#include "participant/sql/sql_work.h"

/* Blocks, and reports errors in work->ctx. */
void sql_change(struct sql_work *work, struct sql_statement *statement, const char *label,
                struct msg_sql_reply *reply);

#endif
