/* SPDX-License-Identifier: Apache-2.0 */
/* One attempt of an UPDATE or DELETE. It reads the latest version, and writes one load that commits only if
 * no later version has changed the partitions that it writes. Otherwise it fails with TG_CONFLICT. */
#ifndef TG_PARTICIPANT_SQL_SQL_CHANGE_H
#define TG_PARTICIPANT_SQL_SQL_CHANGE_H

#include "common/proto/msg_reserve.h"
#include "participant/sql/sql_work.h"

/* Blocks, and reports errors in work->ctx. After a conflict, `needed` has the table and partitions that the
 * next attempt should reserve; its table is 0 if it cannot. The caller closes it. */
void sql_change(struct sql_work *work, struct sql_statement *statement, const char *label,
                struct msg_sql_reply *reply, struct msg_reserve *needed);

#endif
