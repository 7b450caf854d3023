/* SPDX-License-Identifier: Apache-2.0 */
/* A bounded pool of worker threads. */
#include "common/base/thread_pool.h"

#include <sched.h>

#include "common/base/check.h"
#include "common/base/cond.h"
#include "common/base/err.h"

struct worker {
    struct thread_pool *pool;
    pthread_t thread;
};

struct thread_pool {
    struct thread_pool_options options;
    pthread_mutex_t lock; /* protects everything below */
    pthread_cond_t work;  /* a job was queued, or the pool is closing */
    pthread_cond_t exited;
    struct thread_pool_job *head;
    struct thread_pool_job **tail;
    unsigned jobs; /* queued or running */
    unsigned blocked;
    unsigned threads;
    bool closing;
    /* Each exiting worker joins its predecessor and thread_pool_close joins the last one, so no
     * thread outlives the pool and at most one stack awaits release. */
    struct worker *last_exited;
};

static unsigned thread_limit(const struct thread_pool *pool)
{
    unsigned spares = pool->options.spares_max;

    return pool->options.threads_max + (pool->blocked < spares ? pool->blocked : spares);
}

static void join_worker(struct worker *worker)
{
    if (worker != NULL)
        pthread_join(worker->thread, NULL);
    free(worker);
}

/* Returns false on timeout. Called with the lock held. */
static bool wait_for_job(struct thread_pool *pool)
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

static void *worker_main(void *data)
{
    struct worker *self = data;
    struct thread_pool *pool = self->pool;

    pthread_mutex_lock(&pool->lock);
    while (pool->threads <= thread_limit(pool)) {
        struct thread_pool_job *job = pool->head;

        if (job == NULL) {
            if (pool->closing || (!wait_for_job(pool) && pool->threads > pool->options.threads_min))
                break;
            continue;
        }
        pool->head = job->next;
        if (pool->head == NULL)
            pool->tail = &pool->head;
        pthread_mutex_unlock(&pool->lock);
        job->run(job->data);
        pthread_mutex_lock(&pool->lock);
        pool->jobs--;
    }
    struct worker *previous = pool->last_exited;
    pool->last_exited = self;
    pool->threads--;
    if (pool->head != NULL)
        pthread_cond_signal(&pool->work); /* a surplus spare may have consumed the wakeup */
    pthread_cond_signal(&pool->exited);
    pthread_mutex_unlock(&pool->lock);
    join_worker(previous);
    return NULL;
}

/* Starts threads until there are `wanted`, or as many as allowed. Called with the lock held. */
static int grow(struct thread_pool *pool, unsigned wanted)
{
    while (pool->threads < wanted && pool->threads < thread_limit(pool)) {
        struct worker *worker = malloc(sizeof *worker);
        pthread_attr_t attr;

        if (worker == NULL)
            return TG_NOMEM;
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

unsigned thread_pool_cpus(void)
{
    cpu_set_t cpus;

    return sched_getaffinity(0, sizeof cpus, &cpus) == 0 ? (unsigned)CPU_COUNT(&cpus) : 1;
}

int thread_pool_open(const struct thread_pool_options *options, struct thread_pool **pool)
{
    TG_CHECK(options->threads_max > 0 && options->threads_min <= options->threads_max);
    struct thread_pool *p = calloc(1, sizeof *p);
    if (p == NULL)
        return TG_NOMEM;
    p->options = *options;
    p->tail = &p->head;
    pthread_mutex_init(&p->lock, NULL);
    cond_init(&p->work);
    cond_init(&p->exited);
    pthread_mutex_lock(&p->lock);
    int err = grow(p, options->threads_min);
    pthread_mutex_unlock(&p->lock);
    if (err != 0)
        thread_pool_close(p);
    else
        *pool = p;
    return err;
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
    TG_CHECK(pool->jobs == 0 && pool->blocked == 0);
    pthread_mutex_unlock(&pool->lock);
    join_worker(pool->last_exited);
    pthread_cond_destroy(&pool->exited);
    pthread_cond_destroy(&pool->work);
    pthread_mutex_destroy(&pool->lock);
    free(pool);
}

static int enqueue(struct thread_pool *pool, struct thread_pool_job *job, unsigned queue_max)
{
    int err = 0;

    pthread_mutex_lock(&pool->lock);
    if (pool->closing)
        err = TG_CLOSED;
    else if (pool->jobs >= (uint64_t)thread_limit(pool) + queue_max)
        err = TG_BUSY;
    else if (grow(pool, pool->jobs + 1) != 0 && (queue_max == 0 || pool->threads == 0))
        err = TG_NOMEM; /* otherwise the job can wait for an existing thread */
    if (err == 0) {
        job->next = NULL;
        *pool->tail = job;
        pool->tail = &job->next;
        pool->jobs++;
        pthread_cond_signal(&pool->work);
    }
    pthread_mutex_unlock(&pool->lock);
    return err;
}

int thread_pool_submit(struct thread_pool *pool, struct thread_pool_job *job)
{
    return enqueue(pool, job, pool->options.queue_max);
}

int thread_pool_try_run(struct thread_pool *pool, struct thread_pool_job *job)
{
    return enqueue(pool, job, 0);
}

struct thread_pool_job *thread_pool_steal(struct thread_pool *pool, void (*run)(void *data))
{
    struct thread_pool_job **link = &pool->head;

    pthread_mutex_lock(&pool->lock);
    while (*link != NULL && (*link)->run != run)
        link = &(*link)->next;
    struct thread_pool_job *job = *link;
    if (job != NULL) {
        *link = job->next;
        if (*link == NULL)
            pool->tail = link;
        pool->jobs--;
    }
    pthread_mutex_unlock(&pool->lock);
    return job;
}

void thread_pool_set_blocked(struct thread_pool *pool, bool blocked)
{
    pthread_mutex_lock(&pool->lock);
    TG_CHECK(blocked ? pool->blocked < pool->threads : pool->blocked > 0);
    pool->blocked = blocked ? pool->blocked + 1 : pool->blocked - 1;
    (void)grow(pool, pool->jobs); /* without a spare, queued jobs only wait longer */
    pthread_mutex_unlock(&pool->lock);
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
    /* Waiting jobs with fewer threads than allowed mean that the system refused to start one. */
    bool exhausted = pool->jobs > pool->threads &&
                     (pool->threads < thread_limit(pool) ||
                      pool->threads >= pool->options.threads_max + pool->options.spares_max);
    pthread_mutex_unlock(&pool->lock);
    return exhausted;
}
