/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when each tablet is flushed, merged, packed and trimmed. Every load adds rowsets that reads
 * must merge, and expired versions take space, so replicas have to be rewritten in the background.
 * compaction.c and changelog_edit.c do the rewriting.
 *
 * No step changes the rows of a retained version. Only visible versions are flushed, and rows are
 * deleted only according to a retention record that the leader has issued.
 *
 * A tablet becomes active when it gets a visible version, loses its runs or receives an order. It stays
 * active until it is idle and nothing is left to do. It is examined only after such an event, after work on
 * it, or at a time that it waits for, and is then queued for two pools of workers. One only flushes, so that
 * long merges do not let the tails grow. It takes small tails of a table together, so that they share decoded
 * blocks and a commit. A tablet has at most one worker of each pool. On each visit, that of the other:
 *
 *   1. Stores the leader's newest retention record, clustering mark and trim mark in the manifest.
 *   2. Trims the changelog, once no reader has an older manifest that needs the expired entries.
 *   3. Packs the flushed entries of the changelog, if there are enough of them.
 *   4. Notes which requested actions are finished, so that a heartbeat reports them.
 *   5. Runs one merge. For a large one it queues the tablet for a third pool, and small ones continue.
 *
 * Each step works on a snapshot of the tablet and takes effect in one transaction. A flush and a merge of
 * the same tablet can overlap, because they write different versions and tablet_set_commit applies each
 * to the manifest that is current by then. If a repair has replaced the runs meanwhile, the step fails
 * with TG_STALE and the next visit plans again. Real failures are retried after a growing delay.
 * The flushes or the visits of a table wait while they are quarantined.
 *
 * A crash before that transaction leaves parts that no manifest lists, and one after it leaves the
 * replaced parts. Both are deleted after the restart. The state in this file is not stored: the leader
 * repeats the visible versions, and repeats each order until the replica reports it as done. */
#include "participant/storage/compact/compactor.h"

#include <stdlib.h>
#include <sys/param.h>
#include <utlist.h>

#include "common/base/activity.h"
#include "common/base/check.h"
#include "common/base/failpoint.h"
#include "common/base/log.h"
#include "common/base/quarantine.h"
#include "participant/storage/compact/compaction.h"
#include "participant/storage/compact/compactor_internal.h"
#include "participant/storage/compact/trim_mark.h"
#include "participant/storage/store/rowset_store.h"
#include "participant/storage/tablet/changelog_edit.h"

enum {
    POLL_MS = 50,     /* also batches the flushes of a very busy tablet */
    FORGET_MS = 5000, /* between searches for dropped tablets */
    FLUSH_ROWS = 64 * 1024,
    PENDING_MS = 200,     /* between visits while a step is held up */
    IDLE_GAPS = 10,       /* a tablet is idle after this many of its usual gaps between loads... */
    IDLE_SCALE_MAX = 120, /* ...or this many times idle_ms */
    RETRY_MIN_MS = 500,
    RETRY_MAX_MS = 30000,
    READER_WAIT_MS = 2000, /* a requested clean then finishes without the trim */
    IDLE_PACK_SHARE = 8,   /* an idle tablet is packed at this fraction of pack_versions */
    LAGGING_PERCENT = 10,  /* see LARGE_LAGGING; well before loads are delayed */
    COLLECT_MS = 500       /* the inputs of small merges are deleted together, in one transaction */
};

static const char *const work_names[WORK_KINDS] = {"flush", "merge", "pack", "clean", "trim_mark"};

struct large_merge {
    struct tablet_work *tablet;
    struct compaction work;
    struct merge_plan plan;
    enum large_share share;
    struct thread_pool_item task;
    bool ends_lag; /* the lag counts only for the tablet's newest group of runs */
};

/* ---- bookkeeping; requires the lock ---- */

struct tablet_work *compactor_tablet(struct compactor *c, tablet_id id)
{
    struct tablet_work *tablet;

    HASH_FIND(hh, c->tablets, &id, sizeof id, tablet);
    if (tablet == NULL) {
        tablet = tg_must_calloc(1, sizeof *tablet);
        tablet->id = tablet->report.tablet = id;
        tablet->compactor = c;
        HASH_ADD(hh, c->tablets, id, sizeof id, tablet);
    }
    return tablet;
}

static void forget(struct compactor *c, struct tablet_work *tablet)
{
    c->stats.live_bytes -= tablet->report.live_bytes;
    c->stats.reclaimable_bytes -= tablet->report.reclaimable_bytes;
    HASH_DEL(c->tablets, tablet);
    retention_close(&tablet->offered);
    free(tablet->failure);
    free(tablet);
}

static void forget_dropped(struct compactor *c)
{
    if (clock_monotonic_ms(c->options.clock) < c->forget_at_ms)
        return;
    c->forget_at_ms = clock_monotonic_ms(c->options.clock) + FORGET_MS + HASH_COUNT(c->tablets);
    window_cache_age(tablet_set_windows(c->options.tablets));
    for (struct tablet_work *tablet = c->tablets, *next; tablet != NULL; tablet = next) {
        next = tablet->hh.next;
        if (tablet->prev == NULL && tablet_set_last(c->options.tablets, tablet->id) == 0)
            forget(c, tablet);
    }
}

static void unschedule(struct compactor *c, struct tablet_work *tablet)
{
    if (tablet->wheel_prev != NULL)
        DL_DELETE2(c->wheel[tablet->tick % WHEEL_SLOTS], tablet, wheel_prev, wheel_next);
    tablet->wheel_prev = NULL;
}

