/* SPDX-License-Identifier: Apache-2.0 */
/* A bounded pool of worker threads. */
#include "common/base/thread_pool.h"

#include <unistd.h>
#include <utlist.h>

#include "common/base/check.h"
#include "common/base/cond.h"
#include "common/base/err.h"
#include "common/base/fair_share.h"

struct worker {
    struct thread_pool *pool;
    pthread_t thread;
};

/* Exists while the user has work items. */
struct thread_pool_user {
    uint64_t id;
    unsigned items; /* queued or running */
    unsigned running;
    struct thread_pool_user *next;
};

struct thread_pool {
    struct thread_pool_options options;
    struct memory_budget *memory;
    pthread_mutex_t lock; /* protects everything below */
    pthread_cond_t work;  /* a work item was queued, or the pool is closing */
    pthread_cond_t exited;
    struct thread_pool_item *head;
    struct thread_pool_item **tail;
    unsigned items; /* queued or running */
    unsigned running;
    struct thread_pool_user *users; /* those other than user 0 */
    struct thread_pool_user nobody;
    unsigned blocked;
    unsigned sleeping;
    unsigned threads;
    bool closing;
    /* Each exiting worker joins its predecessor and thread_pool_close joins the last one, so no
     * thread outlives the pool and at most one stack awaits release. */
    struct worker *last_exited;
};

static _Thread_local struct thread_pool *own_pool; /* of a worker */

static unsigned thread_limit(const struct thread_pool *pool)
{
    const unsigned spares = pool->options.spares_max, waiting = pool->blocked + pool->sleeping;

    return pool->options.threads_max + (waiting < spares ? waiting : spares);
}

/* The next five functions are called with the lock held. */

static struct thread_pool_user *open_user(struct thread_pool *pool, uint64_t id)
{
    struct thread_pool_user *user = &pool->nobody;

    if (id != 0)
        LL_SEARCH_SCALAR(pool->users, user, id, id);
    if (user == NULL) {
        user = tg_must_calloc(1, sizeof *user);
        user->id = id;
        LL_PREPEND(pool->users, user);
    }
    return user;
}

static void close_user_if_idle(struct thread_pool *pool, struct thread_pool_user *user)
{
    if (user == &pool->nobody || user->items > 0)
        return;
    LL_DELETE(pool->users, user);
    free(user);
}

static void forget_item(struct thread_pool *pool, struct thread_pool_user *user)
{
    pool->items--;
    user->items--;
    close_user_if_idle(pool, user);
}

/* Returns the link to the work item that is to run next, or NULL if none may start now. */
static struct thread_pool_item **next_item(struct thread_pool *pool)
{
    struct thread_pool_item **best = &pool->head;

    if (*best == NULL)
        return NULL;
    if ((*best)->owner->items < pool->items)
        for (struct thread_pool_item **link = best; *link != NULL && (*best)->owner->running > 0;
             link = &(*link)->next)
            if ((*link)->owner->running < (*best)->owner->running)
                best = link;
    return fair_share_available(thread_limit(pool), pool->running, (*best)->owner->running) > 0
               ? best
               : NULL;
}

static struct thread_pool_item *unlink_item(struct thread_pool *pool,
                                            struct thread_pool_item **link)
{
    struct thread_pool_item *item = *link;

    *link = item->next;
    if (*link == NULL)
        pool->tail = link;
    return item;
}

static void join_worker(struct worker *worker)
{
    if (worker != NULL)
        pthread_join(worker->thread, NULL);
    free(worker);
}

/* Returns false on timeout. Called with the lock held. */
static bool wait_for_item(struct thread_pool *pool)
{
    uint64_t timeout_ms = THREAD_POOL_IDLE_MS;
    int rc = 0;

    if (pool->options.on_idle != NULL) {
        pthread_mutex_unlock(&pool->lock);
        timeout_ms = pool->options.on_idle(pool->options.data);
        pthread_mutex_lock(&pool->lock);
    }
    struct timespec deadline = cond_deadline(timeout_ms);
    while (pool->head == NULL && !pool->closing && rc == 0)
        rc = pthread_cond_timedwait(&pool->work, &pool->lock, &deadline);
    return pool->head != NULL;
}

static int grow(struct thread_pool *pool, unsigned wanted);

