/* SPDX-License-Identifier: Apache-2.0 */
/* Publishes committed transactions: sends each participant the versions it has not bound, and proposes
 * TXN_VISIBLE once a quorum has. Binding is idempotent, so a new leader publishes again. Reads of
 * versions that are visible but not published wait here. */
#ifndef TG_COORDINATOR_LEADER_TXN_PUBLISH_DAEMON_H
#define TG_COORDINATOR_LEADER_TXN_PUBLISH_DAEMON_H

#include "coordinator/leader/daemon/daemon.h"

enum {
    PUBLISH_RPC_MS = 10000,
    PUBLISH_RETRY_MS_MIN = 50,
    PUBLISH_RETRY_MS_MAX = 1000,
    PUBLISH_BATCH_MS = 100,      /* between batches of binds that nobody waits for */
    PUBLISH_BATCH_TXNS = 256,    /* so many are sent, or logged, without delay */
    PUBLISH_CONFIRM_MS = 50,     /* how long such binds wait to share a log entry */
    PUBLISH_SLOW_MS = 250,       /* then reads are not held for a replica */
    PUBLISH_EAGER_MS = 2000,     /* after a read, commits are announced before the next asks */
    PUBLISH_EAGER_TXNS = 16,     /* but only so many of a batch */
    PUBLISH_BACKLOG_TXNS = 1024, /* with more unfinished commits than this, a replica lags */
    PUBLISH_BACKLOG_MS = 10000,  /* if it has not bound a published one of this age */
    PUBLISH_LAGGING_MAX = 64,    /* such replicas per run */
    PUBLISH_READS_MAX = 4096,    /* that wait */
    PUBLISH_READ_BYTES_MAX = 64 << 20,              /* of all those; the first may be larger */
    PUBLISH_VISIBLE_MAX = 1024,                     /* transactions per command */
    PUBLISH_VISIBLE_BYTES_MAX = BATCH_BYTES_MAX / 2 /* bytes per command */
};

extern const struct daemon_type publish_daemon;

/* True if the node, in its current registration, reported that it lacks the transaction's rowsets
 * in the tablet. A replica that lacks an earlier version cannot report this yet. */
bool publish_daemon_lacks(const struct daemon *daemon, const struct txn *txn,
                          const struct tablet *tablet, node_id node);

/* What the leader logs with a commit. */
struct reachability publish_reachability(const struct state *state, const struct health *health,
                                         uint64_t now_ms);

struct table_version {
    table_id table;
    version_t version;
};

struct publish_read {
    const struct table_version *versions; /* visible; borrowed during the call */
    uint32_t count;
    size_t bytes; /* that the caller keeps while it waits */
    uint64_t timeout_ms;
    /* Called once, possibly before publish_daemon_await returns. err is 0, TG_BUSY (timed out, or too
     * many reads wait) or TG_NOT_LEADER. */
    void (*done)(void *data, int err);
    void *data;
};

/* Publishes the versions at once, and waits until a majority of each tablet has received them, or
 * all of its replicas that respond in time. So success does not mean that any has: replicas check
 * that (rule 1: version gaps are detected), and the reader waits for the tablets that it needs.
 * Only on the leader. */
void publish_daemon_await(struct daemon *daemon, const struct publish_read *read);

#endif
