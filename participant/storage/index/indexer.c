/* SPDX-License-Identifier: Apache-2.0 */
/* Visits the tablets that have an index plan in turn. */
#include "participant/storage/index/indexer.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/activity.h"
#include "common/base/check.h"
#include "common/base/hash.h"
#include "common/base/log.h"
#include "common/base/metrics.h"
#include "common/base/quarantine.h"
#include "common/base/thread_pool.h"
#include "participant/storage/index/index_build.h"

enum { POLL_MS = 500, SWEEP_MS = 2000, RETRY_MAX_MS = 30000 };

/* Shared by all tablets that were sent the same bytes. */
struct shared_plan {
    struct digest digest;
    struct index_plan plan;
    uint32_t refs;
    UT_hash_handle hh;
};

struct indexed_tablet {
    tablet_id id;
    struct shared_plan *plan;
    uint64_t layout; /* see index_build_tablet; 0 until the plan is carried out */
    uint64_t backoff_ms, retry_at_ms;
    struct work_totals work;
    UT_hash_handle hh;
};

struct indexer {
    struct index_build build;
    struct clock *clock;
    struct thread_pool *pool;
    atomic_bool stop;
    atomic_uint_fast64_t failures;
    uint64_t sweep_at_ms; /* worker only */
    pthread_mutex_t lock; /* protects everything below; only the worker removes tablets */
    struct indexed_tablet *tablets;
    struct shared_plan *plans;
};

/* Returns a new reference, or NULL on error. */
static struct shared_plan *acquire_plan(struct indexer *x, struct slice bytes)
{
    struct digest digest = digest_of(bytes.data, bytes.len);
    struct shared_plan *shared;

    HASH_FIND(hh, x->plans, &digest, sizeof digest, shared);
    if (shared == NULL) {
        shared = tg_must_calloc(1, sizeof *shared);
        if (record_decode(index_plan_record, bytes, &shared->plan) != 0) {
            free(shared);
            return NULL;
        }
        shared->digest = digest;
        HASH_ADD(hh, x->plans, digest, sizeof digest, shared);
    }
    shared->refs++;
    return shared;
}

static void release_plan(struct indexer *x, struct shared_plan *shared)
{
    if (shared == NULL || --shared->refs > 0)
        return;
    HASH_DEL(x->plans, shared);
    record_close(index_plan_record, &shared->plan);
    free(shared);
}

static struct indexed_tablet *find(struct indexer *x, tablet_id id)
{
    struct indexed_tablet *tablet;

    HASH_FIND(hh, x->tablets, &id, sizeof id, tablet);
    return tablet;
}

static void forget(struct indexer *x, struct indexed_tablet *tablet)
{
    HASH_DEL(x->tablets, tablet);
    release_plan(x, tablet->plan);
    free(tablet);
}

/* Releases the lock while it works. */
static void visit(struct indexer *x, struct indexed_tablet *tablet, const struct activity *work)
{
    struct shared_plan *shared = tablet->plan;
    uint64_t layout = tablet->layout;
    uint64_t bytes_before = atomic_load(&x->build.written_bytes); /* only this thread adds to it */
    struct tg_errmsg msg = {0};

    shared->refs++;
    pthread_mutex_unlock(&x->lock);
    int err;
    RUN_ACTIVITY(*work,
                 err = index_build_tablet(&x->build, tablet->id, &shared->plan, &layout, &msg));
    if (err != 0 && err != TG_CANCELED) {
        atomic_fetch_add(&x->failures, 1);
        log_warn("index", "build_failed tablet=%lu error=%s reason=%s", tablet->id,
                 tg_err_name(err), log_quote(msg.text));
    }
    if (err == TG_CORRUPT)
        tablet_set_suspect(x->build.tablets, tablet->id);
    uint64_t bytes = atomic_load(&x->build.written_bytes) - bytes_before;
    pthread_mutex_lock(&x->lock);
    tablet->work.items += bytes > 0;
    tablet->work.bytes_out += bytes;
    if (tablet->plan == shared) {
        tablet->layout = layout;
        tablet->backoff_ms = err != 0 ? MIN(2 * tablet->backoff_ms + POLL_MS, RETRY_MAX_MS) : 0;
        tablet->retry_at_ms = clock_monotonic_ms(x->clock) + tablet->backoff_ms;
    }
    release_plan(x, shared);
}