/* Has an active tablet examined after about delay_ms, or earlier. */
static void schedule(struct compactor *c, struct tablet_work *tablet, uint64_t delay_ms)
{
    uint64_t tick = c->tick + MIN(howmany(delay_ms, POLL_MS), WHEEL_SLOTS - 1);

    if (tablet->wheel_prev != NULL && tablet->tick <= tick)
        return;
    unschedule(c, tablet);
    tablet->tick = tick;
    DL_APPEND2(c->wheel[tick % WHEEL_SLOTS], tablet, wheel_prev, wheel_next);
}

static void submit(struct compactor *c, enum pool pool, struct thread_pool_item *item)
{
    int err = atomic_load(&c->stop) ? 0 : thread_pool_submit(c->pools[pool], item);

    TG_CHECK(err == 0); /* the pool has a thread, and no limit on its queue */
}

void compactor_activate(struct compactor *c, struct tablet_work *tablet)
{
    if (tablet->prev == NULL) {
        DL_APPEND(c->active, tablet);
        c->stats.tablets++;
    }
    tablet->flushed = false;
    schedule(c, tablet, 0);
}

static void activate_changed(struct compactor *c)
{
    const uint64_t now_ms = clock_monotonic_ms(c->options.clock);
    struct buf changed;

    if (tablet_set_run_stats(c->options.tablets).changed_tablets == 0)
        return;
    /* For a moment, the changed tablets are neither in the set's list nor active. This extra count keeps
     * compactor_stats from reporting that no work is left. */
    c->stats.tablets++;
    tablet_set_take_changed(c->options.tablets, &changed);
    const tablet_id *ids = (const void *)changed.data;
    for (size_t i = 0; i < changed.len / sizeof *ids && c->options.flush_rowsets > 0; i++) {
        struct tablet_work *tablet = compactor_tablet(c, ids[i]);
        const version_t last = tablet_set_last(c->options.tablets, ids[i]);
        const uint64_t gap_ms = now_ms - tablet->changed_ms;

        compactor_activate(c, tablet);
        if (last == tablet->last)
            continue;
        /* A tablet with longer gaps becomes idle after each load anyway, so it need not wait. */
        bool counts = tablet->last != 0 && gap_ms < IDLE_SCALE_MAX * c->options.idle_ms;
        tablet->gap_ms = counts ? (7 * tablet->gap_ms + gap_ms) / 8 : 0;
        tablet->changed_ms = now_ms;
        tablet->last = last;
    }
    c->stats.tablets--;
    buf_close(&changed);
}

static bool in_backoff(const struct compactor *c, const struct tablet_work *tablet,
                       enum work_kind kind)
{
    return clock_monotonic_ms(c->options.clock) < tablet->retry_at_ms[kind];
}

static bool is_quarantined(const struct tablet_work *tablet, enum activity_kind kind)
{
    const struct activity work = activity_of_tablet(kind, tablet->table, tablet->id);

    return quarantine_covers(&work);
}

static void record_result(struct compactor *c, struct tablet_work *tablet, enum work_kind kind,
                          const struct compaction *work, int err)
{
    uint64_t backoff = tablet->backoff_ms[kind] * 2 + RETRY_MIN_MS;
    bool waiting = err == TG_BUSY && (kind == WORK_PACK || kind == WORK_CLEAN); /* for readers */

    if (!in_backoff(c, tablet, kind))
        tablet->backoff_ms[kind] = 0;
    if (err == 0 || err == TG_STALE || waiting || err == TG_CANCELED ||
        tablet_set_was_dropped(c->options.tablets, &work->state))
        return;
    const char *reason = work->msg.text[0] != 0 ? work->msg.text : tg_strerror(err);
    c->stats.failures++;
    if (backoff > RETRY_MIN_MS) {
        free(tablet->failure);
        tablet->failure = tg_must_strdup(reason);
        tablet->failed_kind = kind;
    }
    tablet->backoff_ms[kind] = MIN(backoff, RETRY_MAX_MS);
    tablet->retry_at_ms[kind] = clock_monotonic_ms(c->options.clock) + tablet->backoff_ms[kind];
    log_warn("compact", "%s_failed tablet=%lu error=%s reason=%s", work_names[kind], tablet->id,
             tg_err_name(err), log_quote(reason));
}

static void add_work(struct work_totals *totals, uint64_t bytes_in, uint64_t bytes_out)
{
    totals->items++;
    totals->bytes_in += bytes_in;
    totals->bytes_out += bytes_out;
}

static void record_cleaning(struct compactor *c, struct tablet_work *tablet, uint64_t bytes_in,
                            uint64_t bytes_out)
{
    if (bytes_in > 0)
        add_work(&tablet->report.clean, bytes_in, bytes_out);
    if (bytes_in > bytes_out) {
        c->collect_at_ms = 0;
        c->stats.freed_bytes += bytes_in - bytes_out;
        /* A flush that ran out of space may fit now. */
        tablet->retry_at_ms[WORK_FLUSH] = MIN(tablet->retry_at_ms[WORK_FLUSH],
                                              clock_monotonic_ms(c->options.clock) + 2 * POLL_MS);
    }
}

/* ---- steps; called with the lock held, which they release during I/O ---- */

static void refresh_state(struct compactor *c, struct compaction *work)
{
    tablet_state_close(&work->state);
    tablet_set_state(c->options.tablets, work->state.tablet, &work->state);
}

static struct compaction begin_work(struct compactor *c, tablet_id tablet)
{
    struct compaction work = {.options = &c->options,
                              .stop = &c->stop,
                              .flush_bytes = WORK_BYTES_MAX,
                              .flush_rows = FLUSH_ROWS};

    tablet_set_state(c->options.tablets, tablet, &work.state);
    return work;
}

