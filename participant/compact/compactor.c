/* SPDX-License-Identifier: Apache-2.0 */
/* Two workers visit the active tablets in turn and run at most one job per visit. A tablet is active
 * from a change until it is idle and neither worker has anything left to do. */
#include "participant/compact/compactor.h"

#include <pthread.h>
#include <stdlib.h>

#include "common/base/hash.h"
#include "common/base/log.h"
#include "common/base/thread_pool.h"
#include "participant/compact/compaction.h"

enum {
    POLL_MS = 50, /* also batches the flushes of a very busy tablet */
    FLUSH_MEMORY_BYTES = 64 * 1024 * 1024,
    RETRY_MIN_MS = 500,
    RETRY_MAX_MS = 30000,
    IDLE_FLUSH_ROWSETS = 4 /* a shorter tail is cheap to read and not worth a copy */
};

enum job_kind { JOB_FLUSH, JOB_MERGE, JOB_KINDS };

struct active_tablet {
    tablet_id id;
    uint64_t changed_ms;
    bool flushed; /* idle, with no flush due or running; only then may it be removed */
    uint64_t backoff_ms[JOB_KINDS]; /* 0 unless the last job failed */
    uint64_t retry_at_ms[JOB_KINDS];
    version_t failed_merge; /* its first version; later runs are merged during the backoff */
    UT_hash_handle hh;
};

struct compactor {
    struct compactor_options options;
    struct thread_pool *pools[JOB_KINDS];
    atomic_bool stop;
    uint64_t collect_at_ms; /* merge worker only */
    pthread_mutex_t lock;   /* protects everything below; released while a job runs */
    struct active_tablet *active;
    struct compactor_stats stats;
};

/* Requires the lock. */
static void activate_changed(struct compactor *c)
{
    struct buf changed;

    tablet_set_take_changed(c->options.tablets, &changed);
    const tablet_id *ids = (const void *)changed.data;
    for (size_t i = 0; i < changed.len / sizeof *ids && c->options.flush_rowsets > 0; i++) {
        struct active_tablet *tablet;

        HASH_FIND(hh, c->active, &ids[i], sizeof *ids, tablet);
        if (tablet == NULL) {
            if ((tablet = calloc(1, sizeof *tablet)) == NULL)
                break; /* until their next change */
            tablet->id = ids[i];
            HASH_ADD(hh, c->active, id, sizeof *ids, tablet);
        }
        tablet->changed_ms = clock_monotonic_ms(c->options.clock);
        tablet->flushed = false;
    }
    buf_close(&changed);
}

static bool in_backoff(const struct compactor *c, const struct active_tablet *tablet,
                       enum job_kind kind)
{
    return clock_monotonic_ms(c->options.clock) < tablet->retry_at_ms[kind];
}

/* Requires the lock. */
static void record_result(struct compactor *c, struct active_tablet *tablet, enum job_kind kind,
                          const struct compaction *job, int err)
{
    uint64_t backoff = tablet->backoff_ms[kind] * 2 + RETRY_MIN_MS;

    if (!in_backoff(c, tablet, kind))
        tablet->backoff_ms[kind] = 0;
    if (err == 0) {
        c->stats.flushes += kind == JOB_FLUSH;
        c->stats.merges += kind == JOB_MERGE;
        c->stats.flushed_bytes += kind == JOB_FLUSH ? job->read_bytes : 0;
        c->stats.written_bytes += job->written_bytes;
    } else if (err != TG_STALE && err != TG_CANCELED) {
        c->stats.failures++;
        tablet->backoff_ms[kind] = backoff < RETRY_MAX_MS ? backoff : RETRY_MAX_MS;
        tablet->retry_at_ms[kind] = clock_monotonic_ms(c->options.clock) + tablet->backoff_ms[kind];
        log_warn("compact", "%s_failed tablet=%lu error=%s reason=%s",
                 kind == JOB_FLUSH ? "flush" : "merge", tablet->id, tg_err_name(err),
                 log_quote(job->msg.text[0] != 0 ? job->msg.text : tg_strerror(err)));
    }
}

