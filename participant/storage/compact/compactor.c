/* SPDX-License-Identifier: Apache-2.0 */
/* Decides when each tablet is flushed, merged, packed and trimmed. Every load adds rowsets that reads
 * must merge, and expired versions take space, so replicas have to be rewritten in the background.
 * compaction.c and changelog_edit.c do the rewriting.
 *
 * No step changes the rows of a retained version. Only visible versions are flushed, and rows are
 * deleted only according to a retention record that the leader has issued.
 *
 * A tablet becomes active when it gets a visible version, loses its runs or receives an order. It stays
 * active until it is idle and nothing is left to do. Two threads each visit the active tablets in turn.
 * One only flushes, so that a long merge does not let the tails grow. It takes the tablets of a table
 * together, so that they share decoded blocks and a commit. On each visit, the other:
 *
 *   1. Stores the leader's newest retention record, clustering mark and trim mark in the manifest.
 *   2. Trims the changelog, once no reader has an older manifest that needs the expired entries.
 *   3. Packs the flushed entries of the changelog, if there are enough of them.
 *   4. Notes which requested actions are finished, so that a heartbeat reports them.
 *   5. Runs one merge. A large one goes to a third thread, and small ones continue meanwhile.
 *
 * Each step works on a snapshot of the tablet and takes effect in one transaction. A flush and a merge of
 * the same tablet can overlap, because they write different versions and tablet_set_commit applies each
 * to the manifest that is current by then. If a repair has replaced the runs meanwhile, the step fails
 * with TG_STALE and the next visit plans again. Real failures are retried after a growing delay.
 *
 * A crash before that transaction leaves parts that no manifest lists, and one after it leaves the
 * replaced parts. Both are deleted after the restart. The state in this file is not stored: the leader
 * repeats the visible versions, and repeats each order until the replica reports it as done. */
#include "participant/storage/compact/compactor.h"

#include <pthread.h>
#include <stdlib.h>
#include <sys/param.h>
#include <utlist.h>

#include "common/base/check.h"
#include "common/base/hash.h"
#include "common/base/log.h"
#include "common/base/thread_pool.h"
#include "participant/storage/compact/compaction.h"
#include "participant/storage/compact/garbage.h"
#include "participant/storage/compact/trim_mark.h"
#include "participant/storage/store/rowset_reader.h"
#include "participant/storage/store/rowset_store.h"
#include "participant/storage/tablet/changelog_edit.h"

enum {
    POLL_MS = 50,     /* also batches the flushes of a very busy tablet */
    FORGET_MS = 5000, /* between searches for dropped tablets */
    FLUSH_MEMORY_BYTES = 64 * 1024 * 1024,
    FLUSH_ROWS = 64 * 1024,
    KEYED_IDLE_BYTES = 256 * 1024, /* see tail_replaces_many */
    KEYED_BUSY_BYTES = 1024 * 1024,
    RETRY_MIN_MS = 500,
    RETRY_MAX_MS = 30000,
    READER_WAIT_MS =
        2000,            /* a requested clean then finishes, and the trim follows the last reader */
    IDLE_PACK_SHARE = 8, /* an idle tablet is packed at this fraction of pack_versions */
    IDLE_FLUSH_ROWSETS = 4, /* a shorter tail is cheap to read and not worth a copy */
    EARLY_FLUSH_SHARE = 8,  /* see tail_is_long */
    EARLY_FLUSH_BYTES = 1024 * 1024,
    COLLECT_MS = 500 /* the inputs of small merges are deleted together, in one transaction */
};

enum worker { WORKER_FLUSH, WORKER_MERGE, WORKER_LARGE, WORKERS };
enum work_kind { WORK_FLUSH, WORK_MERGE, WORK_PACK, WORK_CLEAN, WORK_MARK, WORK_KINDS };
static const char *const work_names[WORK_KINDS] = {"flush", "merge", "pack", "clean", "trim_mark"};

struct tablet_work {
    tablet_id id;
    uint64_t changed_ms;
    bool flushed; /* idle, with no flush due or running; only then may it become inactive */
    uint64_t backoff_ms[WORK_KINDS]; /* 0 unless the last attempt failed */
    uint64_t retry_at_ms[WORK_KINDS];
    uint64_t reader_deadline_ms; /* 0 unless readers are delaying a trim */
    version_t failed_merge;      /* its first version; later runs are merged during the backoff */
    bool model_known, keyed;     /* see learn_key_model */