/* A step is an activity of its own, or else a visit that finds nothing due would clear it as a suspect. */
static struct activity step_of(const struct compaction *work, enum work_kind kind)
{
    return activity_with_action(
        activity_of_tablet(ACTIVITY_COMPACTION, work->state.table, work->state.tablet),
        work_names[kind]);
}

static void prepare_flush(struct compaction *work)
{
    FAILPOINT("compact.before_flush");
    compaction_prepare_flush(work);
}

/* Called without the lock. Returns true if a flush could not take the whole tail. */
static bool commit_flushes(struct compactor *c, struct compaction *works, uint32_t count)
{
    /* One transaction commits them all, so several tablets are not told apart. */
    const struct activity commit = activity_of_tablet(
        ACTIVITY_FLUSH, count > 0 ? works->state.table : 0, count == 1 ? works->state.tablet : 0);
    bool more = false;

    RUN_ACTIVITY(activity_with_action(commit, "commit"), compaction_commit_flushes(works, count));
    pthread_mutex_lock(&c->lock);
    for (struct compaction *work = works; work < works + count; work++) {
        struct tablet_work *tablet = compactor_tablet(c, work->state.tablet);
        version_t visible = work->state.visible;

        record_result(c, tablet, WORK_FLUSH, work, work->err);
        if (work->err == 0) {
            tablet->lag_bytes = MIN(tablet->lag_bytes + work->written_bytes, tablet->garbage_bytes);
            c->stats.flushes++;
            c->stats.flushed_bytes += work->read_bytes;
            c->stats.written_bytes += work->written_bytes;
            add_work(&tablet->report.compaction, work->read_bytes, work->written_bytes);
            refresh_state(c, work);
            more = more || compaction_tail_has(&work->state, visible);
        }
        tablet_state_close(&work->state);
    }
    pthread_mutex_unlock(&c->lock);
    return more;
}

/* Flushes a list of tablets. Called without the lock. Returns as commit_flushes does. */
static bool flush_tablets(struct compactor *c, const struct tablet_work *list)
{
    struct compaction *works = tg_must_malloc(TABLET_COMMITS_MAX * sizeof *works);
    struct flush_batch *batch = flush_batch_open(c->options.memory, FLUSH_BATCH_BYTES);
    uint32_t prepared = 0;
    uint64_t bytes = 0;
    bool more = false;

    for (; list != NULL && !atomic_load(&c->stop); list = list->flush_next) {
        struct compaction *work = &works[prepared];

        tablet_set_note_tail_read(c->options.tablets, list->id, false);
        *work = begin_work(c, list->id);
        work->batch = batch;
        RUN_ACTIVITY(activity_of_tablet(ACTIVITY_FLUSH, work->state.table, list->id),
                     prepare_flush(work));
        bytes += work->written_bytes;
        if (++prepared < TABLET_COMMITS_MAX && bytes < RUN_WRITE_BYTES)
            continue;
        more |= commit_flushes(c, works, prepared);
        bytes = prepared = 0;
    }
    more |= commit_flushes(c, works, prepared);
    flush_batch_close(batch);
    free(works);
    return more;
}

static void collect_garbage(struct compactor *c)
{
    const struct activity collection = activity_of_tablet(ACTIVITY_GC, 0, 0);

    if (clock_monotonic_ms(c->options.clock) < c->collect_at_ms ||
        tablet_set_run_stats(c->options.tablets).garbage_parts == 0 ||
        quarantine_covers(&collection))
        return;
    pthread_mutex_unlock(&c->lock);
    int err;
    RUN_ACTIVITY(collection, err = tablet_set_collect_garbage(c->options.tablets));
    pthread_mutex_lock(&c->lock);
    if (err != 0)
        log_warn("compact", "delete_failed error=%s", tg_err_name(err));
    c->collect_at_ms = clock_monotonic_ms(c->options.clock) + COLLECT_MS;
}

static bool clean_requested(const struct tablet_work *tablet)
{
    return tablet->clean_action > tablet->report.clean_action;
}

/* False if the tablet is gone, or has lost runs that only a repair can restore. */
static bool is_usable(const struct tablet_state *state)
{
    return version_map_last(&state->map) > 0 &&
           state->manifest->flushed >= state->map.checkpoint.trimmed;
}

static void adopt_retention(struct compactor *c, struct tablet_work *tablet,
                            struct compaction *work)
{
    uint64_t adopted = work->state.manifest->retention.seq;
    uint64_t before = manifest_bytes(work->state.manifest);
    /* A requested clean would never finish if new records kept making garbage. */
    bool deferred = clean_requested(tablet) && adopted >= tablet->clean_seq &&
                    tablet->backoff_ms[WORK_FLUSH] + tablet->backoff_ms[WORK_MERGE] == 0;
    struct retention offered = tablet->offered;
    version_t required = tablet->offered_required;

    /* If this attempt ends without it, the leader offers it again. */
    tablet->offered = (struct retention){0};
    if (offered.seq > adopted && !deferred && !in_backoff(c, tablet, WORK_CLEAN) &&
        is_usable(&work->state)) {
        pthread_mutex_unlock(&c->lock);
        int err = compaction_adopt(work, &offered, required);
        pthread_mutex_lock(&c->lock);
        refresh_state(c, work);
        record_result(c, tablet, WORK_CLEAN, work, err);
        record_cleaning(c, tablet, before - MIN(before, manifest_bytes(work->state.manifest)), 0);
        if (err == 0) { /* what ran out of space may need less now */
            memset(tablet->retry_at_ms, 0, sizeof tablet->retry_at_ms);
            memset(tablet->backoff_ms, 0, sizeof tablet->backoff_ms);
        }
        compactor_activate(c, tablet);
    }
    retention_close(&offered);
}

