/* SPDX-License-Identifier: Apache-2.0 */
/* What the compactor reports in heartbeats and metrics. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "common/base/check.h"
#include "participant/storage/compact/compaction.h"
#include "participant/storage/compact/compactor_internal.h"
#include "participant/storage/compact/garbage.h"
#include "participant/storage/store/rowset_reader.h"

/* ---- heartbeats ---- */

/* Until the first flush, only the rowsets have the key model. It matters once there are two. */
static void learn_key_model(struct compactor *c, const struct tablet_state *state)
{
    const struct version_view tail = compaction_tail(state);
    struct rowset_reader reader;

    if (rowset_reader_open_version(state->store, state->tablet, tail.rowsets[0].version,
                                   tail.rowsets[0].rowset, &reader) != 0)
        return;
    pthread_mutex_lock(&c->lock);
    struct tablet_work *tablet = compactor_tablet(c, state->tablet);
    tablet->model_known = true;
    tablet->keyed = reader.meta->key_model != KEY_DUPLICATE;
    if (tablet->prev != NULL)
        compactor_activate(c, tablet);
    pthread_mutex_unlock(&c->lock);
    rowset_reader_close(&reader);
}

static void report_tablet(struct compactor *c, tablet_id id, struct replica_report *report)
{
    struct replica_report usage = {.spans = tg_must_calloc(REPORT_SPANS_MAX, sizeof *usage.spans)};
    struct tablet_state state;

    /* Under the lock, so that a finished action is never reported with the sizes before it. */
    pthread_mutex_lock(&c->lock);
    compactor_accept_orders(c);
    struct tablet_work *tablet = compactor_tablet(c, id);
    tablet_set_state(c->options.tablets, id, &state);
    tablet->keyed |= state.manifest->keyed;
    if (!tablet->keyed && !tablet->model_known && compaction_tail(&state).count > 1) {
        pthread_mutex_unlock(&c->lock);
        learn_key_model(c, &state);
        tablet_state_close(&state);
        pthread_mutex_lock(&c->lock);
        tablet = compactor_tablet(c, id);
        tablet_set_state(c->options.tablets, id, &state);
    }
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
        compactor_activate(c, tablet);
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

void compactor_report_failures(struct compactor *c, struct activity_report *report)
{
    pthread_mutex_lock(&c->lock);
    for (const struct tablet_work *tablet = c->active;
         tablet != NULL && report->failure_count < ACTIVITY_FAILURES_MAX; tablet = tablet->next) {
        bool is_new = tablet->failure != NULL && tablet->backoff_ms[tablet->failed_kind] != 0;

        for (uint32_t i = 0; i < report->failure_count; i++)
            is_new = is_new && report->failures[i].activity.table != tablet->table;
        if (!is_new)
            continue;
        struct activity_failure *failure = &report->failures[report->failure_count++];
        failure->activity = activity_of_tablet(
            tablet->failed_kind == WORK_FLUSH ? ACTIVITY_FLUSH : ACTIVITY_COMPACTION, tablet->table,
            tablet->id);
        snprintf(failure->reason, sizeof failure->reason, "%s", tablet->failure);
    }
    pthread_mutex_unlock(&c->lock);
}

/* ---- backlog ---- */

/* The largest ratio of a backlog to its minimum. */
static double severity(struct tablet_backlog backlog, double tail_min, double runs_min)
{
    return MAX(MAX(backlog.tail / tail_min, backlog.runs / runs_min),
               MAX((double)backlog.mib / BACKLOG_MIB_MIN, (double)backlog.lag / BACKLOG_LAG_MIN));
}

uint32_t compactor_backlog(struct compactor *c, uint32_t tail_min, uint32_t runs_min,
                           struct tablet_backlog *list, uint32_t max)
{
    uint64_t tail_max = 0, runs_max = 0, lag_max = 0, unflushed_bytes = 0;
    uint32_t count = 0;

    pthread_mutex_lock(&c->lock);
    for (struct tablet_work *tablet = c->active; tablet != NULL; tablet = tablet->next) {
        struct tablet_backlog backlog = tablet->backlog;

        tail_max = MAX(tail_max, backlog.tail);
        runs_max = MAX(runs_max, backlog.runs);
        lag_max = MAX(lag_max, backlog.lag);
        unflushed_bytes += tablet->flush_due ? tablet->tail_bytes : 0;
        backlog.tail -= MIN(backlog.tail, c->options.flush_rowsets);
        if (tablet->backoff_ms[WORK_FLUSH] != 0 || c->options.flush_rowsets == 0)
            backlog.tail = backlog.mib = 0;
        if (tablet->backoff_ms[WORK_MERGE] != 0)
            backlog.runs = 0;
        if (severity(backlog, tail_min, runs_min) < 1)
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
    c->stats.tail_max = tail_max;
    c->stats.runs_max = runs_max;
    c->stats.lag_max = lag_max;
    c->stats.unflushed_bytes = unflushed_bytes;
    pthread_mutex_unlock(&c->lock);
    return count;
}

void compactor_stats(struct compactor *c, struct compactor_stats *stats)
{
    const uint64_t changed = tablet_set_run_stats(c->options.tablets).changed_tablets;

#define X(name) stats->name = c->stats.name;
    COMPACTOR_STATS(X)
#undef X
    stats->tablets = MAX(stats->tablets, changed);
}