    /* The newest orders. An action is finished once `report` has its id. */
    struct retention offered; /* zero once it is adopted */
    version_t offered_required;
    version_t offered_mark; /* likewise, for clustering */
    uint64_t compact_action, clean_action;
    version_t compact_version;    /* 0 once the action is finished */
    uint64_t clean_seq;           /* the record that came with clean_action */
    struct replica_report report; /* without spans */

    struct tablet_work *prev, *next; /* in the active list; otherwise prev is NULL */
    UT_hash_handle hh;
};

struct large_merge {
    struct tablet_work *tablet; /* NULL if none is running */
    version_t last;             /* of its inputs; later runs are merged meanwhile */
    struct compaction work;
    struct merge_plan plan;
    struct thread_pool_item task;
};

struct compactor {
    struct compactor_options options;
    struct thread_pool *pools[WORKERS];
    atomic_bool stop;
    pthread_mutex_t lock; /* protects everything below; released during I/O */
    uint64_t collect_at_ms, forget_at_ms;
    struct tablet_work *tablets; /* by id */
    struct tablet_work *active;
    struct large_merge large;
    struct compactor_stats stats;
};

/* ---- bookkeeping; requires the lock ---- */

static struct tablet_work *find_or_add(struct compactor *c, tablet_id id)
{
    struct tablet_work *tablet;