static void adopt_mark(struct compactor *c, struct tablet_work *tablet, struct compaction *work)
{
    const struct manifest_edit edit = {.clustered = tablet->offered_mark};

    tablet->offered_mark = 0;
    if (edit.clustered <= work->state.manifest->clustered || !is_usable(&work->state) ||
        in_backoff(c, tablet, WORK_CLEAN))
        return;
    pthread_mutex_unlock(&c->lock);
    int err = tablet_set_commit(c->options.tablets, &work->state, &edit);
    pthread_mutex_lock(&c->lock);
    refresh_state(c, work);
    record_result(c, tablet, WORK_CLEAN, work, err);
    compactor_activate(c, tablet);
}

/* What a visit found. */
struct visit {
    bool worked;  /* a step ran, so another may be due at once */
    bool pending; /* a step was due, whether or not it could run */
};

/* Whether versions that the trim mark could pass must be packed first. */
static bool mark_awaits_pack(const struct compactor *c, const struct tablet_work *tablet,
                             const struct tablet_state *state)
{
    version_t mark = MIN(tablet->report.trim_mark, state->manifest->flushed);

    return c->options.pack_versions != 0 && changelog_unpacked(state) > 0 &&
           version_map_count(&state->map, mark) > state->map.checkpoint.resident;
}

/* A requested merge goes first, because runs that the mark has passed are not merged into a large one. */
static void raise_trim_mark(struct compactor *c, struct tablet_work *tablet,
                            struct compaction *work, struct visit *visit)
{
    const struct merge_policy requested = {.compact = tablet->compact_version};
    version_t mark = trim_mark_next(&work->state, tablet->report.trim_mark);

    if (mark == 0)
        return;
    visit->pending = true;
    bool merge_first = compaction_tail_has(&work->state, tablet->compact_version) ||
                       merge_plan_requested(work->state.manifest, &requested).count > 0;
    if (in_backoff(c, tablet, WORK_MARK) || tablet->large_last != 0 ||
        (merge_first && tablet->backoff_ms[WORK_FLUSH] + tablet->backoff_ms[WORK_MERGE] == 0))
        return;
    pthread_mutex_unlock(&c->lock);
    int err;
    RUN_ACTIVITY(step_of(work, WORK_MARK), err = trim_mark_raise(work, mark));
    pthread_mutex_lock(&c->lock);
    refresh_state(c, work);
    record_result(c, tablet, WORK_MARK, work, err);
    visit->worked |= err == 0;
}

/* Whether a step towards the leader's trim mark is due, and is neither failing nor held up. */
static bool awaits_mark(const struct compactor *c, const struct tablet_work *tablet,
                        const struct tablet_state *state, bool awaits_trim)
{
    bool failing = tablet->backoff_ms[WORK_PACK] != 0 || tablet->backoff_ms[WORK_MARK] != 0 ||
                   tablet->backoff_ms[WORK_CLEAN] != 0;

    if (tablet->report.trim_mark == 0 || failing ||
        rowset_store_is_held(state->store, state->tablet))
        return false;
    return awaits_trim || mark_awaits_pack(c, tablet, state) ||
           trim_mark_next(state, tablet->report.trim_mark) != 0;
}

static void trim_changelog(struct compactor *c, struct tablet_work *tablet, struct compaction *work,
                           struct visit *visit)
{
    uint64_t freed = 0;
    uint64_t deadline_ms = tablet->reader_deadline_ms;
    /* Otherwise the entries have expired, which makes it part of a clean. */
    bool by_mark = work->state.manifest->trim_mark >
                   MAX(work->state.manifest->retention.horizon, work->state.map.checkpoint.trimmed);

    tablet->reader_deadline_ms = 0;
    if (!changelog_trim_is_due(&work->state))
        return;
    visit->pending = true;
    if (in_backoff(c, tablet, WORK_CLEAN))
        return;
    pthread_mutex_unlock(&c->lock);
    tablet_state_close(&work->state); /* it would keep the entries */
    int err = changelog_trim(c->options.tablets, tablet->id, 0, &freed);
    pthread_mutex_lock(&c->lock);
    refresh_state(c, work);
    record_result(c, tablet, WORK_CLEAN, work, err);
    if (!by_mark)
        record_cleaning(c, tablet, freed, 0);
    else if (freed > 0)
        add_work(&tablet->report.logcompaction, freed, 0);
    visit->worked |= err == 0;
    if (err == TG_BUSY && tablet->large_last == 0)
        tablet->reader_deadline_ms =
            deadline_ms != 0 ? deadline_ms : clock_monotonic_ms(c->options.clock) + READER_WAIT_MS;
}

static void pack_changelog(struct compactor *c, struct tablet_work *tablet, struct compaction *work,
                           struct visit *visit)
{
    uint64_t unpacked = changelog_unpacked(&work->state);
    struct pack_stats stats = {0};

    if (c->options.pack_versions == 0 ||
        (unpacked * (tablet->flushed ? IDLE_PACK_SHARE : 1) < c->options.pack_versions &&
         !mark_awaits_pack(c, tablet, &work->state)))
        return;
    visit->pending = true;
    if (in_backoff(c, tablet, WORK_PACK))
        return;
    pthread_mutex_unlock(&c->lock);
    int err;
    RUN_ACTIVITY(step_of(work, WORK_PACK),
                 err = changelog_pack(c->options.tablets, &work->state, &stats));
    pthread_mutex_lock(&c->lock);
    refresh_state(c, work);
    record_result(c, tablet, WORK_PACK, work, err);
    if (stats.versions == 0)
        return;
    c->stats.packs++;
    c->stats.packed_bytes += stats.read_bytes;
    c->stats.pack_bytes += stats.written_bytes;
    add_work(&tablet->report.logcompaction, stats.read_bytes, stats.written_bytes);
    visit->worked = true;
}

