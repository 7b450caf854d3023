/* SPDX-License-Identifier: Apache-2.0 */
/* Drives COMMITTED transactions to VISIBLE: sends each participant the versions it has not bound,
 * and proposes TXN_VISIBLE once a quorum has. Binding is idempotent, so a new leader publishes again. */
#ifndef TG_COORDINATOR_TXN_PUBLISH_DAEMON_H
#define TG_COORDINATOR_TXN_PUBLISH_DAEMON_H

#include "coordinator/daemon/daemon.h"

enum {
    PUBLISH_RPC_MS = 10000,
    PUBLISH_RETRY_MS_MIN = 50,
    PUBLISH_RETRY_MS_MAX = 1000,
    PUBLISH_CONFIRM_MS = 50,    /* how long TXN_CONFIRM waits to share a log entry */
    PUBLISH_VISIBLE_MAX = 1024, /* transactions per command */
    PUBLISH_VISIBLE_BYTES_MAX = BATCH_BYTES_MAX / 2 /* bytes per command */
};

extern const struct daemon_type publish_daemon;

/* True if the node, in its current registration, reported that it lacks the transaction's rowsets
 * in the tablet. A replica that lacks an earlier version cannot report this yet. */
bool publish_daemon_lacks(const struct daemon *daemon, const struct txn *txn,
                          const struct tablet *tablet, node_id node);

#endif
