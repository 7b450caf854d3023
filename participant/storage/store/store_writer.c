/* SPDX-License-Identifier: Apache-2.0 */
/* An environment's writer thread, with group commit.
 *
 * Deferred work items are seals that the intent log has already acknowledged. The invariant: they commit in
 * order, all or none, and before any later work item that has `needs_deferred`. If they fail, they stay queued and
 * other work goes ahead, since that may free the space they need. A crash loses the queue; the log replays it. */
#include "participant/storage/store/store_writer.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>

#include "common/base/activity.h"
#include "common/base/check.h"
#include "common/base/clock.h"
#include "common/base/completion.h"
#include "common/base/cond.h"
#include "common/base/failpoint.h"
#include "common/base/log.h"
#include "common/base/metrics.h"
#include "common/base/sync_watch.h"
#include "participant/storage/store/disk_reserve.h"

/* Pages of the map reserved for essential work items. LMDB is copy-on-write, so even deleting from a full
 * map needs free pages. */
enum { RESERVE_SHARE = 32, RESERVE_PAGES_MIN = 48, RESERVE_PAGES_MAX = 16 * 1024 };

enum { ADVANCE_PAGES_MIN = 16 /* fresh pages that justify an extra commit */ };
enum { KEPT_STEP_BYTES = 32 * 1024 /* about what a small commit writes */ };
enum { PACE_VALID_MS = 5000 };
enum { READERS_CHECK_MS = 30 * 1000 /* between checks for stale reader slots */ };

/* Work items are deferred only while this much space remains, after a multiple of their estimated size. */
enum { DEFER_SPARE_BYTES = 4 << 20, DEFER_SPACE_FACTOR = 4, DEFER_RETRY_MS = 1000 };

struct store_writer {
    struct lmdb_env *env;
    uint64_t queue_bytes;
    pthread_t thread;
    pthread_mutex_t lock;
    pthread_cond_t work;
    struct store_work *first;
    struct store_work **last;
    uint64_t bytes;            /* of queued and running work items */
    uint64_t background_bytes; /* a part of `bytes` */
    struct store_waiter *waiters;
    uint64_t ahead_bytes; /* of the work items that precede the oldest waiter */
    struct store_work *deferred;
    struct store_work **deferred_last;
    uint64_t deferred_bytes;  /* of those that are not done */
    uint64_t deferred_due_ms; /* on the monotonic clock */
    bool deferred_failed;     /* in the last attempt */
    uint64_t spare_bytes;     /* available after the last transaction */
    uint64_t gather_until_ms;
    struct write_pace pace;
    uint64_t pace_until_ms; /* when it is out of date */
    bool stopping;
    struct metric *commit_duration;
    uint64_t check_at_ms;      /* next check for stale readers; writer thread only */
    struct disk_estimate disk; /* writer thread only */
};

/* Dequeues as many work items as fit in one transaction, and at least one. */
static struct store_work *take_batch(struct store_writer *writer)
{
    TG_CHECK(writer->first != NULL);
    struct store_work *batch = writer->first;
    struct store_work *end = batch;
    size_t bytes = batch->bytes;
    for (uint32_t items = 1; end->next != NULL && items < STORE_WRITER_BATCH_MAX; items++) {
        if (bytes + end->next->bytes > write_pace_next_bytes(&writer->pace))
            break;
        end = end->next;
        bytes += end->bytes;
    }
    writer->first = end->next;
    if (writer->first == NULL)
        writer->last = &writer->first;
    end->next = NULL;
    return batch;
}

static uint64_t reserve_pages(uint64_t total)
{
    uint64_t reserve = total / RESERVE_SHARE;
    if (reserve < RESERVE_PAGES_MIN)
        reserve = RESERVE_PAGES_MIN;
    return reserve < RESERVE_PAGES_MAX ? reserve : RESERVE_PAGES_MAX;
}

/* The pages that the next transaction can fill with extents, and that have disk space. */
static uint64_t reusable_pages(struct lmdb_env *env, const struct lmdb_pages *pages)
{
    const uint64_t on_disk = pages->usable - pages->holes;
    const uint64_t fragments = on_disk > 0 ? lmdb_env_fragments(env) : 0;
    return on_disk - MIN(on_disk, fragments) + pages->spare;
}