/* Returns true if it finds that a requested clean need not merge the newest runs. The regular cleans
 * of an erasure deadline would otherwise rewrite a keyed tablet that only gets new keys. */
static bool spare_inserts(struct compactor *c, struct tablet_work *tablet, struct compaction *work)
{
    const uint64_t seq = work->state.manifest->retention.seq;

    if (tablet->has_no_deadline || !clean_requested(tablet) || tablet->compared_seq == seq)
        return false;
    pthread_mutex_unlock(&c->lock);
    const bool only_inserts = compaction_has_only_inserts(work);
    pthread_mutex_lock(&c->lock);
    tablet->compared_seq = seq;
    tablet->only_inserts = only_inserts;
    return only_inserts;
}

static void run_merge(struct compactor *c, struct tablet_work *tablet, struct compaction *work,
                      struct merge_plan plan)
{
    version_t first = work->state.manifest->runs[plan.first].first;

    if ((plan.prunes || plan.garbage_bytes > 0) && spare_inserts(c, tablet, work)) {
        tablet_state_close(&work->state);
        return;
    }
    pthread_mutex_unlock(&c->lock);
    int err;
    RUN_ACTIVITY(step_of(work, WORK_MERGE), err = compaction_merge(work, plan));
    tablet_state_close(&work->state);
    pthread_mutex_lock(&c->lock);
    record_result(c, tablet, WORK_MERGE, work, err);
    if (err != 0) {
        tablet->failed_merge = first;
        return;
    }
    c->stats.merges++;
    if (work->read_bytes >= RUN_WRITE_BYTES)
        c->collect_at_ms = 0;
    c->stats.written_bytes += work->written_bytes;
    if (plan.cleans)
        record_cleaning(c, tablet, work->read_bytes, work->written_bytes);
    else
        add_work(&tablet->report.compaction, work->read_bytes, work->written_bytes);
}

static struct merge_policy policy_of(const struct compactor *c, const struct tablet_work *tablet,
                                     const struct tablet_state *state)
{
    /* Requested merges wait for their flushes, so that they rewrite the tablet only once. */
    bool flushed = !compaction_tail_has(state, state->manifest->retention.horizon);

    return (struct merge_policy){
        .merge_runs = c->options.merge_runs,
        .history_rows = c->options.history_rows,
        .idle = tablet->flushed,
        .erases = !tablet->has_no_deadline,
        .only_inserts =
            tablet->only_inserts && tablet->compared_seq == state->manifest->retention.seq,
        .thorough = clean_requested(tablet) && (flushed || tablet->backoff_ms[WORK_FLUSH] != 0),
        .compact =
            compaction_tail_has(state, tablet->compact_version) ? 0 : tablet->compact_version};
}

static version_t last_input(const struct manifest *manifest, struct merge_plan plan)
{
    return plan.count > 0 ? manifest->runs[plan.first + plan.count - 1].last : 0;
}

static version_t failing_until(const struct compactor *c, const struct tablet_work *tablet)
{
    return in_backoff(c, tablet, WORK_MERGE) ? tablet->failed_merge : 0;
}

/* Starts or stops counting the lag. Returns the version up to which runs are left to a large merge, because
 * it is running, or is a clean that will rewrite them anyway. */
static version_t track_large_merge(struct tablet_work *tablet, const struct manifest *manifest)
{
    struct merge_plan plan = {0};

    if (tablet->large_last != 0)
        return tablet->large_last;
    if (tablet->backoff_ms[WORK_MERGE] == 0)
        plan = merge_plan_large_clean(manifest);
    if (plan.count == 0 || tablet->garbage_bytes == 0) {
        tablet->garbage_bytes = plan.garbage_bytes;
        tablet->lag_bytes = 0;
    }
    return last_input(manifest, plan);
}

static uint32_t lag_percent(const struct tablet_work *tablet)
{
    return (uint32_t)(100 * tablet->lag_bytes / MAX(tablet->garbage_bytes, 1));
}

static void run_large_merge(void *data)
{
    struct large_merge *large = data;
    struct tablet_work *tablet = large->tablet;
    struct compactor *c = tablet->compactor;
    uint64_t waiting;

    pthread_mutex_lock(&c->lock);
    RUN_ACTIVITY(activity_of_tablet(ACTIVITY_COMPACTION, tablet->table, tablet->id),
                 run_merge(c, tablet, &large->work, large->plan));
    tablet->large_last = 0;
    if (large->ends_lag)
        tablet->garbage_bytes = tablet->lag_bytes = 0;
    c->large_merges[large->share]--;
    compactor_activate(c, tablet);
    /* A table's tablets reach the limit together. So that its loads need not wait until all are cleaned,
     * each merge lets them add a quarter of one tablet's garbage. */
    DL_COUNT2(c->large_queue, tablet, waiting, large_next);
    for (tablet = c->large_queue; tablet != NULL; tablet = tablet->large_next)
        tablet->lag_bytes =
            MIN(tablet->lag_bytes, tablet->garbage_bytes - tablet->garbage_bytes / (4 * waiting));
    pthread_mutex_unlock(&c->lock);
    free(large);
}

static void leave_large_queue(struct compactor *c, struct tablet_work *tablet)
{
    if (tablet->large_prev != NULL)
        DL_DELETE2(c->large_queue, tablet, large_prev, large_next);
    tablet->large_prev = NULL;
}

