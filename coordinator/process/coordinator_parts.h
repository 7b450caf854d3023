/* SPDX-License-Identifier: Apache-2.0 */
/* The process around the coordinator's core, shared by the files of this directory. */
#ifndef TG_COORDINATOR_PROCESS_COORDINATOR_PARTS_H
#define TG_COORDINATOR_PROCESS_COORDINATOR_PARTS_H

#include "common/base/alarms.h"
#include "common/http/http_probes.h"
#include "common/login/user_sync.h"
#include "common/net/fd_limit.h"
#include "common/net/watchdog.h"
#include "coordinator/consensus/raft_node.h"
#include "coordinator/core/core.h"
#include "coordinator/leader/archive/rpc_archive.h"
#include "coordinator/leader/link/rpc_network.h"
#include "coordinator/process/data_dir.h"
#include "coordinator/process/discovery.h"
#include "coordinator/process/options.h"
#include "coordinator/serve/api/api.h"
#include "coordinator/serve/mysql/mysql_server.h"
#include "coordinator/serve/rpc/rpc_handlers.h"

enum {
    COORDINATOR_HTTP_GRACE_MS = 3000, /* at shutdown, for requests in flight */
    COORDINATOR_TRANSFER_MS = 1000,   /* at shutdown, for the leadership transfer */
    COORDINATOR_LINGER_MS = 300       /* how long to keep replicating after the transfer */
};

struct tablet_counts {
    uint64_t under_replicated, without_quorum, disputed, changing, needing_one_zone;
};

enum { RAFT_SECRET_BYTES = OPTION_TEXT_BYTES + 20 };

struct coordinator {
    const struct coordinator_options *options;
    const struct coordinator_info *own;
    struct connection_limits connections;
    struct memory_budget memory, sql_memory, op_memory; /* see init_memory */
    struct inbound_memory client_memory;
    struct loop *loop;
    struct tls *tls;
    int lock; /* file descriptor of the data directory's lock, -1 if none */
    char raft_dir[DATA_DIR_RAFT_BYTES];

    struct coordinator_core core;
    struct rpc_handlers handlers;
    struct rpc_server *rpc;
    struct discovery *discovery;
    uint64_t id;                /* 0 until it has one */
    struct member_list members; /* as stored, or as reported on admission; may be empty */
    bool joins;                 /* admitted to a cluster with an empty directory */
    bool bootstraps;            /* an initial member with an empty directory */
    bool retires_log;           /* it was removed, and its next start asks for a new id */
    char raft_secret[RAFT_SECRET_BYTES], second_raft_secret[RAFT_SECRET_BYTES];
    struct raft_node *raft;
    struct rpc_network network;
    struct rpc_archive_link archive_link;
    struct archive_store *archive_store;
    struct leader_link link;
    struct frontend *frontend;
    struct guard *guard;
    struct user_sync user_sync;
    struct http_probes probes;
    struct readiness readiness;
    struct watchdog *watchdog;
    struct mysql_server *mysql;
    struct loop_timer *tick;
    struct tablet_counts counted, counting; /* by the last complete pass, and the current one */
    table_id count_next; /* where the current pass continues; 0 if there is none */
    struct alarm_history alarm_history;
    uint64_t alarms_due_ms;
    const struct crash_history *crashes;

    bool stopping;
    unsigned stop_pending; /* pending shutdown steps: servers, leadership transfer */
    bool transferring;
    bool transferred;
    uint64_t transfer_due_ms; /* of the next attempt during the drain */
    struct loop_timer *transfer_timer;
    int status;
};

/* coordinator_id.c: sets id, members and handlers.initial_members from the locked directory. */
int coordinator_id_load(struct coordinator *c, bool has_log, struct tg_errmsg *msg);
/* Records the result of a discovery. Call it before Raft is opened. */
int coordinator_id_claim(struct coordinator *c, uint64_t id, const struct member_list *members,
                         struct tg_errmsg *msg);
/* Stores the members and deletes the nonce. Call it after Raft is opened, and before it starts. */
int coordinator_id_finish(struct coordinator *c, struct tg_errmsg *msg);
/* Stores a changed list of members. A failure is only logged. */
void coordinator_id_save_members(struct coordinator *c, const struct coordinator_infos *members);
/* coordinator_metrics.c: runs on the loop before each GET /metrics, so it must not block. */
void coordinator_metrics_refresh(void *coordinator);
/* Updates the alarms, and continues the count of tablets that a refresh could not finish, if any. */
void coordinator_metrics_tick(struct coordinator *c);
/* coordinator_stop.c: sets the callbacks of `probes`. */
void coordinator_init_probes(struct coordinator *coordinator);
/* Call on every tick, so that readiness does not depend on how often it is asked for. */
void coordinator_check_readiness(struct coordinator *coordinator);
/* Starts a shutdown without a drain, with the given exit status. */
void coordinator_stop(struct coordinator *coordinator, int status);
void coordinator_stop_on_signal(void *coordinator);

#endif
