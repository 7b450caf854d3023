/* SPDX-License-Identifier: Apache-2.0 */
/* The table of a CREATE TABLE … SELECT. The leader creates and drops it by ordinary statements of the
 * session's user, so their checks and audit events apply. The functions block. */
#ifndef TG_PARTICIPANT_SQL_CREATE_AS_H
#define TG_PARTICIPANT_SQL_CREATE_AS_H

#include "participant/sql/insertion.h"

/* Creates and opens the table for the columns of a query, and adds them to the insertion.
 * TG_EXISTS if there is one already. */
bool create_as_begin(struct insertion *in, const struct sql_source_column *columns, uint32_t count);
/* After the insertion has failed. Drops the table unless something was written to it; otherwise extends
 * the error's message. */
void create_as_undo(struct insertion *in);

#endif