/* Plans only now, so that the merge includes the runs that have expired while it waited. */
static void start_large_merge(struct compactor *c, struct tablet_work *tablet,
                              enum large_share share)
{
    struct large_merge *large = tg_must_malloc(sizeof *large);
    struct compaction work = begin_work(c, tablet->id);
    struct merge_policy policy = policy_of(c, tablet, &work.state);

    policy.after = failing_until(c, tablet);
    const struct merge_plan plan = merge_plan_next(work.state.manifest, &policy);
    *large = (struct large_merge){
        tablet, work, plan, share, {.run = run_large_merge, .data = large}, false};
    leave_large_queue(c, tablet);
    int err = plan.large ? thread_pool_submit(c->pools[POOL_LARGE], &large->task) : TG_STALE;
    if (err != 0) {
        record_result(c, tablet, WORK_MERGE, &work, err);
        tablet->failed_merge = MAX(policy.after, last_input(work.state.manifest, plan));
        tablet_state_close(&work.state);
        free(large);
        return;
    }
    (void)track_large_merge(tablet, work.state.manifest);
    tablet->large_last = last_input(work.state.manifest, plan);
    large->ends_lag =
        manifest_group(work.state.manifest, plan.first).end == work.state.manifest->run_count;
    c->large_merges[share]++;
}

/* Skips tablets that are being visited, because the visit may be merging the same runs. */
static struct tablet_work *next_large(const struct compactor *c, enum large_share share)
{
    struct tablet_work *worst = NULL;

    for (struct tablet_work *tablet = c->large_queue; tablet != NULL; tablet = tablet->large_next) {
        if (tablet->in_visit)
            continue;
        if (share == LARGE_IN_ORDER)
            return tablet;
        if (lag_percent(tablet) > (worst != NULL ? lag_percent(worst) : LAGGING_PERCENT))
            worst = tablet;
    }
    return worst;
}

/* Keeps the lock. */
static void start_large_merges(struct compactor *c)
{
    struct tablet_work *tablet;

    for (enum large_share share = 0; share < LARGE_SHARES; share++)
        while (2 * c->large_merges[share] + (share == LARGE_LAGGING) < c->options.workers &&
               (tablet = next_large(c, share)) != NULL)
            start_large_merge(c, tablet, share);
}

static void finish_orders(const struct compactor *c, struct tablet_work *tablet,
                          const struct tablet_state *state, const struct merge_policy *policy)
{
    uint64_t now_ms = clock_monotonic_ms(c->options.clock);
    const struct manifest *manifest = state->manifest;
    bool awaits_trim = changelog_trim_is_due(state) &&
                       (tablet->reader_deadline_ms == 0 || now_ms < tablet->reader_deadline_ms);

    if (policy->compact == tablet->compact_version && !awaits_mark(c, tablet, state, awaits_trim) &&
        merge_plan_requested(manifest, policy).count == 0) {
        tablet->report.compact_action = tablet->compact_action;
        tablet->compact_version = 0;
    }
    /* Only clustering removes an expired column from bulk versions. */
    if (!tablet->has_no_deadline && merge_plan_clustering(manifest, policy).clusters)
        return;
    if (policy->thorough && (manifest->retention.seq >= tablet->clean_seq || !is_usable(state)) &&
        !compaction_tail_has(state, manifest->retention.horizon) && !awaits_trim &&
        merge_plan_clean(manifest, policy).count == 0)
        tablet->report.clean_action = tablet->clean_action;
}

static struct visit visit_to_merge(struct compactor *c, struct tablet_work *tablet,
                                   struct compaction *work)
{
    struct visit visit = {0};

    adopt_retention(c, tablet, work);
    adopt_mark(c, tablet, work);
    raise_trim_mark(c, tablet, work, &visit);
    trim_changelog(c, tablet, work, &visit);
    pack_changelog(c, tablet, work, &visit);
    struct merge_policy policy = policy_of(c, tablet, &work->state);
    finish_orders(c, tablet, &work->state, &policy);
    visit.pending |= tablet->large_last != 0 || tablet->offered.seq != 0;
    if (merge_plan_next(work->state.manifest, &policy).count == 0) {
        leave_large_queue(c, tablet);
        return visit;
    }
    visit.pending = true;
    policy.after = MAX(failing_until(c, tablet), tablet->large_last);
    struct merge_plan plan = merge_plan_next(work->state.manifest, &policy);
    if (plan.large && tablet->large_last == 0 && tablet->large_prev == NULL) {
        DL_APPEND2(c->large_queue, tablet, large_prev, large_next);
        visit.worked = true;
        return visit;
    }
    if (plan.large) {
        const version_t reserved = track_large_merge(tablet, work->state.manifest);

        policy.small_only = true;
        policy.after = MAX(policy.after, reserved);
        plan = merge_plan_next(work->state.manifest, &policy);
    }
    if (plan.count == 0)
        return visit;
    run_merge(c, tablet, work, plan);
    collect_garbage(c);
    visit.worked = true;
    return visit;
}

/* ---- workers ---- */

