/* SPDX-License-Identifier: Apache-2.0 */
/* The coordinator's components, shared by the files of this directory. */
#ifndef TG_COORDINATOR_COORDINATOR_PARTS_H
#define TG_COORDINATOR_COORDINATOR_PARTS_H

#include "common/base/clock_watch.h"
#include "common/login/user_sync.h"
#include "common/net/fd_limit.h"
#include "coordinator/api/api.h"
#include "coordinator/archive/rpc_archive.h"
#include "coordinator/archive/timeline_daemon.h"
#include "coordinator/archive/txn_archiver.h"
#include "coordinator/consensus/raft_node.h"
#include "coordinator/data_dir.h"
#include "coordinator/health/feature_level.h"
#include "coordinator/health/peer_watch.h"
#include "coordinator/health/rpc_participants.h"
#include "coordinator/join.h"
#include "coordinator/membership/members_daemon.h"
#include "coordinator/mysql/mysql_server.h"
#include "coordinator/options.h"
#include "coordinator/preflight.h"
#include "coordinator/replica/compare_daemon.h"
#include "coordinator/replica/move_daemon.h"
#include "coordinator/replica/repair_daemon.h"
#include "coordinator/retention/clean_daemon.h"
#include "coordinator/rpc/rpc_handlers.h"
#include "coordinator/txn/publish_daemon.h"
#include "coordinator/txn/sweep_daemon.h"

enum {
    COORDINATOR_TICK_MS = 50,         /* publish retries and wait timeouts */
    COORDINATOR_HTTP_GRACE_MS = 3000, /* at shutdown, for requests in flight */
    COORDINATOR_TRANSFER_MS = 1000,   /* at shutdown, for the leadership transfer */
    COORDINATOR_LINGER_MS = 300,      /* how long to keep replicating after the transfer */
    COORDINATOR_PUBLISH_RPC_MS = 10000
};

struct tablet_counts {
    uint64_t under_replicated, without_quorum, disputed;
};

struct coordinator {
    const struct coordinator_options *options;
    struct coordinator_address addresses[COORDINATORS_MAX];
    uint32_t address_count;
    const struct coordinator_address *own;
    struct connection_limits connections;
    struct memory_budget memory, sql_memory; /* see init_memory */
    struct inbound_memory client_memory;
    struct loop *loop;
    struct tls *tls;
    int lock; /* file descriptor of the data directory's lock, -1 if none */
    char raft_dir[DATA_DIR_RAFT_BYTES];

    struct dispatch dispatch;
    struct rpc_handlers handlers;
    struct rpc_server *rpc;
    struct preflight *preflight;
    struct join *join;
    bool joins;                     /* admitted to a cluster with an empty directory */
    struct coordinator_infos known; /* the members reported on admission; otherwise empty */
    uint64_t peers_seen;            /* coordinators.changes at the last peer update */
    bool use_replicated
        [COORDINATORS_MAX]; /* per entry of addresses: prefer the replicated address */
    uint64_t address_check_ms, address_warning_ms; /* when they are next due */
    struct peer_watch *peer_watch;
    struct members_daemon *members;
    struct raft_node *raft;
    struct health health;
    struct query_waits waits;
    struct query_growth growth;
    uint64_t measured_bytes, measured_steps; /* state_bytes, and growth_steps at that time */
    struct archive_store *archive_store;
    struct timeline_daemon *timeline;
    struct txn_manager *txns;
    struct txn_archiver *txn_archiver;
    struct rpc_participants *participants;
    struct publish_daemon *publisher;
    struct sweep_daemon *sweeper;
    struct compare_daemon comparer;
    struct repair_daemon *repairer;
    struct move_daemon *mover;
    struct clean_daemon *cleaner;
    struct leader_link link;
    struct frontend *frontend;
    struct guard *guard;
    struct user_sync user_sync;
    struct http_server *http;
    struct mysql_server *mysql;
    struct loop_timer *tick;
    struct loop_timer *sweep;
    struct consensus_request init; /* for CLUSTER_INIT */
    bool init_in_flight;
    struct consensus_request limits; /* for SET_LIMITS */
    bool limits_in_flight;
    struct consensus_request level; /* for RAISE_FEATURE_LEVEL */
    bool level_in_flight;
    struct feature_level_candidate level_candidate;
    uint64_t leader_seen; /* last leader logged */
    uint64_t alive_seen;  /* liveness last logged, one bit per member index */
    struct clock_watch clock_watch;
    struct tablet_counts counted, counting; /* by the last complete pass, and the current one */
    table_id count_next; /* where the current pass continues; 0 if there is none */

    bool stopping;
    unsigned stop_pending; /* pending shutdown steps: servers, leadership transfer */
    bool transferring;
    bool transferred;
    struct loop_timer *transfer_timer;
    int status;
};

/* coordinator_peers.c. Initializes the peer list from the options. */
int coordinator_peers_init(struct coordinator *coordinator, struct tg_errmsg *msg);
/* Handles configured addresses that differ from the replicated ones. Call it periodically. */
void coordinator_peers_check(struct coordinator *coordinator);
/* Updates the peer list if the replicated membership has changed. */
void coordinator_peers_refresh(struct coordinator *coordinator);
/* Starts peer polling and the membership daemon. Raft must be open. */
int coordinator_peers_open(struct coordinator *coordinator, struct tg_errmsg *msg);
/* Installs the callbacks through which Raft queries peer status. */
struct raft_node_options;
void coordinator_peers_set_callbacks(struct coordinator *coordinator,
                                     struct raft_node_options *options);
/* coordinator_watch.c: callbacks for leadership changes, applied entries and timers. */
void coordinator_watch_leadership(void *coordinator, bool leads);
void coordinator_watch_applied(void *coordinator);
void coordinator_watch_tick(void *coordinator);
void coordinator_watch_sweep(void *coordinator);

/* coordinator_metrics.c: runs on the loop before each GET /metrics, so it must not block. */
void coordinator_metrics_refresh(void *coordinator);
/* Continues the count of tablets that a refresh could not finish, if any. */
void coordinator_metrics_tick(struct coordinator *c);
/* coordinator_stop.c: starts a graceful shutdown with the given exit status. */
void coordinator_stop(struct coordinator *coordinator, int status);
void coordinator_stop_on_signal(void *coordinator);

/* The port of an address, or 0 if it is invalid. */
static inline uint16_t port_of(const char *address)
{
    char host[HOST_BYTES];
    uint16_t port = 0;

    address_split(address, host, &port, NULL);
    return port;
}

#endif