/* Computes how many bytes non-essential work items may write before reaching the map's reserve or the
 * disk's floor. Free pages inside the file count as available, unless the holes among them do not fit
 * on the disk: LMDB takes the oldest free pages first, and those are the holes. */
static int available_space(struct store_writer *writer, uint64_t write_bytes, uint64_t *available,
                           struct lmdb_pages *pages)
{
    struct lmdb_env *env = writer->env;
    uint64_t total = env->map_bytes / env->page_bytes;
    uint64_t reserve = reserve_pages(total);
    uint64_t plenty = 2 * (uint64_t)STORE_WRITER_BATCH_BYTES;
    uint64_t growth = UINT64_MAX;
    if (env->disk != NULL)
        growth = disk_reserve_estimate_growth(env->disk, &writer->disk, write_bytes,
                                              clock_monotonic_ms(clock_system()));
    int err = lmdb_env_pages(env, false, pages);
    if (err == 0 &&
        (growth < 2 * plenty || pages->map < pages->last + reserve + plenty / env->page_bytes))
        err = lmdb_env_pages(env, true, pages);
    if (err != 0)
        return err;
    uint64_t left = pages->map + pages->usable - pages->last;
    *available = left > reserve ? (left - reserve) * env->page_bytes : 0;
    const bool holes_fit = pages->holes <= growth / env->page_bytes + RESERVE_PAGES_MIN;
    uint64_t reusable = growth < 2 * plenty && holes_fit ? reusable_pages(env, pages) : 0;
    if (reusable > RESERVE_PAGES_MIN)
        growth += (reusable - RESERVE_PAGES_MIN) * env->page_bytes;
    if (growth < *available)
        *available = growth;
    return 0;
}

static void log_no_space(const struct store_writer *writer, uint64_t wanted, uint64_t available,
                         const struct lmdb_pages *pages)
{
    log_warn("store",
             "no_space environment=%s wanted=%lu available=%lu map_pages=%lu last=%lu usable=%lu "
             "fresh=%lu pinned=%lu spare=%lu",
             writer->env->name, wanted, available, pages->map, pages->last, pages->usable,
             pages->fresh, pages->pinned, pages->spare);
}

/* Like available_space, but reclaims fresh pages if needed. They become usable only after another
 * commit, which would never happen if every work item were rejected for lack of space. Essential ones
 * count too, or they would grow the file into the disk reserve, which is never given back. */
static int reclaim_space(struct store_writer *writer, const struct store_work *list,
                         uint64_t *available)
{
    struct lmdb_pages pages;
    uint64_t wanted = 0;
    uint64_t total = 0;
    for (const struct store_work *work = list; work != NULL; work = work->next) {
        wanted += work->essential ? 0 : work->bytes;
        total += work->bytes;
    }
    int err = available_space(writer, total, available, &pages);
    if (err == 0 && *available < total && pages.fresh >= ADVANCE_PAGES_MIN &&
        lmdb_env_advance(writer->env) == 0)
        err = available_space(writer, total, available, &pages);
    /* As holes, the free pages behind the other holes count as free disk space. */
    if (err == 0 && *available < total && pages.holes > RESERVE_PAGES_MIN &&
        pages.usable > pages.holes + RESERVE_PAGES_MIN) {
        uint64_t bytes =
            MIN(total + STORE_WRITER_BATCH_BYTES, lmdb_env_surplus_bytes(writer->env, &pages));
        while (bytes > 0 && lmdb_env_punch_holes(writer->env, &bytes))
            continue;
        err = available_space(writer, total, available, &pages);
    }
    if (err == 0 && *available < wanted)
        log_no_space(writer, wanted, *available, &pages);
    return err;
}

/* Sets spare_bytes to the space that remains after these work items. Returns `available`, less what is set
 * aside for deferred ones. */
static uint64_t share_space(struct store_writer *writer, const struct store_work *list,
                            uint64_t available)
{
    uint64_t spare = available;
    for (const struct store_work *work = list; work != NULL; work = work->next)
        spare -= MIN(spare, work->bytes);
    pthread_mutex_lock(&writer->lock);
    writer->spare_bytes = spare;
    available -= MIN(available, DEFER_SPACE_FACTOR * writer->deferred_bytes);
    pthread_mutex_unlock(&writer->lock);
    return available;
}