static void run_visit(void *data)
{
    struct tablet_work *tablet = data;
    struct compactor *c = tablet->compactor;

    if (atomic_load(&c->stop))
        return;
    pthread_mutex_lock(&c->lock);
    tablet->revisit = false;
    tablet->in_visit = true;
    struct compaction work = begin_work(c, tablet->id);
    struct visit visit = {.pending = true};
    if (is_quarantined(tablet, ACTIVITY_COMPACTION))
        leave_large_queue(c, tablet);
    else
        RUN_ACTIVITY(activity_of_tablet(ACTIVITY_COMPACTION, tablet->table, tablet->id),
                     visit = visit_to_merge(c, tablet, &work));
    tablet_state_close(&work.state);
    tablet->in_visit = false;
    if (visit.worked && tablet->large_prev != NULL)
        start_large_merges(c);
    if (visit.pending)
        schedule(c, tablet, visit.worked ? 0 : PENDING_MS);
    tablet->visiting = visit.worked || tablet->revisit;
    if (tablet->visiting) {
        submit(c, POOL_MERGE, &tablet->visit);
    } else if (!visit.pending && tablet->flushed) {
        TG_CHECK(tablet->large_prev == NULL && tablet->large_last == 0);
        unschedule(c, tablet);
        DL_DELETE(c->active, tablet);
        c->stats.tablets--;
        tablet->prev = NULL;
        tablet->backlog = (struct tablet_backlog){0};
        memset(tablet->backoff_ms, 0, sizeof tablet->backoff_ms);
    }
    pthread_mutex_unlock(&c->lock);
}

/* Queues a visit, and returns whether the tablet is due for a flush or may join one. Keeps the lock. */
static bool examine(struct compactor *c, struct tablet_work *tablet, uint64_t now_ms)
{
    const struct compactor_options *o = &c->options;
    const uint64_t idle_at_ms =
        tablet->changed_ms +
        MIN(MAX(IDLE_GAPS * tablet->gap_ms, o->idle_ms), IDLE_SCALE_MAX * o->idle_ms);
    const bool idle = now_ms >= idle_at_ms;
    struct tablet_state state;

    c->stats.examined++;
    tablet_set_state(o->tablets, tablet->id, &state);
    const struct merge_policy policy = {.merge_runs = o->merge_runs,
                                        .history_rows = o->history_rows,
                                        .erases = !tablet->has_no_deadline,
                                        .after = track_large_merge(tablet, state.manifest)};
    tablet->table = state.table;
    tablet->keyed |= state.manifest->keyed;
    tablet->tail_bytes = version_map_bytes(&state.map, state.manifest->flushed, state.visible);
    /* Merges keep expired tombstones while the tail is packed, so a clean could not finish. */
    const bool delays_clean = clean_requested(tablet) && changelog_tail_is_packed(&state) &&
                              compaction_tail_has(&state, state.visible);
    tablet->flush_due = delays_clean || compaction_tail_has(&state, tablet->compact_version) ||
                        compaction_flush_is_due(o, &state, tablet->keyed, idle);
    tablet->backlog = (struct tablet_backlog){
        tablet->id, compaction_tail(&state).count,
        merge_plan_tiered(state.manifest, &policy).backlog,
        tablet->keyed && tablet->flush_due ? compaction_backlog_mib(&state) : 0,
        lag_percent(tablet)};
    tablet_state_close(&state);
    tablet->flushed = idle && !tablet->flush_due && !tablet->flushing;
    if (!tablet->flushed)
        schedule(c, tablet, idle || tablet->flush_due ? PENDING_MS : idle_at_ms - now_ms);
    if (!tablet->visiting) {
        tablet->visit = (struct thread_pool_item){.run = run_visit, .data = tablet};
        submit(c, POOL_MERGE, &tablet->visit);
    }
    tablet->visiting = tablet->revisit = true;
    return !tablet->flushing && !in_backoff(c, tablet, WORK_FLUSH) &&
           !is_quarantined(tablet, ACTIVITY_FLUSH) &&
           (tablet->flush_due ||
            (o->flush_rowsets > 0 && tablet->backlog.tail >= IDLE_FLUSH_ROWSETS));
}

static void dispatch(struct compactor *c);

static void run_flush(void *data)
{
    struct tablet_work *list = data;
    struct compactor *c = list->compactor;
    const bool more = flush_tablets(c, list);

    pthread_mutex_lock(&c->lock);
    for (; list != NULL; list = list->flush_next) {
        list->flushing = false;
        schedule(c, list, 0);
    }
    if (more)
        dispatch(c);
    pthread_mutex_unlock(&c->lock);
}

/* Within a table, the longest tail that is due comes first. */
static int by_table(const struct tablet_work *x, const struct tablet_work *y)
{
    if (x->table != y->table)
        return x->table < y->table ? -1 : 1;
    if (x->flush_due != y->flush_due)
        return x->flush_due ? -1 : 1;
    return (x->backlog.tail < y->backlog.tail) - (x->backlog.tail > y->backlog.tail);
}

/* Queues the tablets that are due, and those of their tables with at least half as long a tail. */
static void queue_flushes(struct compactor *c, struct tablet_work *list)
{
    const struct tablet_work *longest = NULL;
    struct tablet_work *group = NULL;
    uint64_t bytes = 0;

    LL_SORT2(list, by_table, flush_next);
    for (struct tablet_work *tablet; (tablet = list) != NULL;) {
        list = tablet->flush_next;
        if (longest == NULL || longest->table != tablet->table)
            longest = tablet;
        const uint32_t due_tail = longest->flush_due ? longest->backlog.tail : 0;
        if (tablet->flush_due ||
            (due_tail >= IDLE_FLUSH_ROWSETS && 2 * tablet->backlog.tail >= due_tail)) {
            TG_CHECK(!tablet->flushed); /* or it could be forgotten meanwhile */
            tablet->flushing = true;
            bytes += tablet->tail_bytes;
            LL_PREPEND2(group, tablet, flush_next);
        }
        if (group != NULL &&
            (list == NULL || list->table != tablet->table || bytes >= FLUSH_BYTES / 2)) {
            group->flush = (struct thread_pool_item){.run = run_flush, .data = group};
            submit(c, POOL_FLUSH, &group->flush);
            group = NULL;
            bytes = 0;
        }
    }
}

