/* SPDX-License-Identifier: Apache-2.0 */
#include "coordinator/serve/statement/frontend.h"

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/thread_pool.h"
#include "common/operation/result.h"

enum { PARTICIPANT_DOWN_MS = 500 };

static const struct thread_pool_options SQL_WORKERS = {
    .threads_max = 4, .queue_max = 1024, .stack_bytes = 2 << 20};

struct frontend *frontend_open(struct leader_link *link, const struct frontend_options *options,
                               struct random_source *random)
{
    struct frontend *f = tg_must_calloc(1, sizeof *f);

    /* The link has accepted the same secret. */
    TG_CHECK(rpc_pool_init(&f->participants, link->loop, link->pool.secret, NULL) == 0);
    f->sql_workers = thread_pool_open(&SQL_WORKERS, options->memory);
    f->participants.fail_fast_ms = PARTICIPANT_DOWN_MS;
    f->link = link;
    f->options = *options;
    f->random = random;
    backend_list_init(&f->backends, link);
    f->relay_pool =
        http_pool_open(link->loop, options->relay_memory, options->relay_connections_max);
    return f;
}

void frontend_close(struct frontend *frontend)
{
    if (frontend == NULL)
        return;
    http_pool_close(frontend->relay_pool);
    rpc_pool_close(&frontend->participants);
    thread_pool_close(frontend->sql_workers);
    free(frontend);
}

/* Counts from a random start, which saves a system call per request. */
void frontend_next_key(struct frontend *frontend, uint64_t *hi, uint64_t *lo)
{
    if (frontend->key_hi == 0) {
        frontend->key_hi = random_u64(frontend->random) | 1;
        frontend->key_lo = random_u64(frontend->random) >> 1;
    }
    *hi = frontend->key_hi;
    *lo = ++frontend->key_lo;
}

int frontend_take_result(const struct rpc_reply *response, bool checks, struct buf *result,
                         struct ddl_version *made, struct tg_errmsg *msg)
{
    struct msg_query_reply reply;
    int err = response->err;

    buf_init(result);
    if (err != 0)
        return tg_fail_with(msg, err, RPC_ERRMSG(response));
    err = msg_query_reply_decode(response->header, &reply);
    if (err == 0) {
        *result = reply.data;
        if (made != NULL)
            *made = reply.made;
        err = !reply.is_result ? TG_CORRUPT : checks ? result_check(buf_slice(result)) : 0;
    }
    return err == 0 ? 0
                    : tg_fail(msg, err, "the statement succeeded, but its result is unreadable: %s",
                              tg_strerror(err));
}
