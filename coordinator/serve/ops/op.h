/* SPDX-License-Identifier: Apache-2.0 */
/* Executes MSG_QUERY on the leader, on the event loop. Changes go through the Raft log and reads
 * wait for a barrier, so results are linearizable.
 *
 * The loop parses a statement only as far as the name of its object, and checks the user's privilege
 * on that. Workers parse the rest and bind it to copies of what it needs from the state. */
#ifndef TG_COORDINATOR_SERVE_OPS_OP_H
#define TG_COORDINATOR_SERVE_OPS_OP_H

#include "common/base/buf.h"
#include "common/base/clock.h"
#include "common/base/quarantine.h"
#include "common/proto/msg_admin.h"
#include "common/proto/msg_query.h"
#include "coordinator/consensus/consensus.h"
#include "coordinator/leader/archive/archive_store.h"
#include "coordinator/leader/archive/time_fetcher.h"
#include "coordinator/leader/health/health.h"
#include "coordinator/leader/health/peer_status.h"
#include "coordinator/leader/link/network.h"
#include "coordinator/serve/ops/op_waits.h"
#include "coordinator/serve/ops/op_workers.h"

/* Of audit events that wait for the archive. Above it, only administrators can make changes. */
enum { AUDIT_BACKLOG_BYTES_MAX = 16 * 1024 * 1024 };

/* Limits the statements in flight that can grow the state by STATE_GROWTH_MAX, so that together they
 * do not carry it far beyond state_memory_max. One is always allowed; others fail with TG_BUSY. */
struct op_growth {
    uint64_t allowed; /* set by the owner */
    uint64_t in_flight;
};

struct status_source;

struct op_context {
    struct consensus *consensus;
    const struct health *health;
    struct clock *clock;
    struct archive_store *archive;
    struct time_fetcher *times;   /* may be NULL while no times are archived */
    struct network *network;      /* if NULL, reverts fail */
    struct op_waits *waits;       /* if NULL, a change responds once it is in the log */
    struct op_workers *workers;   /* if NULL, their work is done on the calling thread */
    struct memory_budget *memory; /* for what calls hold; may be NULL */
    bool has_tls;
    struct op_growth *growth; /* may be NULL */
    uint64_t self;            /* this coordinator's id */
    uint32_t recycle_bin_keep_s;
    uint16_t mysql_port;
    const struct daemon *repairs, *publisher; /* if NULL, op_declare_lost fails */
    const struct peer_table *peers;           /* may be NULL */
    struct daemon *const *jobs;               /* may be NULL, and *jobs becomes NULL at shutdown */
    struct status_source *status;             /* if NULL, QUERY_STATUS fails */
    const struct quarantine *quarantine;      /* may be NULL */
};

/* Called exactly once, possibly before op_run returns. On success, header is an encoded
 * msg_query_reply, valid only during the call. A statement retried with the same idempotency key is
 * applied once. */
typedef void op_done(void *data, int err, const struct tg_errmsg *msg, struct slice header);

/* Copies the message and the context. What the context points to must outlive the query. */
void op_run(const struct op_context *context, const struct msg_query *message, op_done *done,
            void *data);
/* The same for the messages of two RPC_OPERATIONs. */
void op_node_admin(const struct op_context *context, const struct msg_node_admin *message,
                   op_done *done, void *data);
void op_declare_lost(const struct op_context *context, const struct msg_declare_lost *message,
                     op_done *done, void *data);

struct op_args; /* the simulator cannot include its header beside those of a participant */

/* Sets the parameters that are not set yet from a query string, and checks them all. Returns 0 or
 * TG_INVALID. */
int op_bind_url(struct op_args *args, const char *query_string, struct tg_errmsg *msg);

#endif
