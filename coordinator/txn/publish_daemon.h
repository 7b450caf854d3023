/* SPDX-License-Identifier: Apache-2.0 */
/* Drives COMMITTED transactions to VISIBLE: sends each participant the versions it has not bound,
 * and proposes TXN_VISIBLE once a quorum has. Level-triggered, so a new leader resumes from the
 * replicated state. Runs on the loop thread; I/O and time come through the given interfaces. */
#ifndef TG_COORDINATOR_TXN_PUBLISH_DAEMON_H
#define TG_COORDINATOR_TXN_PUBLISH_DAEMON_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/clock.h"
#include "coordinator/consensus/consensus.h"
#include "coordinator/health/participant_calls.h"

enum {
    PUBLISH_RETRY_MS_MIN = 50,
    PUBLISH_RETRY_MS_MAX = 1000,
    PUBLISH_CONFIRM_MS = 50,    /* how long TXN_CONFIRM waits to share a log entry */
    PUBLISH_VISIBLE_MAX = 1024, /* transactions per command */
    PUBLISH_VISIBLE_BYTES_MAX = BATCH_BYTES_MAX / 2 /* bytes per command */
};

struct publish_daemon_options {
    uint64_t publish_wait_ms; /* after this, one healthy replica per tablet suffices (rule 4) */
    uint64_t rpc_timeout_ms;  /* per MSG_PUBLISH */
};

struct publish_daemon;

/* Copies the options; the other arguments must outlive the daemon. Returns 0 or TG_NOMEM. */
int publish_daemon_open(struct consensus *consensus, struct participant_calls *participants,
                        struct clock *clock, const struct publish_daemon_options *options,
                        struct publish_daemon **daemon);
/* Calls in flight free themselves on completion; their responses are discarded. */
void publish_daemon_close(struct publish_daemon *daemon);
/* Call after every applied batch and on a timer. Does nothing on a follower. */
void publish_daemon_run(struct publish_daemon *daemon);
/* True if the node, in its current registration, reported that it lacks the transaction's rowsets
 * in the tablet. A replica that lacks an earlier version cannot report this yet. */
bool publish_daemon_lacks(const struct publish_daemon *daemon, const struct txn *txn,
                          const struct tablet *tablet, node_id node);
/* Call when leadership changes. Discards all responses; binding is idempotent, so it is safe to
 * publish again. */
void publish_daemon_reset(struct publish_daemon *daemon);

#endif
