/* SPDX-License-Identifier: Apache-2.0 */
/* How much of a tablet is left when an operator declares the rest lost: what its replicas said of
 * it, put together. */
#ifndef TG_COORDINATOR_REPLICA_LOST_PLAN_H
#define TG_COORDINATOR_REPLICA_LOST_PLAN_H

#include <stdbool.h>

#include "coordinator/replica/repair_daemon.h"
#include "coordinator/txn/publish_daemon.h"

/* Of a tablet without a good copy: the last version that is kept, 0 if none.
 *
 * A replica may hold a version that was committed and never bound anywhere, so each must have been
 * asked to bind it first. And versions that a lost TRUNCATE had replaced go with it: without it
 * their rows would be there again.
 *
 * TG_REFUSED with a sentence: a replica has not said yet what it holds, or is on a participant that
 * is silent. force: those count for nothing. */
int lost_plan(const struct state *state, const struct repair_daemon *repairs,
              const struct publish_daemon *publisher, const struct tablet *tablet, bool force,
              version_t *kept, struct tg_errmsg *msg);

#endif