static bool is_idle(const struct compactor *c, const struct active_tablet *tablet)
{
    return clock_monotonic_ms(c->options.clock) >= tablet->changed_ms + c->options.idle_ms;
}

/* Called with the lock held. Returns true if the flush could not take the whole tail. */
static bool visit_to_flush(struct compactor *c, struct active_tablet *tablet,
                           struct compaction *job)
{
    struct version_view tail = compaction_tail(&job->state);
    bool idle = is_idle(c, tablet);
    bool due = tail.count >= c->options.flush_rowsets || (idle && tail.count >= IDLE_FLUSH_ROWSETS);

    tablet->flushed = idle && !due;
    if (!due || in_backoff(c, tablet, JOB_FLUSH))
        return false;
    version_t last = tail.rowsets[tail.count - 1].version;
    pthread_mutex_unlock(&c->lock);
    int err = compaction_flush(job);
    tablet_state_close(&job->state);
    tablet_set_state(c->options.tablets, job->state.tablet, &job->state);
    pthread_mutex_lock(&c->lock);
    record_result(c, tablet, JOB_FLUSH, job, err);
    return err == 0 && job->state.manifest->flushed < last;
}

static void collect_garbage(struct compactor *c)
{
    if (clock_monotonic_ms(c->options.clock) < c->collect_at_ms)
        return;
    int err = tablet_set_collect_garbage(c->options.tablets);
    if (err != 0)
        log_warn("compact", "delete_failed error=%s", tg_err_name(err));
    c->collect_at_ms = clock_monotonic_ms(c->options.clock) + (err != 0 ? RETRY_MIN_MS : POLL_MS);
}

/* Called with the lock held. Returns true if a merge was due. */
static bool visit_to_merge(struct compactor *c, struct active_tablet *tablet,
                           struct compaction *job)
{
    struct merge_plan plan =
        compaction_plan_merge(&c->options, job->state.manifest, tablet->flushed,
                              in_backoff(c, tablet, JOB_MERGE) ? tablet->failed_merge : 0);

    if (plan.count == 0)
        return false;
    pthread_mutex_unlock(&c->lock);
    version_t first = job->state.manifest->runs[plan.first].first;
    int err = compaction_merge(job, plan);
    tablet_state_close(&job->state);
    collect_garbage(c);
    pthread_mutex_lock(&c->lock);
    record_result(c, tablet, JOB_MERGE, job, err);
    if (err != 0)
        tablet->failed_merge = first;
    return true;
}

/* Returns the milliseconds until the next round. */
static uint64_t run_round(struct compactor *c, enum job_kind kind)
{
    uint64_t wait_ms = POLL_MS;

    pthread_mutex_lock(&c->lock);
    activate_changed(c);
    for (struct active_tablet *tablet = c->active, *next; tablet != NULL && !atomic_load(&c->stop);
         tablet = next) {
        struct compaction job = {
            .options = &c->options, .stop = &c->stop, .flush_memory = FLUSH_MEMORY_BYTES};

        bool waiting = in_backoff(c, tablet, kind);
        tablet_set_state(c->options.tablets, tablet->id, &job.state);
        bool more =
            kind == JOB_FLUSH ? visit_to_flush(c, tablet, &job) : visit_to_merge(c, tablet, &job);
        tablet_state_close(&job.state);
        next = tablet->hh.next; /* the list may have changed during a job */
        if (more) {
            wait_ms = 0;
        } else if (kind == JOB_MERGE && tablet->flushed && !waiting) {
            HASH_DEL(c->active, tablet);
            free(tablet);
        }
    }
    pthread_mutex_unlock(&c->lock);
    return wait_ms;
}

static uint64_t flush_round(void *data)
{
    return run_round(data, JOB_FLUSH);
}

static uint64_t merge_round(void *data)
{
    collect_garbage(data);
    return run_round(data, JOB_MERGE);
}