static int commit_timed(struct store_writer *writer, const struct store_work *list,
                        struct lmdb_txn *txn)
{
    const struct lmdb_env *env = writer->env;
    const uint64_t started_us = clock_monotonic_us(clock_system());
    const size_t id = mdb_txn_id(txn->txn);
    uint64_t bytes = 0;
    MDB_envinfo info;

    for (; list != NULL; list = list->next)
        bytes += list->err == 0 ? list->bytes : 0;
    sync_watch_begin(env->syncs, env->sync_slot, bytes, started_us);
    const int err = lmdb_txn_commit(txn);
    const uint64_t ended_us = clock_monotonic_us(clock_system());
    /* LMDB syncs twice, or not at all if nothing has changed. */
    const bool wrote = mdb_env_info(env->env, &info) == 0 && info.me_last_txnid == id;
    sync_watch_end(env->syncs, env->sync_slot, wrote ? 2 : 0, ended_us);
    if (wrote) {
        metric_observe(writer->commit_duration, ended_us - started_us);
        pthread_mutex_lock(&writer->lock);
        write_pace_add(&writer->pace, bytes, (ended_us - started_us) / 1000,
                       STORE_WRITER_BATCH_BYTES);
        writer->pace_until_ms = ended_us / 1000 + PACE_VALID_MS;
        pthread_mutex_unlock(&writer->lock);
    }
    return err;
}

/* Runs the work items in one transaction. On success each has its result in `err`; on failure
 * nothing was written. */
static int commit_list(struct store_writer *writer, struct store_work *list)
{
    struct lmdb_txn txn;
    uint64_t available;
    int err = reclaim_space(writer, list, &available);
    if (err == 0)
        err = lmdb_txn_write(writer->env, &txn);
    if (err != 0)
        return err;
    available = share_space(writer, list, available);
    for (struct store_work *work = list; work != NULL && txn.err == 0; work = work->next) {
        if (!work->essential && work->bytes > available) {
            work->err = TG_NOSPACE;
            continue;
        }
        available -= work->essential ? 0 : work->bytes;
        work->err = work->apply(work, &txn);
    }
    if (txn.err == 0)
        txn.err = FAILPOINT_ERROR("part.rowset_written_before_fsync", TG_NOSPACE);
    err = commit_timed(writer, list, &txn);
    if (err != 0) {
        writer->disk = (struct disk_estimate){0};
        writer->env->punched = (struct punch_position){0}; /* it may have filled holes */
    }
    return err;
}

/* Like commit_list, for essential work items. LMDB fills holes before it reuses the kept pages, so on a
 * full disk the kept pages must give up their space. They do so in small steps, since another program
 * may take what is left over. The pages that the commit frees then replace them. */
static int commit_with_kept_pages(struct store_writer *writer, struct store_work *list)
{
    struct lmdb_env *env = writer->env;
    struct punch_position position = env->punched;
    struct lmdb_pages pages;
    int err = commit_list(writer, list);

    for (uint64_t step = KEPT_STEP_BYTES; err == TG_NOSPACE && step <= env->kept_bytes; step *= 2) {
        uint64_t bytes = step;
        if (lmdb_env_pages(env, true, &pages) != 0 || pages.holes == 0)
            break;
        env->punched = position; /* the next attempt needs the holes that the last one filled */
        while (bytes > 0 && lmdb_env_punch_holes(env, &bytes))
            continue;
        if (bytes == step)
            break;
        position = env->punched;
        err = commit_list(writer, list);
    }
    return err;
}

/* Runs a single work item, or all deferred ones. If they are essential and run out of space, they may
 * consume the kept pages and then the reserve file. */
static int commit_one(struct store_writer *writer, struct store_work *work)
{
    struct disk_reserve *disk = writer->env->disk;
    int err = work->essential ? commit_with_kept_pages(writer, work) : commit_list(writer, work);
    struct lmdb_pages pages;
    if (err == TG_NOSPACE && lmdb_env_pages(writer->env, true, &pages) == 0)
        log_no_space(writer, work->bytes, 0, &pages);
    if (err == TG_NOSPACE && work->essential && disk != NULL && disk_reserve_release(disk))
        err = commit_list(writer, work);
    if (err != 0)
        work->err = err;
    return err;
}