static void run_in_account(const struct thread_pool *pool, const struct thread_pool_item *item)
{
    const struct memory_account_options options = {
        .budget = pool->memory, .user = item->user, .guaranteed_bytes = SIZE_MAX};
    struct memory_account *own = item->account == NULL ? memory_account_open(&options) : NULL;

    RUN_ACTIVITY(item->activity,
                 memory_account_run(own != NULL ? own : item->account, item->run, item->data));
    memory_account_close(own);
}

/* Releases the lock meanwhile. */
static void run_item(struct thread_pool *pool, struct thread_pool_item *item)
{
    struct thread_pool_user *user = item->owner;

    pool->running++;
    user->running++;
    if (pool->users != NULL)
        (void)grow(pool, 0); /* the next work item may be entitled to the reserve */
    pthread_mutex_unlock(&pool->lock);
    run_in_account(pool, item);
    pthread_mutex_lock(&pool->lock);
    pool->running--;
    user->running--;
    forget_item(pool, user);
}

static void *worker_main(void *data)
{
    struct worker *self = data;
    struct thread_pool *pool = own_pool = self->pool;
    struct activity_scope idle = {0}; /* hides the activity of the thread that started this one */

    activity_enter(&idle, false);
    pthread_mutex_lock(&pool->lock);
    for (;;) {
        struct thread_pool_item **link = next_item(pool);

        if (link != NULL)
            run_item(pool, unlink_item(pool, link));
        else if (pool->threads > thread_limit(pool) || pool->closing ||
                 (!wait_for_item(pool) && pool->threads > pool->options.threads_min))
            break;
    }
    struct worker *previous = pool->last_exited;
    pool->last_exited = self;
    pool->threads--;
    if (pool->head != NULL)
        pthread_cond_signal(&pool->work); /* a surplus spare may have consumed the wakeup */
    pthread_cond_signal(&pool->exited);
    pthread_mutex_unlock(&pool->lock);
    join_worker(previous);
    activity_leave(&idle);
    return NULL;
}

/* Starts threads until there are `wanted`, or as many as allowed, and then one for a work item that may use
 * the reserve. Called with the lock held. */
static int grow(struct thread_pool *pool, unsigned wanted)
{
    while ((pool->threads < wanted && pool->threads < thread_limit(pool)) ||
           (pool->threads == pool->running && next_item(pool) != NULL)) {
        struct worker *worker = tg_must_malloc(sizeof *worker);
        pthread_attr_t attr;

        worker->pool = pool;
        pthread_attr_init(&attr);
        if (pool->options.stack_bytes != 0)
            pthread_attr_setstacksize(&attr, pool->options.stack_bytes);
        int rc = pthread_create(&worker->thread, &attr, worker_main, worker);
        pthread_attr_destroy(&attr);
        if (rc != 0) {
            free(worker);
            return TG_NOMEM;
        }
        pool->threads++;
    }
    return 0;
}

struct thread_pool *thread_pool_open(const struct thread_pool_options *options,
                                     struct memory_budget *memory)
{
    TG_CHECK(options->threads_max > 0 && options->threads_min <= options->threads_max);
    struct thread_pool *p = tg_must_calloc(1, sizeof *p);
    p->options = *options;
    p->memory = memory;
    p->tail = &p->head;
    pthread_mutex_init(&p->lock, NULL);
    cond_init(&p->work);
    cond_init(&p->exited);
    pthread_mutex_lock(&p->lock);
    TG_CHECK_MEMORY(grow(p, options->threads_min) == 0);
    pthread_mutex_unlock(&p->lock);
    return p;
}

void thread_pool_close(struct thread_pool *pool)
{
    if (pool == NULL)
        return;
    pthread_mutex_lock(&pool->lock);
    pool->closing = true;
    pthread_cond_broadcast(&pool->work);
    while (pool->threads > 0)
        pthread_cond_wait(&pool->exited, &pool->lock);
    TG_CHECK(pool->items == 0 && pool->blocked == 0);
    pthread_mutex_unlock(&pool->lock);
    join_worker(pool->last_exited);
    pthread_cond_destroy(&pool->exited);
    pthread_cond_destroy(&pool->work);
    pthread_mutex_destroy(&pool->lock);
    free(pool);
}

