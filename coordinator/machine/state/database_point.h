/* SPDX-License-Identifier: Apache-2.0 */
/* The read points of the change feed of a database. */
#ifndef TG_COORDINATOR_MACHINE_STATE_DATABASE_POINT_H
#define TG_COORDINATOR_MACHINE_STATE_DATABASE_POINT_H

#include "coordinator/machine/state/read_point.h"

/* Like catalog_read_point, for MSG_READ_DATABASE. The reply starts zeroed. */
int catalog_database_point(const struct state *state, struct time_lookup *times,
                           const struct msg_read_point *message,
                           struct msg_read_database_reply *reply, struct tg_errmsg *msg);

#endif
