/* SPDX-License-Identifier: Apache-2.0 */
/* Garbage collection of staged rowsets and tablets. */
#include "participant/storage/repair/gc.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "common/base/activity.h"
#include "common/base/check.h"
#include "common/base/hash.h"
#include "common/base/log.h"
#include "common/base/quarantine.h"
#include "common/base/thread_pool.h"
#include "participant/storage/store/rowset_drop.h"
#include "participant/storage/store/rowset_store.h"

struct drop {
    struct thread_pool_item work;
    struct gc *gc;
    bool tablet; /* whether id is a tablet or a transaction */
    uint64_t id;
    UT_hash_handle hh;
};

struct gc {
    struct store *store;
    struct tablet_set *tablets;
    struct thread_pool *pool;
    atomic_bool closing;
    atomic_uint_fast64_t dropped;
    pthread_mutex_t lock;    /* protects `pending` */
    struct drop *pending[2]; /* queued or running drops by id; indexed by drop.tablet */
};

static void do_drop(struct gc *gc, const struct drop *drop)
{
    int err = drop->tablet ? tablet_set_drop(gc->tablets, drop->id)
                           : rowset_drop_txn(gc->store, drop->id);

    if (err != 0) {
        /* It is still reported in heartbeats, so the leader will request the drop again. */
        log_warn("gc", "drop_failed %s=%lu error=%s", drop->tablet ? "tablet" : "txn", drop->id,
                 tg_err_name(err));
        return;
    }
    log_debug("gc", "dropped %s=%lu", drop->tablet ? "tablet" : "txn", drop->id);
    atomic_fetch_add(&gc->dropped, 1);
}

static void run_drop(void *data)
{
    struct drop *drop = data;
    struct gc *gc = drop->gc;
    const struct activity work = drop->tablet
                                     ? tablet_set_activity(gc->tablets, ACTIVITY_GC, drop->id)
                                     : activity_of_tablet(ACTIVITY_GC, 0, 0);

    if (!atomic_load(&gc->closing) && !quarantine_covers(&work))
        RUN_ACTIVITY(work, do_drop(gc, drop));
    pthread_mutex_lock(&gc->lock);
    HASH_DEL(gc->pending[drop->tablet], drop);
    pthread_mutex_unlock(&gc->lock);
    free(drop);
}

struct gc *gc_open(struct store *store, struct tablet_set *tablets)
{
    const struct thread_pool_options options = {
        .threads_min = 1, .threads_max = 1, .queue_max = GC_QUEUE_MAX};
    struct gc *g = tg_must_calloc(1, sizeof *g);

    g->pool = thread_pool_open(&options, THREAD_POOL_BACKGROUND);
    g->store = store;
    g->tablets = tablets;
    pthread_mutex_init(&g->lock, NULL);
    return g;
}

void gc_close(struct gc *gc)
{
    if (gc == NULL)
        return;
    atomic_store(&gc->closing, true);
    thread_pool_close(gc->pool);
    pthread_mutex_destroy(&gc->lock);
    free(gc);
}

/* Requires the lock. */
static bool is_pending(struct gc *gc, bool tablet, uint64_t id)
{
    struct drop *drop;

    HASH_FIND(hh, gc->pending[tablet], &id, sizeof id, drop);
    return drop != NULL;
}

/* Heartbeat responses repeat an id until it is gone, so duplicates are common. */
static bool enqueue(struct gc *gc, bool tablet, uint64_t id)
{
    pthread_mutex_lock(&gc->lock);
    bool queued = is_pending(gc, tablet, id);
    struct drop *drop = queued ? NULL : tg_must_malloc(sizeof *drop);
    const bool is_new = drop != NULL;
    if (is_new) {
        *drop = (struct drop){
            .work = {.run = run_drop, .data = drop}, .gc = gc, .tablet = tablet, .id = id};
        queued = thread_pool_submit(gc->pool, &drop->work) == 0;
        if (queued)
            HASH_ADD(hh, gc->pending[tablet], id, sizeof id, drop);
        else
            free(drop);
    }
    pthread_mutex_unlock(&gc->lock);
    if (is_new && queued && !tablet) /* now, since earlier drops wait for the writers */
        rowset_store_cancel(gc->store, id);
    return queued;
}

bool gc_drop_txn(struct gc *gc, txn_id txn)
{
    return enqueue(gc, false, txn);
}

bool gc_drop_tablet(struct gc *gc, tablet_id tablet)
{
    return enqueue(gc, true, tablet);
}

bool gc_is_dropping_tablet(struct gc *gc, tablet_id tablet)
{
    pthread_mutex_lock(&gc->lock);
    bool pending = is_pending(gc, true, tablet);
    pthread_mutex_unlock(&gc->lock);
    return pending;
}

uint64_t gc_dropped(const struct gc *gc)
{
    return atomic_load(&gc->dropped);
}
