/* SPDX-License-Identifier: Apache-2.0 */
/* The participant's RPC handlers. Coordinators send publish, clone, archive, task, SQL and load history
 * requests; other participants send replication, read and clone data requests. */
#ifndef TG_PARTICIPANT_API_RPC_HANDLERS_H
#define TG_PARTICIPANT_API_RPC_HANDLERS_H

#include "common/base/clock.h"
#include "common/net/loop.h"
#include "common/rpc/rpc.h"
#include "participant/link/node_identity.h"
#include "participant/read/tablet_reader.h"
#include "participant/sql/archive_calls.h"
#include "participant/sql/sql_service.h"
#include "participant/storage/repair/clone_source.h"
#include "participant/storage/repair/cloner.h"
#include "participant/storage/repair/gc.h"
#include "participant/storage/store/store.h"
#include "participant/storage/tablet/tablet_set.h"
#include "participant/task/task_service.h"

struct rpc_handlers {
    struct loop *loop;
    struct clock *clock;
    struct store *store;
    const struct peer_monitor *monitor; /* may be NULL */
    struct tablet_set *tablets;
    struct tablet_reader_pool *readers; /* NULL during shutdown; requests get TG_CLOSED */
    struct cloner *cloner;              /* likewise */
    struct clone_source *source;        /* likewise */
    struct gc *gc;
    struct leader_client *leader;
    struct load_context *loads;
    struct read_service *reads;
    struct sql_service *sql;
    struct process_list *processes;
    struct task_service *tasks;
    atomic_bool stopping; /* set before loads, reads, sql and tasks are closed */
    const struct node_identity *identity;
};

/* An rpc_handler: ctx is a struct rpc_handlers. */
void rpc_handlers_dispatch(void *ctx, struct rpc_request *request);

#endif