static uint64_t run_round(void *data)
{
    struct indexer *x = data;
    uint64_t now_ms = clock_monotonic_ms(x->clock);

    if (now_ms >= x->sweep_at_ms) {
        x->sweep_at_ms = now_ms + SWEEP_MS;
        atomic_fetch_add(&x->failures, index_build_sweep(&x->build) != 0);
    }
    pthread_mutex_lock(&x->lock);
    for (struct indexed_tablet *tablet = x->tablets, *next;
         tablet != NULL && !atomic_load(&x->stop); tablet = next) {
        const struct activity work =
            tablet_set_activity(x->build.tablets, ACTIVITY_INDEX, tablet->id);

        if (now_ms >= tablet->retry_at_ms && !quarantine_covers(&work))
            visit(x, tablet, &work);
        next = tablet->hh.next;
        if (tablet_set_last(x->build.tablets, tablet->id) == 0)
            forget(x, tablet);
    }
    pthread_mutex_unlock(&x->lock);
    return POLL_MS;
}

struct indexer *indexer_open(struct store *store, struct tablet_set *tablets, struct clock *clock)
{
    struct indexer *x = tg_must_calloc(1, sizeof *x);

    x->build.store = store;
    x->build.tablets = tablets;
    x->build.stop = &x->stop;
    x->clock = clock;
    pthread_mutex_init(&x->lock, NULL);
    const struct thread_pool_options options = {
        .threads_min = 1, .threads_max = 1, .on_idle = run_round, .data = x};
    x->pool = thread_pool_open(&options, THREAD_POOL_BACKGROUND);
    return x;
}

void indexer_close(struct indexer *x)
{
    if (x == NULL)
        return;
    atomic_store(&x->stop, true);
    thread_pool_close(x->pool);
    while (x->tablets != NULL)
        forget(x, x->tablets);
    pthread_mutex_destroy(&x->lock);
    free(x);
}

void indexer_report(struct indexer *x, struct msg_heartbeat *heartbeat)
{
    pthread_mutex_lock(&x->lock);
    for (uint32_t i = 0; i < heartbeat->report_count; i++) {
        struct replica_report *report = &heartbeat->reports[i];
        const struct indexed_tablet *tablet = find(x, report->tablet);

        if (tablet != NULL)
            report->indexing = tablet->work;
        if (tablet != NULL && tablet->layout != 0) {
            report->index_action = tablet->plan->plan.indexes.changed_us;
            report->index_schema = tablet->plan->plan.schema.id;
        } else if (tablet_set_last(x->build.tablets, report->tablet) == 0) {
            report->index_action = UINT64_MAX; /* nothing to index */
        }
    }
    pthread_mutex_unlock(&x->lock);
}

/* An order that is lost for lack of memory, or replaced by an older one, is repeated. */
static void accept_order(struct indexer *x, const struct replica_order *order)
{
    struct shared_plan *shared = acquire_plan(x, buf_slice(&order->index_plan));
    struct indexed_tablet *tablet = find(x, order->tablet);

    if (shared == NULL)
        return;
    if (tablet == NULL) {
        tablet = tg_must_calloc(1, sizeof *tablet);
        tablet->id = order->tablet;
        HASH_ADD(hh, x->tablets, id, sizeof tablet->id, tablet);
    }
    if (tablet->plan == shared) {
        release_plan(x, shared);
        return;
    }
    release_plan(x, tablet->plan);
    tablet->plan = shared;
    tablet->layout = tablet->retry_at_ms = 0;
}

void indexer_on_heartbeat_response(struct indexer *x, const struct msg_heartbeat_reply *response)
{
    pthread_mutex_lock(&x->lock);
    for (uint32_t i = 0; i < response->order_count; i++)
        if (response->orders[i].index_plan.len > 0)
            accept_order(x, &response->orders[i]);
    pthread_mutex_unlock(&x->lock);
}

void indexer_refresh_metrics(struct indexer *x)
{
    metrics_set_counter("tidegate_index_blocks_total", "block summaries written",
                        atomic_load(&x->build.written_blocks));
    metrics_set_counter("tidegate_index_written_bytes_total", "bytes of block summaries written",
                        atomic_load(&x->build.written_bytes));
    metrics_set_counter("tidegate_index_failures_total", "failed updates of a replica's indexes",
                        atomic_load(&x->failures));
}
