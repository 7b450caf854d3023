/* SPDX-License-Identifier: Apache-2.0 */
/* What the HTTP API and the MySQL port share to run requests: the links to the leader and to the
 * participants, and the threads for SELECT. Event loop only. */
#ifndef TG_COORDINATOR_SERVE_STATEMENT_FRONTEND_H
#define TG_COORDINATOR_SERVE_STATEMENT_FRONTEND_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/random.h"
#include "common/http/http_pool.h"
#include "common/login/http_login.h"
#include "coordinator/serve/statement/backend_list.h"
#include "coordinator/serve/statement/leader_link.h"

struct frontend_options {
    struct http_login login;
    /* For statements that wait, and for SELECTs that run here; NULL for no limit. Canceled statements
     * use them after frontend_close(). */
    struct memory_budget *memory, *sql_memory;
    /* The limits of relay_pool; see http_pool_open. */
    struct memory_budget *relay_memory;
    unsigned relay_connections_max;
    bool strict_expect;              /* reject _stream_load without an Expect header */
    bool relay_all;                  /* clients cannot reach the participants */
    uint64_t call_timeout_ms;        /* deadline for a request to the leader */
    uint64_t txn_timeout_ms;         /* the same for _stream_load_2pc */
    uint64_t commit_visible_wait_ms; /* how long a commit waits for VISIBLE */
    /* Updates gauges before /metrics is rendered; may be NULL. */
    void (*refresh_metrics)(void *data);
    void *refresh_data;
};

struct frontend {
    struct leader_link *link;
    struct frontend_options options;
    struct random_source *random;
    uint64_t key_hi, key_lo; /* the latest idempotency key */
    struct backend_list backends;
    struct http_pool *relay_pool;
    /* For sql_call. */
    struct rpc_pool participants;
    struct thread_pool *sql_workers;
};

/* The link and the strings in options must outlive the frontend. */
struct frontend *frontend_open(struct leader_link *link, const struct frontend_options *options,
                               struct random_source *random);
/* Call after closing the servers and the leader link. */
void frontend_close(struct frontend *frontend);
/* This node's copy, which may be behind the leader's. */
static inline const struct state *frontend_state(const struct frontend *frontend)
{
    return consensus_state(frontend->link->dispatch->consensus);
}
/* Generates a unique, nonzero idempotency key. */
void frontend_next_key(struct frontend *frontend, uint64_t *hi, uint64_t *lo);
/* Takes the result (common/operation/result.h) from the reply to a MSG_QUERY that wanted one. The caller
 * closes it, also after an error. Unless `checks`, it must also call result_check(). `made` may be NULL. */
int frontend_take_result(const struct rpc_reply *response, bool checks, struct buf *result,
                         struct ddl_version *made, struct tg_errmsg *msg);

#endif
