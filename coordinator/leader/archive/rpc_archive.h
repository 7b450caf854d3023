/* SPDX-License-Identifier: Apache-2.0 */
/* Implements struct archive_store with RPCs to participants, which load and read the archive table.
 * The first put creates the table. Loop only. */
#ifndef TG_COORDINATOR_LEADER_ARCHIVE_RPC_ARCHIVE_H
#define TG_COORDINATOR_LEADER_ARCHIVE_RPC_ARCHIVE_H

#include "common/base/clock.h"
#include "coordinator/consensus/consensus.h"
#include "coordinator/leader/archive/archive_store.h"
#include "coordinator/leader/health/health.h"
#include "coordinator/leader/link/archive_link.h"

/* Borrows its arguments. */
struct archive_store *rpc_archive_open(struct archive_link *link, struct clock *clock,
                                       struct consensus *consensus, const struct health *health);
/* Fails the RPCs in flight, before it returns, and all later operations. Accepts NULL. */
void rpc_archive_shutdown(struct archive_store *store);
/* Call after shutdown, once consensus makes no more callbacks. Accepts NULL. */
void rpc_archive_close(struct archive_store *store);

#endif