int compactor_open(const struct compactor_options *options, struct compactor **compactor)
{
    TG_CHECK(options->merge_runs >= 2 && options->block_rows > 0);
    struct compactor *c = calloc(1, sizeof *c);

    if (c == NULL)
        return TG_NOMEM;
    c->options = *options;
    pthread_mutex_init(&c->lock, NULL);
    for (int kind = 0; kind < JOB_KINDS; kind++) {
        const struct thread_pool_options pool = {.threads_min = 1,
                                                 .threads_max = 1,
                                                 .on_idle =
                                                     kind == JOB_FLUSH ? flush_round : merge_round,
                                                 .data = c};

        if (thread_pool_open(&pool, &c->pools[kind]) != 0) {
            compactor_close(c);
            return TG_NOMEM;
        }
    }
    *compactor = c;
    return 0;
}

void compactor_close(struct compactor *c)
{
    if (c == NULL)
        return;
    atomic_store(&c->stop, true);
    for (int kind = 0; kind < JOB_KINDS; kind++)
        thread_pool_close(c->pools[kind]);
    struct active_tablet *tablet = c->active;
    HASH_CLEAR(hh, c->active);
    for (struct active_tablet *next; tablet != NULL; tablet = next) {
        next = tablet->hh.next;
        free(tablet);
    }
    pthread_mutex_destroy(&c->lock);
    free(c);
}

/* ---- backlog ---- */

static struct tablet_backlog backlog_of(struct compactor *c, tablet_id tablet)
{
    struct tablet_state state;

    tablet_set_state(c->options.tablets, tablet, &state);
    struct tablet_backlog backlog = {
        .tablet = tablet,
        .tail = compaction_tail(&state).count,
        .runs = compaction_plan_merge(&c->options, state.manifest, false, 0).backlog};
    tablet_state_close(&state);
    return backlog;
}

/* The larger of tail / tail_min and runs / runs_min, multiplied by both minimums. */
static uint64_t severity(struct tablet_backlog backlog, uint64_t tail_min, uint64_t runs_min)
{
    uint64_t tail = backlog.tail * runs_min;
    uint64_t runs = backlog.runs * tail_min;

    return tail > runs ? tail : runs;
}

uint32_t compactor_backlog(struct compactor *c, uint32_t tail_min, uint32_t runs_min,
                           struct tablet_backlog *list, uint32_t max)
{
    uint32_t count = 0;

    pthread_mutex_lock(&c->lock);
    activate_changed(c);
    for (struct active_tablet *tablet = c->active; tablet != NULL; tablet = tablet->hh.next) {
        struct tablet_backlog backlog = backlog_of(c, tablet->id);

        if (tablet->backoff_ms[JOB_FLUSH] != 0 || backlog.tail < c->options.flush_rowsets)
            backlog.tail = 0;
        if (tablet->backoff_ms[JOB_MERGE] != 0)
            backlog.runs = 0;
        if (backlog.tail < tail_min && backlog.runs < runs_min)
            continue;
        /* Insertion sort, worst first. */
        for (uint32_t i = 0; i < count; i++) {
            struct tablet_backlog other = list[i];

            if (severity(backlog, tail_min, runs_min) > severity(other, tail_min, runs_min)) {
                list[i] = backlog;
                backlog = other;
            }
        }
        if (count < max)
            list[count++] = backlog;
    }
    pthread_mutex_unlock(&c->lock);
    return count;
}

void compactor_stats(struct compactor *c, struct compactor_stats *stats)
{
    pthread_mutex_lock(&c->lock);
    activate_changed(c);
    *stats = c->stats;
    for (struct active_tablet *tablet = c->active; tablet != NULL; tablet = tablet->hh.next) {
        struct tablet_backlog backlog = backlog_of(c, tablet->id);

        stats->tablets++;
        stats->tail_max = backlog.tail > stats->tail_max ? backlog.tail : stats->tail_max;
        stats->runs_max = backlog.runs > stats->runs_max ? backlog.runs : stats->runs_max;
    }
    pthread_mutex_unlock(&c->lock);
}
