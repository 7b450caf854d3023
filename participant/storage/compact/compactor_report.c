/* SPDX-License-Identifier: Apache-2.0 */
/* What the compactor reports in heartbeats and metrics, and the orders that it receives in return. */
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

/* Requires the lock. An order that is lost for lack of memory is repeated. */
static void accept_order(struct compactor *c, const struct replica_order *order)
{
    struct tablet_work *tablet = compactor_tablet(c, order->tablet);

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
    compactor_activate(c, tablet);
}

void compactor_on_heartbeat_response(struct compactor *c,
                                     const struct msg_heartbeat_reply *response)
{
    for (uint32_t i = 0; i < response->visible_count; i++)
        tablet_set_note_visible(c->options.tablets, response->visible[i].tablet,
                                response->visible[i].version);
    c->may_prune = response->feature_level >= 3;
    if (response->order_count == 0)
        return;
    pthread_mutex_lock(&c->lock);
    for (uint32_t i = 0; i < response->order_count; i++)
        accept_order(c, &response->orders[i]);
    pthread_mutex_unlock(&c->lock);
}

/* ---- backlog ---- */

/* The largest ratio of a backlog to its minimum. */
static double severity(struct tablet_backlog backlog, double tail_min, double runs_min)
{
    return MAX(MAX(backlog.tail / tail_min, backlog.runs / runs_min),
               (double)backlog.mib / BACKLOG_MIB_MIN);
}

uint32_t compactor_backlog(struct compactor *c, uint32_t tail_min, uint32_t runs_min,
                           struct tablet_backlog *list, uint32_t max)
{
    uint32_t count = 0;

    pthread_mutex_lock(&c->lock);
    for (struct tablet_work *tablet = c->active; tablet != NULL; tablet = tablet->next) {
        struct tablet_backlog backlog = tablet->backlog;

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
    pthread_mutex_unlock(&c->lock);
    return count;
}

void compactor_stats(struct compactor *c, struct compactor_stats *stats)
{
    pthread_mutex_lock(&c->lock);
    compactor_activate_changed(c);
    *stats = c->stats;
    for (struct tablet_work *tablet = c->active; tablet != NULL; tablet = tablet->next) {
        stats->tablets++;
        stats->tail_max = MAX(stats->tail_max, tablet->backlog.tail);
        stats->runs_max = MAX(stats->runs_max, tablet->backlog.runs);
        stats->unflushed_bytes += tablet->flush_due ? tablet->tail_bytes : 0;
    }
    pthread_mutex_unlock(&c->lock);
}
