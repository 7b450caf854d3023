/* SPDX-License-Identifier: Apache-2.0 */
/* Routes requests, from RPC or from this node's HTTP API, to their handlers. Runs on the event
 * loop.
 * A follower serves MSG_STATUS, reads with consistency=local and reads of published history. It
 * fails everything else with TG_NOT_LEADER. */
#ifndef TG_COORDINATOR_SERVE_RPC_DISPATCH_H
#define TG_COORDINATOR_SERVE_RPC_DISPATCH_H

#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/clock.h"
#include "common/proto/msg_admin.h"
#include "coordinator/consensus/consensus.h"
#include "coordinator/leader/archive/archive_store.h"
#include "coordinator/leader/daemon/quarantine_source.h"
#include "coordinator/leader/health/health.h"
#include "coordinator/leader/job/job_daemon.h"
#include "coordinator/leader/membership/members_call.h"
#include "coordinator/leader/replica/repair_daemon.h"
#include "coordinator/leader/txn/publish_daemon.h"
#include "coordinator/leader/txn/txn_manager.h"
#include "coordinator/serve/ops/op.h"

/* A coordinator's addresses, from the configuration or the replicated state. */
struct dispatch_peer {
    uint64_t id;
    char rpc[ADDRESS_BYTES];
    char http[ADDRESS_BYTES];
};
enum { DISPATCH_PEERS_MAX = 2 * COORDINATORS_MAX };

enum { DISPATCH_POINTS = 16, DISPATCH_POINT_BYTES = 4096 };

/* The encoded read point of a table's latest version. It is valid until the next command is applied. */
struct dispatch_point {
    table_id table; /* 0 if unused */
    uint64_t seq;   /* of the state */
    size_t len;
    uint8_t bytes[DISPATCH_POINT_BYTES];
};

struct dispatch {
    struct consensus *consensus;
    struct txn_manager *txns;
    struct health *health;
    struct clock *clock;
    struct archive_store *archive;
    struct time_fetcher times;
    struct network *network;
    struct op_waits *waits;
    bool has_tls;
    struct memory_budget *memory; /* this and the next two may be NULL; see struct op_context */
    struct op_workers *workers;
    struct op_growth *growth;
    struct daemon *publisher;
    struct daemon *prober;         /* may be NULL */
    struct daemon *jobs;           /* may be NULL */
    struct daemon *repairs;        /* NULL disables MSG_DECLARE_LOST */
    struct members_calls *members; /* NULL disables MSG_COORDINATOR */
    bool is_stopping;              /* it has received SIGTERM, so it should not lead */
    bool is_cut_off;               /* from a leader that another follower reaches */
    bool in_cluster;               /* the data directory belongs to a cluster */
    enum status_disk disk;         /* free space on the local disk */
    uint64_t disk_free_bytes;
    struct activity_report activities;
    struct quarantine_source *quarantine; /* may be NULL */
    uint32_t alarms;                      /* see common/base/alarms.h */
    struct status_source *status;         /* NULL disables the status */
    uint64_t self;
    struct coordinator_info own;
    uint64_t bootstrap_id;       /* see struct member_list */
    uint64_t changelog_keep_ms;  /* see struct daemon_options */
    uint32_t recycle_bin_keep_s; /* likewise */
    uint32_t feature_level;      /* the highest to which this node lets the cluster rise */
    uint16_t mysql_port;         /* 0 if it is not open */
    char zone[NAME_BYTES];       /* of this node; "" if none is set */
    const struct peer_table *peer_status;
    uint32_t peer_count;
    struct dispatch_peer peers[DISPATCH_PEERS_MAX];
    struct dispatch_point points[DISPATCH_POINTS]; /* by table id; they start zeroed */
};

/* Called exactly once, possibly before dispatch_call returns. The error message and the reply
 * header are valid only during the call. */
typedef void dispatch_done(void *data, int err, const struct tg_errmsg *msg, struct slice header);

void dispatch_call(struct dispatch *dispatch, uint16_t type, struct slice header,
                   dispatch_done *done, void *data);
/* Returns NULL for an unknown coordinator. */
const struct dispatch_peer *dispatch_peer_find(const struct dispatch *dispatch, uint64_t id);
/* Lists the backends from local state. A follower gets no heartbeats and reports all as alive. */
void dispatch_list_backends(const struct dispatch *dispatch, struct msg_backends_reply *backends);

/* The list for quarantine_check. */
static inline const struct quarantine *dispatch_quarantine(const struct dispatch *dispatch)
{
    return dispatch->quarantine != NULL ? &dispatch->quarantine->list : NULL;
}

#endif