static struct store_work **end_of(struct store_work **list)
{
    while (*list != NULL)
        list = &(*list)->next;
    return list;
}

/* One work item can fail the whole transaction, for example by filling the map. Retry each separately
 * so that the others still succeed. Either list may be empty. Returns the result of the deferred ones. */
static int commit_batch(struct store_writer *writer, struct store_work *deferred,
                        struct store_work *batch)
{
    if (batch != NULL && (deferred != NULL || batch->next != NULL)) {
        struct store_work **joint = end_of(&deferred);
        *joint = batch;
        int err = commit_list(writer, deferred);
        *joint = NULL;
        if (err == 0)
            return 0;
        log_warn("store", "batch_failed environment=%s reason=%s", writer->env->name,
                 log_quote(tg_strerror(err)));
    }
    const int deferred_err = deferred != NULL ? commit_one(writer, deferred) : 0;
    for (struct store_work *work = batch; work != NULL; work = work->next) {
        struct store_work *next = work->next;
        work->next = NULL;
        if (deferred_err != 0 && work->needs_deferred)
            work->err = deferred_err;
        else
            (void)commit_one(writer, work);
        work->next = next;
    }
    return deferred_err;
}

static void end_deferred(struct store_writer *writer, struct store_work *list, int err)
{
    uint64_t bytes = 0;
    while (list != NULL) {
        struct store_work *next = list->next;
        bytes += list->bytes;
        list->done(list, err);
        list = next;
    }
    pthread_mutex_lock(&writer->lock);
    TG_CHECK(writer->deferred_bytes >= bytes);
    writer->deferred_bytes -= bytes;
    writer->deferred_failed = false;
    pthread_mutex_unlock(&writer->lock);
}

/* Puts deferred work items whose commit failed before those that were deferred meanwhile. */
static void keep_deferred(struct store_writer *writer, struct store_work *list)
{
    pthread_mutex_lock(&writer->lock);
    *end_of(&list) = writer->deferred;
    writer->deferred = list;
    writer->deferred_last = end_of(&writer->deferred);
    writer->deferred_due_ms = clock_monotonic_ms(clock_system()) + DEFER_RETRY_MS;
    writer->deferred_failed = true;
    pthread_mutex_unlock(&writer->lock);
}

/* Requires the lock. */
static struct store_work *take_deferred(struct store_writer *writer)
{
    struct store_work *list = writer->deferred;
    writer->deferred = NULL;
    writer->deferred_last = &writer->deferred;
    return list;
}

/* Requires the lock. */
static bool is_full(const struct store_writer *writer)
{
    return writer->bytes >= MIN(writer->queue_bytes, 2 * writer->pace.batch_bytes);
}

static void complete_batch(struct store_writer *writer, struct store_work *batch)
{
    uint64_t bytes = 0, background_bytes = 0;
    for (struct store_work *work = batch; work != NULL; work = work->next) {
        bytes += work->bytes;
        background_bytes += work->is_background ? work->bytes : 0;
    }
    pthread_mutex_lock(&writer->lock);
    TG_CHECK(writer->bytes >= bytes);
    writer->bytes -= bytes;
    writer->background_bytes -= background_bytes;
    struct store_waiter *waiters = NULL;
    /* Small loads do not wait for capacity, and could keep the queue above its pace forever. */
    writer->ahead_bytes -= MIN(writer->ahead_bytes, bytes);
    if (!is_full(writer) || (writer->ahead_bytes == 0 && writer->bytes < writer->queue_bytes)) {
        waiters = writer->waiters;
        writer->waiters = NULL;
    }
    pthread_mutex_unlock(&writer->lock);
    while (batch != NULL) {
        struct store_work *next = batch->next;
        batch->done(batch, batch->err);
        batch = next;
    }
    while (waiters != NULL) {
        struct store_waiter *next = waiters->next;
        waiters->ready(waiters);
        waiters = next;
    }
}

/* Periodically frees stale reader slots. Called with the lock held. */
static void check_readers(struct store_writer *writer, uint64_t now_ms)
{
    if (now_ms < writer->check_at_ms)
        return;
    writer->check_at_ms = now_ms + READERS_CHECK_MS;
    pthread_mutex_unlock(&writer->lock);
    lmdb_env_check_readers(writer->env);
    pthread_mutex_lock(&writer->lock);
}