    HASH_FIND(hh, c->tablets, &id, sizeof id, tablet);
    if (tablet == NULL) {
        tablet = tg_must_calloc(1, sizeof *tablet);
        tablet->id = tablet->report.tablet = id;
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

static void activate(struct compactor *c, struct tablet_work *tablet)
{
    if (tablet->prev == NULL)
        DL_APPEND(c->active, tablet);
    tablet->flushed = false;
}

static void activate_changed(struct compactor *c)
{
    struct buf changed;

    tablet_set_take_changed(c->options.tablets, &changed);
    const tablet_id *ids = (const void *)changed.data;
    for (size_t i = 0; i < changed.len / sizeof *ids && c->options.flush_rowsets > 0; i++) {
        struct tablet_work *tablet = find_or_add(c, ids[i]);

        tablet->changed_ms = clock_monotonic_ms(c->options.clock);
        activate(c, tablet);
    }
    buf_close(&changed);
}

static bool in_backoff(const struct compactor *c, const struct tablet_work *tablet,
                       enum work_kind kind)
{
    return clock_monotonic_ms(c->options.clock) < tablet->retry_at_ms[kind];
}

static void record_result(struct compactor *c, struct tablet_work *tablet, enum work_kind kind,
                          const struct compaction *work, int err)
{
    uint64_t backoff = tablet->backoff_ms[kind] * 2 + RETRY_MIN_MS;
    bool waiting = err == TG_BUSY && (kind == WORK_PACK || kind == WORK_CLEAN); /* for readers */

    if (!in_backoff(c, tablet, kind))
        tablet->backoff_ms[kind] = 0;
    if (err == 0 || err == TG_STALE || waiting || err == TG_CANCELED)
        return;
    c->stats.failures++;
    tablet->backoff_ms[kind] = MIN(backoff, RETRY_MAX_MS);
    tablet->retry_at_ms[kind] = clock_monotonic_ms(c->options.clock) + tablet->backoff_ms[kind];
    log_warn("compact", "%s_failed tablet=%lu error=%s reason=%s", work_names[kind], tablet->id,
             tg_err_name(err),
             log_quote(work->msg.text[0] != 0 ? work->msg.text : tg_strerror(err)));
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

/* A flush has a fixed cost, and a smaller run must be merged more often. So a tail of small loads may grow
 * long, unless reads pay for that. */
static bool tail_is_long(const struct compactor *c, const struct tablet_state *state, bool idle)
{
    uint32_t rowsets = compaction_tail(state).count;

    if (rowsets >= c->options.flush_rowsets)
        return true;
    if (idle || rowsets < IDLE_FLUSH_ROWSETS)
        return rowsets >= IDLE_FLUSH_ROWSETS;
    return rowsets >= c->options.flush_rowsets / EARLY_FLUSH_SHARE &&
           (state->tail_read || version_map_bytes(&state->map, state->manifest->flushed,
                                                  state->visible) >= EARLY_FLUSH_BYTES);
}

/* Reads of a keyed tablet also pay for the rows that its tail replaces, however few rowsets it has. */
static bool tail_replaces_many(const struct tablet_work *tablet, const struct tablet_state *state,
                               bool idle)
{
    const struct manifest *manifest = state->manifest;

    if (!(tablet->keyed || manifest->keyed) || compaction_tail(state).count == 0)
        return false;
    uint64_t bytes = version_map_bytes(&state->map, manifest->flushed, state->visible);
    if (idle)
        return bytes >= KEYED_IDLE_BYTES;
    if (bytes < KEYED_BUSY_BYTES || manifest->run_count == 0)
        return bytes >= KEYED_BUSY_BYTES;
    uint32_t base = manifest_group(manifest, manifest->run_count - 1).begin;
    return bytes >= manifest->runs[base].newest.bytes;
}

static bool flush_is_due(const struct compactor *c, struct tablet_work *tablet,
                         const struct tablet_state *state)
{
    bool idle = clock_monotonic_ms(c->options.clock) >= tablet->changed_ms + c->options.idle_ms;
    bool due = compaction_tail_has(
                   state, MAX(state->manifest->retention.horizon, tablet->compact_version)) ||
               compaction_tail_has(state, state->manifest->clustered);

    if (c->options.flush_rowsets > 0)
        due = due || tail_is_long(c, state, idle) || compaction_next_restore(state) != UINT64_MAX ||
              tail_replaces_many(tablet, state, idle) ||
              (changelog_tail_is_packed(state) && compaction_tail_has(state, state->visible));
    tablet->flushed = idle && !due;
    return due;
}

static struct compaction begin_work(struct compactor *c, tablet_id tablet)
{
    struct compaction work = {.options = &c->options,
                              .stop = &c->stop,
                              .flush_memory = FLUSH_MEMORY_BYTES,
                              .flush_rows = FLUSH_ROWS};

    tablet_set_state(c->options.tablets, tablet, &work.state);
    return work;
}

/* A tablet that is due for a flush, or may join one. */
struct candidate {
    table_id table;
    tablet_id tablet;
    uint32_t tail; /* rowsets */
    bool due;
};

static int by_table(const void *a, const void *b)
{
    const struct candidate *x = a, *y = b;

    if (x->table != y->table)
        return x->table < y->table ? -1 : 1;
    return (x->tablet > y->tablet) - (x->tablet < y->tablet);
}

/* Keeps the lock. If memory runs out, the remaining tablets wait for the next round. */
static void list_candidates(struct compactor *c, struct buf *list)
{
    for (struct tablet_work *tablet = c->active; tablet != NULL; tablet = tablet->next) {
        struct tablet_state state;

        tablet_set_state(c->options.tablets, tablet->id, &state);
        const struct candidate candidate = {state.table, tablet->id, compaction_tail(&state).count,
                                            flush_is_due(c, tablet, &state)};
        tablet_state_close(&state);
        if ((candidate.due ||
             (c->options.flush_rowsets > 0 && candidate.tail >= IDLE_FLUSH_ROWSETS)) &&
            !in_backoff(c, tablet, WORK_FLUSH))
            buf_append(list, &candidate, sizeof candidate);
    }
}

/* Called without the lock. Returns true if a flush could not take the whole tail. */
static bool commit_flushes(struct compactor *c, struct compaction *works, uint32_t count)
{
    bool more = false;

    compaction_commit_flushes(works, count);
    pthread_mutex_lock(&c->lock);
    for (struct compaction *work = works; work < works + count; work++) {
        struct tablet_work *tablet = find_or_add(c, work->state.tablet);
        version_t visible = work->state.visible;

        record_result(c, tablet, WORK_FLUSH, work, work->err);
        if (work->err == 0) {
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

/* Flushes the candidates of one table that are due, and those with at least half as long a tail as one of
 * them. Called without the lock. Returns as commit_flushes does. */
static bool flush_table(struct compactor *c, const struct candidate *list, size_t count)
{
    uint32_t due_tail = 0, prepared = 0;
    uint64_t bytes = 0;
    bool any_due = false, more = false;

    for (size_t i = 0; i < count; i++) {
        any_due = any_due || list[i].due;
        due_tail = MAX(due_tail, list[i].due ? list[i].tail : 0);
    }
    if (!any_due)
        return false;
    struct compaction *works = tg_must_calloc(MIN(count, TABLET_COMMITS_MAX), sizeof *works);
    struct flush_batch *batch = flush_batch_open(c->options.memory, FLUSH_BATCH_BYTES);
    for (size_t i = 0; i < count && !atomic_load(&c->stop); i++) {
        struct compaction *work = &works[prepared];

        if (!list[i].due && (due_tail < IDLE_FLUSH_ROWSETS || 2 * list[i].tail < due_tail))
            continue;
        tablet_set_note_tail_read(c->options.tablets, list[i].tablet, false);
        *work = begin_work(c, list[i].tablet);
        work->batch = batch;
        compaction_prepare_flush(work);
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
    if (clock_monotonic_ms(c->options.clock) < c->collect_at_ms ||
        tablet_set_run_stats(c->options.tablets).garbage_parts == 0)
        return;
    pthread_mutex_unlock(&c->lock);
    int err = tablet_set_collect_garbage(c->options.tablets);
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
        activate(c, tablet);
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
    activate(c, tablet);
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
    if (in_backoff(c, tablet, WORK_MARK) || c->large.tablet == tablet ||
        (merge_first && tablet->backoff_ms[WORK_FLUSH] + tablet->backoff_ms[WORK_MERGE] == 0))
        return;
    pthread_mutex_unlock(&c->lock);
    int err = trim_mark_raise(work, mark);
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
    if (err == TG_BUSY && c->large.tablet != tablet)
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
    int err = changelog_pack(c->options.tablets, &work->state, &stats);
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

static void run_merge(struct compactor *c, struct tablet_work *tablet, struct compaction *work,
                      struct merge_plan plan)
{
    version_t first = work->state.manifest->runs[plan.first].first;

    pthread_mutex_unlock(&c->lock);
    int err = compaction_merge(work, plan);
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

static void run_large_merge(void *data)
{
    struct compactor *c = data;

    pthread_mutex_lock(&c->lock);
    run_merge(c, c->large.tablet, &c->large.work, c->large.plan);
    c->large.tablet = NULL;
    pthread_mutex_unlock(&c->lock);
}

/* Takes ownership of work->state. */
static void start_large_merge(struct compactor *c, struct tablet_work *tablet,
                              struct compaction *work, struct merge_plan plan)
{
    c->large =
        (struct large_merge){.tablet = tablet,
                             .last = work->state.manifest->runs[plan.first + plan.count - 1].last,
                             .work = *work,
                             .plan = plan,
                             .task = {.run = run_large_merge, .data = c}};
    work->state = (struct tablet_state){0};
    if (thread_pool_submit(c->pools[WORKER_LARGE], &c->large.task) != 0) {
        c->large.tablet = NULL;
        run_merge(c, tablet, &c->large.work, plan);
    }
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
        .thorough = clean_requested(tablet) && (flushed || tablet->backoff_ms[WORK_FLUSH] != 0),
        .compact =
            compaction_tail_has(state, tablet->compact_version) ? 0 : tablet->compact_version};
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
    if (policy->thorough && (manifest->retention.seq >= tablet->clean_seq || !is_usable(state)) &&
        !compaction_tail_has(state, manifest->retention.horizon) && !awaits_trim &&
        merge_plan_clean(manifest, policy).count == 0)
        tablet->report.clean_action = tablet->clean_action;
}

static struct visit visit_to_merge(struct compactor *c, struct tablet_work *tablet,
                                   struct compaction *work)
{
    /* The tablet must have been flushed and idle for all the steps. */
    struct visit visit = {.pending = !tablet->flushed};

    adopt_retention(c, tablet, work);
    adopt_mark(c, tablet, work);
    raise_trim_mark(c, tablet, work, &visit);
    trim_changelog(c, tablet, work, &visit);
    pack_changelog(c, tablet, work, &visit);
    struct merge_policy policy = policy_of(c, tablet, &work->state);
    finish_orders(c, tablet, &work->state, &policy);
    visit.pending |= c->large.tablet == tablet || tablet->offered.seq != 0;
    if (merge_plan_next(work->state.manifest, &policy).count == 0)
        return visit;
    visit.pending = true;
    policy.small_only = c->large.tablet != NULL;
    policy.after = MAX(in_backoff(c, tablet, WORK_MERGE) ? tablet->failed_merge : 0,
                       c->large.tablet == tablet ? c->large.last : 0);
    struct merge_plan plan = merge_plan_next(work->state.manifest, &policy);
    if (plan.count == 0)
        return visit;
    (plan.large ? start_large_merge : run_merge)(c, tablet, work, plan);
    collect_garbage(c);
    visit.worked = true;
    return visit;
}

/* ---- workers ---- */

/* Both return the milliseconds until their next round. */
static uint64_t flush_round(void *data)
{
    struct compactor *c = data;
    struct buf candidates = BUF_INIT;
    bool more = false;

    pthread_mutex_lock(&c->lock);
    activate_changed(c);
    list_candidates(c, &candidates);
    pthread_mutex_unlock(&c->lock);
    struct candidate *list = (void *)candidates.data;
    size_t count = candidates.len / sizeof *list;
    if (count > 0)
        qsort(list, count, sizeof *list, by_table);
    for (size_t begin = 0, end = 0; begin < count; begin = end) {
        while (end < count && list[end].table == list[begin].table)
            end++;
        more |= flush_table(c, list + begin, end - begin);
    }
    buf_close(&candidates);
    return more ? 0 : POLL_MS;
}

static uint64_t merge_round(void *data)
{
    struct compactor *c = data;
    uint64_t wait_ms = POLL_MS;

    pthread_mutex_lock(&c->lock);
    collect_garbage(c);
    forget_dropped(c);
    activate_changed(c);
    for (struct tablet_work *tablet = c->active, *next; tablet != NULL && !atomic_load(&c->stop);
         tablet = next) {
        struct compaction work = begin_work(c, tablet->id);
        struct visit visit = visit_to_merge(c, tablet, &work);

        if (visit.worked)
            wait_ms = 0;
        tablet_state_close(&work.state);
        next = tablet->next; /* the list may have changed while the lock was released */
        if (!visit.pending && tablet->flushed) {
            DL_DELETE(c->active, tablet);
            tablet->prev = NULL;
            memset(tablet->backoff_ms, 0, sizeof tablet->backoff_ms);
        }
    }
    pthread_mutex_unlock(&c->lock);
    return wait_ms;
}

struct compactor *compactor_open(const struct compactor_options *options)
{
    TG_CHECK(options->merge_runs >= 2 && options->block_rows > 0);
    struct compactor *c = tg_must_calloc(1, sizeof *c);

    c->options = *options;
    pthread_mutex_init(&c->lock, NULL);
    const struct thread_pool_options pools[WORKERS] = {
        [WORKER_FLUSH] = {.threads_min = 1, .threads_max = 1, .on_idle = flush_round, .data = c},
        [WORKER_MERGE] = {.threads_min = 1, .threads_max = 1, .on_idle = merge_round, .data = c},
        [WORKER_LARGE] = {.threads_max = 1, .queue_max = 1}};
    /* The merge worker uses the last pool, which is therefore opened first and closed last. */
    for (int worker = WORKERS; worker-- > 0;)
        c->pools[worker] = thread_pool_open(&pools[worker], THREAD_POOL_BACKGROUND);
    return c;
}

void compactor_close(struct compactor *c)
{
    if (c == NULL)
        return;
    atomic_store(&c->stop, true);
    for (int worker = 0; worker < WORKERS; worker++)
        thread_pool_close(c->pools[worker]);
    while (c->tablets != NULL)
        forget(c, c->tablets);
    pthread_mutex_destroy(&c->lock);
    free(c);
}

/* ---- heartbeats ---- */

/* Until the first flush, only the rowsets have the key model. It matters once there are two. */
static void learn_key_model(struct compactor *c, tablet_id id)
{
    struct tablet_state state;
    struct rowset_reader reader;

    pthread_mutex_lock(&c->lock);
    struct tablet_work *tablet = find_or_add(c, id);
    bool wanted = !tablet->model_known;
    pthread_mutex_unlock(&c->lock);
    if (!wanted)
        return;
    tablet_set_state(c->options.tablets, id, &state);
    struct version_view tail = compaction_tail(&state);
    bool keyed = state.manifest->keyed;
    bool known = keyed;
    if (!known && tail.count > 1 &&
        rowset_reader_open_version(c->options.store, id, tail.rowsets[0].version,
                                   tail.rowsets[0].rowset, &reader) == 0) {
        known = true;
        keyed = reader.meta->key_model != KEY_DUPLICATE;
        rowset_reader_close(&reader);
    }
    tablet_state_close(&state);
    pthread_mutex_lock(&c->lock);
    if (known) {
        tablet = find_or_add(c, id);
        tablet->model_known = true;
        tablet->keyed = keyed;
    }
    pthread_mutex_unlock(&c->lock);
}

static void report_tablet(struct compactor *c, tablet_id id, struct replica_report *report)
{
    struct replica_report usage = {.spans = tg_must_calloc(REPORT_SPANS_MAX, sizeof *usage.spans)};
    struct tablet_state state;

    learn_key_model(c, id);
    /* Under the lock, so that a finished action is never reported with the sizes before it. */
    pthread_mutex_lock(&c->lock);
    struct tablet_work *tablet = find_or_add(c, id);
    tablet_set_state(c->options.tablets, id, &state);
    garbage_report(&state, tablet->keyed, &usage);
    c->stats.live_bytes += usage.live_bytes - tablet->report.live_bytes;
    c->stats.reclaimable_bytes += usage.reclaimable_bytes - tablet->report.reclaimable_bytes;
    tablet->report.live_bytes = usage.live_bytes;
    tablet->report.reclaimable_bytes = usage.reclaimable_bytes;
    tablet->report.retention_seq = state.manifest->retention.seq;
    *report = tablet->report;
    report->last = version_map_last(&state.map);
    compaction_report_clustering(&state, report);
    /* The leader does not repeat a mark that was adopted. Work for it can also fall due later: after a
     * restart, or when versions below it arrive or become visible. */
    if (report->clustering_limit == 0 && tablet->prev == NULL)
        activate(c, tablet);
    pthread_mutex_unlock(&c->lock);
    tablet_state_close(&state);
    report->spans = usage.spans;
    report->span_count = usage.span_count;
}

void compactor_report(struct compactor *c, struct msg_heartbeat *heartbeat)
{
    heartbeat->reports = tg_must_calloc(heartbeat->tablet_count + 1, sizeof *heartbeat->reports);

    for (uint32_t i = 0; i < heartbeat->tablet_count; i++)
        report_tablet(c, heartbeat->tablets[i], &heartbeat->reports[heartbeat->report_count++]);
}

/* Requires the lock. An order that is lost for lack of memory is repeated. */
static void accept_order(struct compactor *c, const struct replica_order *order)
{
    struct tablet_work *tablet = find_or_add(c, order->tablet);

    if (order->retention.seq > tablet->offered.seq) {
        retention_close(&tablet->offered);
        (void)retention_copy(&tablet->offered, &order->retention);
        tablet->offered_required = order->required_version;
    }
    tablet->offered_mark = MAX(tablet->offered_mark, order->clustered);
    tablet->report.trim_mark = MAX(tablet->report.trim_mark, order->trim_mark);
    if (order->compact_action > tablet->compact_action) {
        tablet->compact_action = order->compact_action;
        tablet->compact_version = tablet_set_visible(c->options.tablets, order->tablet);
    }
    if (order->clean_action > tablet->clean_action) {
        tablet->clean_action = order->clean_action;
        tablet->clean_seq = order->retention.seq;
    }
    activate(c, tablet);
}

void compactor_on_heartbeat_response(struct compactor *c,
                                     const struct msg_heartbeat_reply *response)
{
    for (uint32_t i = 0; i < response->visible_count; i++)
        tablet_set_note_visible(c->options.tablets, response->visible[i].tablet,
                                response->visible[i].version);
    if (response->order_count == 0)
        return;
    pthread_mutex_lock(&c->lock);
    for (uint32_t i = 0; i < response->order_count; i++)
        accept_order(c, &response->orders[i]);
    pthread_mutex_unlock(&c->lock);
}

/* ---- backlog ---- */

static struct tablet_backlog backlog_of(struct compactor *c, tablet_id tablet)
{
    const struct merge_policy policy = {.merge_runs = c->options.merge_runs,
                                        .history_rows = c->options.history_rows};
    struct tablet_state state;

    tablet_set_state(c->options.tablets, tablet, &state);
    struct tablet_backlog backlog = {.tablet = tablet,
                                     .tail = compaction_tail(&state).count,
                                     .runs = merge_plan_tiered(state.manifest, &policy).backlog};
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
    for (struct tablet_work *tablet = c->active; tablet != NULL; tablet = tablet->next) {
        struct tablet_backlog backlog = backlog_of(c, tablet->id);

        backlog.tail -= MIN(backlog.tail, c->options.flush_rowsets);
        if (tablet->backoff_ms[WORK_FLUSH] != 0 || c->options.flush_rowsets == 0)
            backlog.tail = 0;
        if (tablet->backoff_ms[WORK_MERGE] != 0)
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
    for (struct tablet_work *tablet = c->active; tablet != NULL; tablet = tablet->next) {
        struct tablet_backlog backlog = backlog_of(c, tablet->id);

        stats->tablets++;
        stats->tail_max = backlog.tail > stats->tail_max ? backlog.tail : stats->tail_max;
        stats->runs_max = backlog.runs > stats->runs_max ? backlog.runs : stats->runs_max;
    }
    pthread_mutex_unlock(&c->lock);
}