static bool can_queue(const struct thread_pool *pool, const struct thread_pool_user *user,
                      unsigned queue_max)
{
    const uint64_t limit = (uint64_t)thread_limit(pool) + queue_max;

    return queue_max == 0 ? pool->items < limit
                          : fair_share_available(limit, pool->items, user->items) > 0;
}

static int enqueue(struct thread_pool *pool, struct thread_pool_item *item, unsigned queue_max)
{
    int err = 0;

    pthread_mutex_lock(&pool->lock);
    struct thread_pool_user *user = open_user(pool, item->user);
    if (pool->closing)
        err = TG_CLOSED;
    else if (!can_queue(pool, user, queue_max))
        err = TG_BUSY;
    else if (grow(pool, pool->items + 1) != 0 && (queue_max == 0 || pool->threads == 0))
        err = TG_NOMEM; /* otherwise the work item can wait for an existing thread */
    if (err == 0) {
        item->owner = user;
        item->next = NULL;
        *pool->tail = item;
        pool->tail = &item->next;
        pool->items++;
        if (++user->items < pool->items)
            (void)grow(pool, 0); /* it may be entitled to the reserve */
        pthread_cond_signal(&pool->work);
    } else {
        close_user_if_idle(pool, user);
    }
    pthread_mutex_unlock(&pool->lock);
    return err;
}

int thread_pool_submit(struct thread_pool *pool, struct thread_pool_item *item)
{
    return enqueue(pool, item, pool->options.queue_max);
}

int thread_pool_try_run(struct thread_pool *pool, struct thread_pool_item *item)
{
    return enqueue(pool, item, 0);
}

struct thread_pool_item *thread_pool_steal(struct thread_pool *pool, thread_pool_match *matches,
                                           const void *arg)
{
    struct thread_pool_item **link = &pool->head;

    pthread_mutex_lock(&pool->lock);
    while (*link != NULL && !matches(*link, arg))
        link = &(*link)->next;
    struct thread_pool_item *item = *link;
    if (item != NULL)
        forget_item(pool, unlink_item(pool, link)->owner);
    pthread_mutex_unlock(&pool->lock);
    return item;
}

static bool is_item(const struct thread_pool_item *item, const void *wanted)
{
    return item == wanted;
}

bool thread_pool_withdraw(struct thread_pool *pool, struct thread_pool_item *item)
{
    return thread_pool_steal(pool, is_item, item) != NULL;
}

void thread_pool_set_blocked(struct thread_pool *pool, bool blocked)
{
    pthread_mutex_lock(&pool->lock);
    TG_CHECK(blocked ? pool->blocked < pool->threads : pool->blocked > 0);
    pool->blocked = blocked ? pool->blocked + 1 : pool->blocked - 1;
    (void)grow(pool, pool->items); /* without a spare, queued work items only wait longer */
    pthread_mutex_unlock(&pool->lock);
}

static void set_sleeping(struct thread_pool *pool, bool sleeping)
{
    if (pool == NULL)
        return;
    pthread_mutex_lock(&pool->lock);
    pool->sleeping = sleeping ? pool->sleeping + 1 : pool->sleeping - 1;
    (void)grow(pool, pool->items);
    pthread_mutex_unlock(&pool->lock);
}

bool thread_pool_sleep(unsigned ms)
{
    set_sleeping(own_pool, true);
    usleep(ms * 1000);
    const bool exhausted = own_pool != NULL && thread_pool_is_exhausted(own_pool);
    set_sleeping(own_pool, false);
    return exhausted;
}

unsigned thread_pool_threads(struct thread_pool *pool)
{
    pthread_mutex_lock(&pool->lock);
    const unsigned threads = pool->threads;
    pthread_mutex_unlock(&pool->lock);
    return threads;
}

bool thread_pool_is_exhausted(struct thread_pool *pool)
{
    pthread_mutex_lock(&pool->lock);
    /* Waiting work items with fewer threads than allowed mean that the system refused to start one. */
    bool exhausted = pool->items > pool->threads &&
                     (pool->threads < thread_limit(pool) ||
                      pool->threads >= pool->options.threads_max + pool->options.spares_max);
    pthread_mutex_unlock(&pool->lock);
    return exhausted;
}