/* Waits until a transaction is due or the writer stops. Called with the lock held. */
static void wait_work(struct store_writer *writer)
{
    for (;;) {
        const uint64_t now_ms = clock_monotonic_ms(clock_system());
        check_readers(writer, now_ms);
        const uint64_t due_ms = writer->first != NULL      ? writer->gather_until_ms
                                : writer->deferred != NULL ? writer->deferred_due_ms
                                                           : UINT64_MAX;
        if (writer->stopping || due_ms <= now_ms)
            return;
        const struct timespec until = cond_deadline(MIN(due_ms, writer->check_at_ms) - now_ms);
        (void)pthread_cond_timedwait(&writer->work, &writer->lock, &until);
    }
}

static void *writer_main(void *data)
{
    struct store_writer *writer = data;
    for (bool last = false; !last;) {
        pthread_mutex_lock(&writer->lock);
        wait_work(writer);
        struct store_work *deferred = take_deferred(writer);
        struct store_work *batch = writer->first != NULL ? take_batch(writer) : NULL;
        last = writer->stopping && batch == NULL;
        pthread_mutex_unlock(&writer->lock);
        int err;
        IN_ACTIVITY(activity_of_node(ACTIVITY_STORE_WRITE, NULL),
                    err = commit_batch(writer, deferred, batch));
        if (err != 0 && !last)
            keep_deferred(writer, deferred);
        else if (deferred != NULL)
            end_deferred(writer, deferred, err);
        complete_batch(writer, batch);
    }
    return NULL;
}

struct store_writer *store_writer_start(struct lmdb_env *env, uint64_t queue_bytes)
{
    struct store_writer *self = tg_must_calloc(1, sizeof *self);
    self->env = env;
    self->queue_bytes = queue_bytes;
    self->pace.batch_bytes = STORE_WRITER_BATCH_BYTES;
    self->last = &self->first;
    self->deferred_last = &self->deferred;
    self->commit_duration = metric_histogram("tidegate_store_commit_duration_seconds",
                                             "time to write and sync one LMDB transaction",
                                             &metric_buckets_latency, NULL, 0);
    pthread_mutex_init(&self->lock, NULL);
    cond_init(&self->work);
    TG_CHECK_MEMORY(pthread_create(&self->thread, NULL, writer_main, self) == 0);
    return self;
}

void store_writer_stop(struct store_writer *writer)
{
    if (writer == NULL)
        return;
    pthread_mutex_lock(&writer->lock);
    writer->stopping = true;
    pthread_cond_signal(&writer->work);
    pthread_mutex_unlock(&writer->lock);
    pthread_join(writer->thread, NULL);
    TG_CHECK(writer->first == NULL && writer->bytes == 0 && writer->waiters == NULL &&
             writer->deferred_bytes == 0);
    pthread_cond_destroy(&writer->work);
    pthread_mutex_destroy(&writer->lock);
    free(writer);
}

int store_writer_submit(struct store_writer *writer, struct store_work *work)
{
    int err = 0;
    work->next = NULL;
    work->err = 0;
    pthread_mutex_lock(&writer->lock);
    if (writer->stopping) {
        err = TG_CLOSED;
    } else if (!work->essential && writer->bytes > writer->queue_bytes * STORE_WRITER_HARD_FACTOR) {
        err = TG_BUSY;
    } else {
        *writer->last = work;
        writer->last = &work->next;
        writer->bytes += work->bytes;
        writer->background_bytes += work->is_background ? work->bytes : 0;
    }
    pthread_mutex_unlock(&writer->lock);
    if (err == 0) /* after unlocking, or the writer would wake up only to wait for the lock */
        pthread_cond_signal(&writer->work);
    return err;
}

void store_writer_gather(struct store_writer *writer, uint64_t ms)
{
    pthread_mutex_lock(&writer->lock);
    writer->gather_until_ms = ms > 0 ? clock_monotonic_ms(clock_system()) + ms : 0;
    pthread_mutex_unlock(&writer->lock);
    pthread_cond_signal(&writer->work);
}