/* Examines the tablets whose time has come. Keeps the lock. */
static void dispatch(struct compactor *c)
{
    const uint64_t now_ms = clock_monotonic_ms(c->options.clock), now = now_ms / POLL_MS;
    struct tablet_work *due = NULL, *flushes = NULL;

    for (uint64_t tick = c->tick; tick <= now && tick < c->tick + WHEEL_SLOTS; tick++) {
        DL_CONCAT2(due, c->wheel[tick % WHEEL_SLOTS], wheel_prev, wheel_next);
        c->wheel[tick % WHEEL_SLOTS] = NULL;
    }
    c->tick = now;
    for (struct tablet_work *tablet; (tablet = due) != NULL;) {
        due = tablet->wheel_next;
        tablet->wheel_prev = NULL;
        if (examine(c, tablet, now_ms))
            LL_PREPEND2(flushes, tablet, flush_next);
    }
    queue_flushes(c, flushes);
}

/* Both return the milliseconds until their next round. */
static uint64_t dispatch_round(void *data)
{
    struct compactor *c = data;

    pthread_mutex_lock(&c->lock);
    compactor_accept_orders(c);
    activate_changed(c);
    start_large_merges(c);
    dispatch(c);
    pthread_mutex_unlock(&c->lock);
    return POLL_MS;
}

static uint64_t collect_round(void *data)
{
    struct compactor *c = data;

    pthread_mutex_lock(&c->lock);
    collect_garbage(c);
    forget_dropped(c);
    pthread_mutex_unlock(&c->lock);
    return POLL_MS;
}

struct compactor *compactor_open(const struct compactor_options *options)
{
    TG_CHECK(options->merge_runs >= 2 && options->block_rows > 0);
    struct compactor *c = tg_must_calloc(1, sizeof *c);
    const unsigned workers = options->workers;

    c->options = *options;
    pthread_mutex_init(&c->lock, NULL);
    const struct thread_pool_options pools[POOLS] = {
        [POOL_DISPATCH] = {1, 1, .on_idle = dispatch_round, .data = c},
        [POOL_COLLECT] = {1, 1, .on_idle = collect_round, .data = c},
        [POOL_FLUSH] = {.threads_min = 1, .threads_max = workers, .queue_max = INT32_MAX},
        [POOL_MERGE] = {.threads_min = 1, .threads_max = workers, .queue_max = INT32_MAX},
        [POOL_LARGE] = {.threads_max = workers, .queue_max = workers}};
    /* Workers use later pools, which are therefore opened first and closed last. */
    for (int pool = POOLS; pool-- > 0;)
        c->pools[pool] = thread_pool_open(&pools[pool], THREAD_POOL_BACKGROUND);
    return c;
}

void compactor_close(struct compactor *c)
{
    if (c == NULL)
        return;
    pthread_mutex_lock(&c->lock); /* see submit */
    atomic_store(&c->stop, true);
    pthread_mutex_unlock(&c->lock);
    for (int pool = 0; pool < POOLS; pool++)
        thread_pool_close(c->pools[pool]);
    compactor_accept_orders(c); /* to free them */
    while (c->tablets != NULL)
        forget(c, c->tablets);
    pthread_mutex_destroy(&c->lock);
    free(c);
}

/* ---- orders ---- */

/* Requires the lock. An order that is lost for lack of memory is repeated. */
static void accept_order(struct compactor *c, const struct replica_order *order)
{
    struct tablet_work *tablet = compactor_tablet(c, order->tablet);

    if (order->retention.seq > tablet->offered.seq) {
        retention_close(&tablet->offered);
        (void)retention_copy(&tablet->offered, &order->retention);
        tablet->offered_required = order->required_version;
    }
    tablet->has_no_deadline = !order->has_erasure_deadline;
    tablet->offered_mark = MAX(tablet->offered_mark, order->clustered);
    tablet->report.trim_mark = MAX(tablet->report.trim_mark, order->trim_mark);
    if (order->compact_action > tablet->compact_action) {
        tablet->compact_action = order->compact_action;
        tablet->compact_version = tablet_set_visible(c->options.tablets, order->tablet);
    }
    if (order->clean_action > tablet->clean_action) {
        tablet->clean_action = order->clean_action;
        tablet->clean_seq = order->retention.seq;
        tablet->compared_seq = 0;
        tablet->only_inserts = false;
    }
    compactor_activate(c, tablet);
}

static void free_orders(struct msg_heartbeat_reply *orders)
{
    if (orders != NULL)
        msg_heartbeat_reply_close(orders);
    free(orders);
}

void compactor_accept_orders(struct compactor *c)
{
    struct msg_heartbeat_reply *inbox = atomic_exchange(&c->inbox, NULL);

    for (uint32_t i = 0; inbox != NULL && i < inbox->order_count; i++)
        accept_order(c, &inbox->orders[i]);
    free_orders(inbox);
}

void compactor_on_heartbeat_response(struct compactor *c,
                                     const struct msg_heartbeat_reply *response)
{
    for (uint32_t i = 0; i < response->visible_count; i++)
        tablet_set_note_visible(c->options.tablets, response->visible[i].tablet,
                                response->visible[i].version);
    if (response->order_count == 0)
        return;
    const struct msg_heartbeat_reply orders = {.orders = response->orders,
                                               .order_count = response->order_count};
    struct msg_heartbeat_reply *copy = tg_must_malloc(sizeof *copy);

    record_copy(msg_heartbeat_reply_record, &orders, copy);
    /* This rarely replaces earlier orders, because compactor_report accepts those before the next
     * heartbeat. If it does, the leader repeats them. */
    free_orders(atomic_exchange(&c->inbox, copy));
}