bool store_writer_has_space(struct store_writer *writer, size_t bytes)
{
    pthread_mutex_lock(&writer->lock);
    const uint64_t wanted = DEFER_SPACE_FACTOR * (writer->deferred_bytes + bytes);
    const bool has = !writer->deferred_failed && writer->spare_bytes >= wanted + DEFER_SPARE_BYTES;
    pthread_mutex_unlock(&writer->lock);
    return has;
}

bool store_writer_can_defer(struct store_writer *writer, size_t bytes)
{
    pthread_mutex_lock(&writer->lock);
    /* Deferred work items go first and in one transaction, and their bytes are written twice. On a disk
     * that is short of bandwidth, more of them would starve the queue. */
    const bool keeps_up = writer->deferred_bytes + writer->bytes - writer->background_bytes <
                          writer->pace.batch_bytes / 2;
    pthread_mutex_unlock(&writer->lock);
    return keeps_up && store_writer_has_space(writer, bytes);
}

void store_writer_defer(struct store_writer *writer, struct store_work *work, uint64_t delay_ms)
{
    const uint64_t due_ms = clock_monotonic_ms(clock_system()) + delay_ms;
    work->next = NULL;
    work->essential = true;
    pthread_mutex_lock(&writer->lock);
    TG_CHECK(!writer->stopping && work->bytes > 0);
    const bool sooner = writer->deferred == NULL || due_ms < writer->deferred_due_ms;
    if (sooner)
        writer->deferred_due_ms = due_ms;
    *writer->deferred_last = work;
    writer->deferred_last = &work->next;
    writer->deferred_bytes += work->bytes;
    pthread_mutex_unlock(&writer->lock);
    if (sooner)
        pthread_cond_signal(&writer->work);
}

void store_writer_lower_pace(struct store_writer *writer, struct write_pace *pace)
{
    pthread_mutex_lock(&writer->lock);
    if (clock_monotonic_ms(clock_system()) < writer->pace_until_ms) {
        pace->batch_bytes = MIN(pace->batch_bytes, writer->pace.batch_bytes);
        pace->commit_ms = MIN(pace->commit_ms, writer->pace.commit_ms);
    }
    pthread_mutex_unlock(&writer->lock);
}

bool store_writer_wait_capacity(struct store_writer *writer, struct store_waiter *waiter)
{
    pthread_mutex_lock(&writer->lock);
    bool full = is_full(writer);
    if (full) {
        if (writer->waiters == NULL)
            writer->ahead_bytes = writer->bytes;
        waiter->next = writer->waiters;
        writer->waiters = waiter;
    }
    pthread_mutex_unlock(&writer->lock);
    return full;
}

struct run_work {
    struct store_work work; /* must be first */
    int (*apply)(void *data, struct lmdb_txn *txn);
    void *data;
    struct completion completion;
};

static int run_apply(struct store_work *work, struct lmdb_txn *txn)
{
    struct run_work *self = (struct run_work *)work;
    return self->apply(self->data, txn);
}

static void run_done(struct store_work *work, int err)
{
    completion_signal(&((struct run_work *)work)->completion, err);
}

/* The caller sets the work item's size and flags, `apply` and `data`. */
static int run(struct store_writer *writer, struct run_work *self)
{
    TG_CHECK(!pthread_equal(writer->thread, pthread_self())); /* would deadlock */
    self->work.apply = run_apply;
    self->work.done = run_done;
    self->completion = (struct completion)COMPLETION_INIT;
    int err = store_writer_submit(writer, &self->work);
    return err != 0 ? err : completion_wait(&self->completion);
}

int store_writer_run(struct store_writer *writer, bool essential, size_t bytes,
                     int (*apply)(void *data, struct lmdb_txn *txn), void *data)
{
    struct run_work self = {.work = {.bytes = bytes, .essential = essential, .is_background = true},
                            .apply = apply,
                            .data = data};
    return run(writer, &self);
}

static int apply_nothing(void *data, struct lmdb_txn *txn)
{
    (void)data;
    return txn->err;
}

int store_writer_flush(struct store_writer *writer)
{
    struct run_work self = {.work = {.essential = true, .needs_deferred = true},
                            .apply = apply_nothing};
    pthread_mutex_lock(&writer->lock);
    const bool has_deferred = writer->deferred_bytes > 0;
    pthread_mutex_unlock(&writer->lock);
    return has_deferred ? run(writer, &self) : 0;
}
